package evaluate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/recipe"
)

// addScores adds the scores and the answers to the result, if they are requested. The error is a *ScoreError.
func (e *evaluation) addScores(ctx context.Context) error {
	n, err := e.recordsToScore(ctx)
	if err == nil && n > 0 {
		err = e.score(ctx, n)
	}
	if err != nil {
		return &ScoreError{n, err}
	}
	return nil
}

// recordsToScore returns the limit on the number of records.
func (e *evaluation) recordsToScore(ctx context.Context) (int, error) {
	switch e.Scores {
	case NoScores:
		return 0, nil
	case UsualScores:
		needed := e.Against != nil || e.Answers || e.listsWorstAnswers()
		if !needed && !e.set.task.Outputs()[0].Kind.ShowsScores() {
			return 0, nil
		}
	case AffordableScores:
		n, err := e.set.affordable(ctx, e.Model.Snapshot.Step)
		if err == nil && n < min(2, e.set.data.Len()) {
			return 0, errors.New("that would take long compared with the training")
		}
		return n, err
	}
	return cmp.Or(e.Records, e.set.scoredRecords()), nil
}

// listsWorstAnswers reports whether the worst records are chosen by their scores, and not by the probabilities of a classifier.
func (e *evaluation) listsWorstAnswers() bool { return e.Worst > 0 && e.mistakes == nil }

// scored holds the results of one or two models.
type scored struct {
	samples      []int           // the first sample of each record, in the data of the first model
	own, against *recipe.Results // against is nil without a reference
}

// score scores the models on at most n records.
func (e *evaluation) score(ctx context.Context, n int) (err error) {
	var s scored
	if s.samples, err = e.set.sample(ctx, n); err != nil {
		return err
	}
	if s.own, err = e.resultsOf(ctx, "model", model{set: e.set, samples: e.set.samplesOf(s.samples), mistakes: e.mistakes}); err != nil {
		return err
	}
	base := ""
	if ref := e.reference; ref != nil {
		if err := ref.set.load(e.Against, e.Threshold, e.Progress); err != nil {
			return err
		}
		base = ref.name
		records, byID := make([]int, len(s.samples)), ref.set.recordsByID()
		for k, i := range s.samples {
			records[k] = byID[e.set.data.ID(i)]
		}
		if s.against, err = e.resultsOf(ctx, base, model{set: ref.set, samples: ref.set.samplesOf(records)}); err != nil {
			return err
		}
		s.against.Model = base
		if !slices.Equal(s.own.Measures, s.against.Measures) {
			return inference.Incompatible(fmt.Errorf("the models have different tasks: one is scored by %s, and the other by %s", titlesOf(s.own), titlesOf(s.against)))
		}
		s.own.Reconcile(s.against)
	}
	r := &e.result
	r.Card, r.Scores = s.own.Card(s.against), map[string]float64{}
	r.Card.Base, r.Card.Of = base, len(e.set.records())
	if ref := e.reference; ref != nil {
		r.Card.BaseTrained, r.Card.Unreadable, r.Card.BaseUnreadable = ref.left.BaseTrained, ref.left.Unreadable, ref.left.BaseUnreadable
	}
	if !e.Data.isOther() {
		r.Card.Split = r.Split
	}
	for _, score := range r.Card.Scores {
		r.Scores[score.Name] = score.Tuned.Value
		if slices.ContainsFunc(s.own.Measures, func(m recipe.Measure) bool { return m.Name == score.Name }) {
			r.measures = append(r.measures, score.Name)
		}
	}
	e.addAnswers(ctx, s)
	return nil
}

func titlesOf(r *recipe.Results) string {
	var titles []string
	for _, m := range r.Measures {
		titles = append(titles, m.Title)
	}
	return strings.Join(titles, " and ")
}

// resultsOf scores a model on its samples. The results of several outputs are joined.
func (e *evaluation) resultsOf(ctx context.Context, name string, m model) (*recipe.Results, error) {
	debug.FreeOSMemory() // the buffers of the pass before, beside which the KV cache may not fit
	all := &recipe.Results{Records: make([]recipe.RecordResult, len(m.samples))}
	for i, o := range m.task.Outputs() {
		m.output, m.labelAt = o, m.task.Objectives()[i].At
		began := time.Now()
		part, err := o.Kind.Score(ctx, o, m)
		if err != nil {
			return nil, err
		}
		if o.Kind == recipe.Chat && e.Answered != nil {
			e.Answered(name, time.Since(began))
		}
		if o.Name == "" {
			return part, nil
		}
		all.Join(o.Name, part)
	}
	return all, nil
}

package evaluate

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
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
		switch first := e.set.task.Outputs()[0]; {
		case needed || first.Kind.ShowsScores():
		case first.Classes() == 2, e.result.Weighted: // the job's metrics may lack the AUC, and they ignore weights
			return e.affordableRecords(ctx)
		default:
			return 0, nil
		}
	case AffordableScores:
		return e.affordableRecords(ctx)
	}
	return cmp.Or(e.Records, e.set.scoredRecords()), nil
}

// affordableRecords returns the number of records on which the end of a run is scored.
func (e *evaluation) affordableRecords(ctx context.Context) (int, error) {
	cost, err := e.set.cost(ctx)
	return e.set.affordable(cost, e.Model.Snapshot.Step), err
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
	models, err := e.models(s.samples)
	if err != nil {
		return err
	}
	known := e.readOrigins(ctx)
	for i := range models {
		models[i].origins = known
	}
	examples, err := e.generate(ctx, models)
	if err != nil {
		return err
	}
	if s.own, err = models[0].results(ctx); err != nil {
		return err
	}
	base := ""
	if ref := e.reference; ref != nil {
		base = ref.name
		if s.against, err = models[1].results(ctx); err != nil {
			return err
		}
		if e.reversed {
			s.own, s.against, base = s.against, s.own, e.Model.Name
		}
		s.against.Model = base
		if !slices.Equal(s.own.Measures, s.against.Measures) {
			return inference.Incompatible(fmt.Errorf("the models have different tasks: one is scored by %s, and the other by %s", titlesOf(s.own), titlesOf(s.against)))
		}
		s.own.Reconcile(s.against)
	}
	r := &e.result
	r.Card, r.Scores = s.own.Card(s.against), map[string]float64{}
	r.Card.Base, r.Card.Of, r.Card.Examples = base, len(e.set.records()), examples
	if ref := e.reference; ref != nil {
		r.Card.BaseTrained, r.Card.Unreadable, r.Card.BaseUnreadable = ref.left.BaseTrained, ref.left.Unreadable, ref.left.BaseUnreadable
	}
	if !e.Data.isOther() {
		r.Card.Split = r.Split
	}
	for _, score := range slices.Concat(r.Card.Scores, r.Card.WeightedScores) {
		r.Scores[score.Name] = score.Tuned.Value
		if slices.ContainsFunc(s.own.Measures, func(m recipe.Measure) bool { return m.Name == score.Name }) {
			r.measures = append(r.measures, score.Name)
		}
	}
	e.addAnswers(s, known)
	return e.warnOfEndlessAnswers()
}

// warnOfEndlessAnswers warns if most answers of a run's chat model have reached their limit of tokens.
func (e *evaluation) warnOfEndlessAnswers() error {
	r := &e.result
	if 2*r.Card.Cut <= r.Card.Records-r.Card.Truncated || e.Model.Checkpoints == nil || e.reversed {
		return nil
	}
	course, err := e.set.task.CourseOf(e.Model.Snapshot)
	if err != nil {
		return fmt.Errorf("%s: %w", e.Model.Path, err)
	}
	text := diagnose.EndlessAnswers(&e.set.task.Task, course, "most of them reached the length limit")
	if r.Assessment == nil {
		e.warn(text)
	} else if text != "" {
		r.Assessment.Warnings = append(r.Assessment.Warnings, text)
	}
	return nil
}

// models returns the first model, and then the reference if there is one, each with its own samples of some records.
func (e *evaluation) models(records []int) ([]model, error) {
	own := model{set: e.set, samples: e.set.samplesOf(records), mistakes: e.mistakes}
	if e.reference == nil {
		return []model{own}, nil
	}
	other := e.reference.set
	if err := other.load(e.Against, e.Threshold, e.meter); err != nil {
		return nil, err
	}
	same, byID := make([]int, len(records)), other.recordsByID()
	for k, i := range records {
		same[k] = byID[e.set.data.ID(i)]
	}
	return []model{own, {set: other, samples: other.samplesOf(same)}}, nil
}

func titlesOf(r *recipe.Results) string {
	var titles []string
	for _, m := range r.Measures {
		titles = append(titles, m.Title)
	}
	return strings.Join(titles, " and ")
}

// results scores a model on its samples. The results of several outputs are joined.
func (m model) results(ctx context.Context) (*recipe.Results, error) {
	debug.FreeOSMemory() // the buffers of the pass before
	all := &recipe.Results{}
	for i, o := range m.task.Outputs() {
		m.output, m.labelAt = o, m.task.Objectives()[i].At
		part, err := o.Kind.Score(ctx, o, m)
		if err == nil && m.origins != nil && o.ExpectsNumbers() {
			err = m.fillExpected(ctx, part)
		}
		if err != nil {
			return nil, err
		}
		if o.Name == "" {
			return part, nil
		}
		all.Join(o.Name, part)
	}
	return all, nil
}

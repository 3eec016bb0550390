package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/run"
)

// ScoreOptions selects the records of [Model.Score], and a model to compare with. The zero value scores the data of the model's own
// run. Some errors name a field by its flag of dlnode eval, which is in parentheses here.
type ScoreOptions struct {
	// Data (--on) is the path of other labeled data, as for [Model.Evaluate], and never a job file. By default, the data is that of the
	// run's job. It is required for a model that was not loaded from a run.
	Data string
	// JobFile (--job) replaces the job file that started the run, which has the paths of its data.
	JobFile string
	// Split (--split) is "train", "validation" or "test". The default is the last of these that the run's job has, with a warning if that is the
	// training set.
	Split string
	// Against (--against) is a model to compare with, in any form that [Load] accepts, or a published text encoder. Both models are scored on the same
	// records, and on none that either is known to have been trained on, unless Split is "train".
	Against string
	// Records is the number of records to score at most. Every model gets the same records. The default is 200 for a
	// language model or a custom loss, and otherwise all.
	Records int
	// Threshold (--threshold) is as in [Options], for both models.
	Threshold float64
}

// A Scorecard holds the scores of a model on some records.
type Scorecard struct {
	// Split is the split of the run's data that has the records. It is empty for other data.
	Split string
	// Records is the number of records that were scored, and Of the number from which they were chosen.
	Records, Of int
	// LeftOut is the number of further records that were not eligible, because the model was trained on them.
	LeftOut int
	// Baseline names the trivial predictor, as in "most frequent answer". It is empty if the task has none.
	Baseline string
	// Scores lists the most important score first. They ignore sample weights.
	Scores []Score
	// WeightedScores has the same scores with the sample weights, if the records have any. Their names begin with
	// "weighted_". They are the scores that dlnode eval prints.
	WeightedScores []Score
	// Notes describes what limits the scores that dlnode eval prints, such as generated answers that were cut.
	Notes []string
	// Warnings describes problems in the data and the models, such as records that a model was trained on, and Remarks how the data was
	// found and read.
	Warnings, Remarks []string
}

// A Score is one row of a [Scorecard].
type Score struct {
	// Name identifies the score, as in "exact_match". Title is its name for people.
	Name, Title string
	// Records is the number of records to which the score applies.
	Records int
	// Estimate is the score of the model.
	Estimate
	// Baseline is the score of the trivial predictor that [Scorecard.Baseline] names, or nil if the score has none.
	Baseline *float64
	// Comparison is nil unless [ScoreOptions.Against] is set.
	Comparison *Comparison
}

// An Estimate is a value with its 95 % confidence interval.
type Estimate struct{ Value, Low, High float64 }

// A Comparison relates a score to that of another model.
type Comparison struct {
	// Against is the score of the other model, and Difference that of the model minus Against.
	Against, Difference Estimate
	// Verdict says whether the model is better than the other model, and than the baseline.
	Verdict Verdict
}

// A Verdict interprets a difference between two models. Its text can be shown as it is.
type Verdict string

// The verdicts.
const (
	Better      = Verdict(scorecard.Better)
	Worse       = Verdict(scorecard.Worse)
	Same        = Verdict(scorecard.Same)   // both models have the same result for each record
	MayBeChance = Verdict(scorecard.Chance) // the interval of the difference includes 0

	NoGainOverBaseline = Verdict(scorecard.Trivial)      // the model beats the other model, but not clearly the baseline
	NotComparable      = Verdict(scorecard.Incomparable) // the models face different tasks, as [Scorecard.Notes] explains
)

// Score computes the scores of the model's task with their confidence intervals, as dlnode eval does: accuracy for a classifier, the
// exact match of generated answers for a chat model, nDCG for retrieval, entity F1 for a tagger, and so on.
//
// The preprocessed data are cached as for [Model.Evaluate]. Calls on one model run one at a time, and each uses all cores.
func (m *Model) Score(ctx context.Context, o ScoreOptions) (*Scorecard, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	m = cmp.Or(m.plain, m)
	select {
	case m.scoring <- struct{}{}:
		defer func() { <-m.scoring }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	card := &Scorecard{}
	data := evaluate.Data{Path: o.Data, Split: o.Split, JobFile: o.JobFile}
	req := evaluate.Request{Model: m.run, Data: data, Scores: evaluate.AllScores, Records: o.Records, Threshold: o.Threshold}
	req.Loader.Notify = card.addRemark
	req.Notify = func(n dataset.Note) { card.addRemark(run.NoteText(n)) }
	if o.Against != "" {
		var err error
		req.Loader.BaseIndex = m.run.Snapshot.BaseIndex
		if req.Against, err = req.Loader.OpenToEvaluate(ctx, o.Against, m.run.Snapshot.Model); err != nil {
			return nil, fmt.Errorf("ScoreOptions.Against: %w", err)
		}
	}
	r, err := evaluate.Run(ctx, req)
	if err != nil {
		return nil, err
	}
	card.Split, card.Records, card.Of, card.Notes = r.Card.Split, r.Card.Records, r.Card.Of, r.Card.Notes
	card.LeftOut, card.Baseline = r.LeftOut, r.Card.Baseline
	card.Scores, card.WeightedScores = publicScores(r.Card.Scores), publicScores(r.Card.WeightedScores)
	return card, nil
}

func publicScores(scores []scorecard.Score) (all []Score) {
	for _, s := range scores {
		score := Score{Name: s.Name, Title: s.Title, Records: s.Records, Estimate: Estimate(s.Tuned)}
		if s.Base != nil && s.Difference != nil {
			score.Comparison = &Comparison{Estimate(*s.Base), Estimate(*s.Difference), Verdict(s.Conclusion)}
		}
		if s.Baseline != nil {
			score.Baseline = &s.Baseline.Value
		}
		all = append(all, score)
	}
	return all
}

func (c *Scorecard) addRemark(text string) {
	if warning, ok := strings.CutPrefix(text, "warning: "); ok {
		c.Warnings = append(c.Warnings, warning)
	} else {
		c.Remarks = append(c.Remarks, text)
	}
}

func (o ScoreOptions) check() error {
	if _, err := os.Stat(o.Data); err != nil && o.Data != "" {
		return err
	}
	return errors.Join(field.OneOf("ScoreOptions.Split", cmp.Or(o.Split, "test"), run.Splits...), field.AtLeast("ScoreOptions.Records", o.Records, 0),
		checkThreshold("ScoreOptions.Threshold", o.Threshold))
}

package evaluate

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
)

// A set is labeled data, preprocessed for one model.
type set struct {
	task   *step.Task
	params []float32       // of task.Model; nil until load is called
	data   dataset.Dataset // one of the datasets of task, or a part of it
	opened *step.Task      // the task whose datasets the method close closes; nil if they belong to another set

	spec   dataset.Spec   // the source of data; nil if a Go program supplied it
	dir    string         // the base of the relative paths in spec
	source Data           // names the same data for another model
	notes  []dataset.Note // how the data was parsed, and what was skipped

	known   *ledger.Ledger  // lists the records that the model was trained on; nil if unknown
	related int             // samples of data that have the input of a training record in another form
	trained int             // samples of data that the model is known to have been trained on
	leftOut int             // samples of the split that were removed from data because the model was trained on them
	removed map[uint64]bool // the IDs of the samples that removeTrained has removed

	openTraining dataOpener // of the model; nil if data is a split of the same job

	joinsWindows bool // the windows of a tagged text are one record

	*meter // nil until load is called
}

// load prepares the set for passes with the weights of a model. threshold is 0 for the default.
func (s *set) load(model *run.Run, threshold float64, progress *meter) (err error) {
	s.meter = progress
	if threshold != 0 {
		if s.task, err = s.task.WithThreshold(threshold); err != nil {
			return run.Invalid("--threshold: %w", inference.Incompatible(err))
		}
	}
	if s.task, s.params, err = s.task.WithWeights(model.Snapshot); err != nil {
		return inference.Incompatible(err)
	}
	return nil
}

func (s *set) predictor() *inference.Predictor { return inference.OfTask(&s.task.Task, s.params) }

// close closes the datasets. s may be nil.
func (s *set) close() {
	if s != nil && s.opened != nil {
		_ = dataset.Close(s.opened.Train, s.opened.Test) // they were only read
	}
}

// uncovered is the warning for a ledger that may lack trained records.
const uncovered = "it is unknown whether the model was trained on some of these samples: its records, or those of a run that it started from, " +
	"cannot be compared with them"

// onUncertain is the topic of the note on samples that a ledger cannot recognize.
const onUncertain = "uncertain records"

// trainedIn returns the indices of the samples that a model was trained on. It warns if there may be more.
func (s *set) trainedIn(ctx context.Context, known *ledger.Ledger) ([]int, error) {
	s.known = known
	own, err := dataset.KeysOf(ctx, s.data)
	if err != nil {
		return nil, err
	}
	if !known.Covers(own.Scheme) {
		s.warn(uncovered)
	} else if n := known.Uncertain(own); n > 0 {
		const text = "it is unknown whether the model was trained on %d of these samples: %s"
		s.notes = append(s.notes, dataset.Note{Topic: onUncertain, Text: fmt.Sprintf(text, n, ledger.WhyUncertain)})
	}
	trained := known.Trained(own)
	if trained == nil || s.openTraining == nil || !known.MayCoincide(own) {
		return trained, nil
	}
	return s.unlessByChance(ctx, trained)
}

// unlessByChance returns the samples that a ledger lists, or none if their labels show that they are new.
func (s *set) unlessByChance(ctx context.Context, listed []int) ([]int, error) {
	own, openErr := s.openTraining(ctx)
	if openErr != nil {
		const text = "features may be equal by chance, but the training data is needed to tell, and cannot be opened"
		s.notes = append(s.notes, dataset.Note{Topic: onUncertain, Text: text})
		return listed, ctx.Err()
	}
	defer dataset.Close(own.Task.Train, own.Task.Test) // they are only read
	if byChance, err := diagnose.Coincide(ctx, own.Task.Train, s.data); err != nil || !byChance {
		return listed, err
	}
	const text = "%d of these samples have the features of training rows, but their labels differ as by chance, " +
		"so they count as new"
	s.notes = append(s.notes, dataset.Note{Topic: onUncertain, Text: fmt.Sprintf(text, len(listed))})
	return nil, nil
}

// countTrained counts the samples that the model was trained on in s.trained, and warns of them.
func (s *set) countTrained(ctx context.Context, known *ledger.Ledger) error {
	trained, err := s.trainedIn(ctx, known)
	if s.trained = len(trained); s.trained > 0 {
		s.warn("the model was trained on %d of these %d samples, so the scores are too optimistic", s.trained, s.data.Len())
	}
	return err
}

// removeTrained removes the samples that the model was trained on from data, and adds their number to leftOut. It fails
// if no sample remains.
func (s *set) removeTrained(ctx context.Context, known *ledger.Ledger) error {
	trained, err := s.trainedIn(ctx, known)
	if err != nil {
		return err
	}
	s.leftOut += len(trained)
	all := s.data
	s.removed = make(map[uint64]bool, len(trained))
	for _, i := range trained {
		s.removed[all.ID(i)] = true
	}
	s.data = dataset.Filter(all, func(i int) bool { return !s.removed[all.ID(i)] })
	if s.data == nil {
		return inference.Incompatible(fmt.Errorf("the model was trained on all %d samples of this split (use --on with other data)", s.leftOut))
	}
	return nil
}

// screen removes the samples that turn out to be skipped when they are read, and adds the notes from reading them.
func (s *set) screen(ctx context.Context) error {
	found, err := supply.Of(s.data).Screen(ctx)
	if err != nil {
		return run.DataError{Err: err}
	}
	s.notes = append(s.notes, found.Notes...)
	if found.Skipped != nil {
		s.data = dataset.Filter(s.data, func(i int) bool { return !found.Skipped[i] })
	}
	return nil
}

// countRelated counts the samples that are related to training records in s.related, and warns of them.
func (s *set) countRelated(ctx context.Context) error {
	if s.known == nil {
		return nil
	}
	own, err := dataset.KeysOf(ctx, s.data)
	if s.related = s.known.Related(own); s.related > 0 {
		s.warn("%d of %d samples also occur in the training set in some form, so the scores may be too optimistic", s.related, s.data.Len())
	}
	return err
}

// warnOfDuplicates warns of the samples in a held-out split of the model's own data that equal training samples after preprocessing.
func (s *set) warnOfDuplicates(ctx context.Context) {
	validation, test := s.data, dataset.Dataset(nil)
	if s.source.Split == "test" {
		validation, test = test, validation
	}
	duplicates := diagnose.Overlap(ctx, s.task.Train, validation, test, diagnose.Quick)
	s.notes = append(s.notes, slices.DeleteFunc(duplicates, func(n dataset.Note) bool { return !n.Warning })...)
}

func (s *set) warn(format string, args ...any) {
	s.notes = append(s.notes, dataset.Note{Warning: true, Text: fmt.Sprintf(format, args...)})
}

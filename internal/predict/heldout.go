package predict

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/rundir"
)

// Ledger returns the records that the model was trained on, or nil if its run does not store them.
func (r *Run) Ledger() (*ledger.Ledger, error) {
	if r.Path == "" {
		return nil, nil
	}
	l, err := ledger.Read(rundir.StoreOf(r.Path))
	if l == nil || l.Data != step.DataUseOf(r.Snapshot).Fingerprint { // the checkpoint was copied to another run
		return nil, err
	}
	return l, nil
}

// uncovered is the warning for a ledger that may lack trained records.
const uncovered = "it is unknown whether the model was trained on some of these samples: its records, or those of a run that it started from, " +
	"cannot be compared with them"

// trainedIn returns the indices of the samples that a model was trained on. It warns if there may be more.
func (l *Labeled) trainedIn(ctx context.Context, known *ledger.Ledger) ([]int, error) {
	own, err := dataset.KeysOf(ctx, l.Data)
	if err != nil {
		return nil, err
	}
	if !known.Covers(own.Scheme) {
		l.warn(uncovered)
	}
	return known.Trained(own.Keys), nil
}

// CountTrained sets Trained, and warns of these samples. known may be nil.
func (l *Labeled) CountTrained(ctx context.Context, known *ledger.Ledger) error {
	if known == nil {
		return nil
	}
	trained, err := l.trainedIn(ctx, known)
	if l.Trained = len(trained); l.Trained > 0 {
		l.warn("the model was trained on %d of these %d samples, so the scores are too optimistic", l.Trained, l.Data.Len())
	}
	return err
}

// RemoveTrained removes the samples that the model was trained on from Data, and adds their number to LeftOut. It fails if none remain.
func (l *Labeled) RemoveTrained(ctx context.Context, known *ledger.Ledger) error {
	trained, err := l.trainedIn(ctx, known)
	if err != nil {
		return err
	}
	l.LeftOut += len(trained)
	all := l.Data
	l.removed = make(map[uint64]bool, len(trained))
	for _, i := range trained {
		l.removed[all.ID(i)] = true
	}
	l.Data = dataset.Filter(all, func(i int) bool { return !l.removed[all.ID(i)] })
	if l.Data == nil {
		return inference.Incompatible(fmt.Errorf("the model was trained on all %d samples of this split (use --on with other data)", l.LeftOut))
	}
	return nil
}

// LeaveOutTrained is RemoveTrained for a held-out split of the model's own data. It also warns of duplicates of training samples.
func (l *Labeled) LeaveOutTrained(ctx context.Context, known *ledger.Ledger) error {
	isTest := l.Data == l.Task.Test
	if err := l.RemoveTrained(ctx, known); err != nil {
		return err
	}
	validation, test := l.Data, dataset.Dataset(nil)
	if isTest {
		validation, test = test, validation
	}
	duplicates := diagnose.Overlap(ctx, l.Task.Train, validation, test, diagnose.Quick) // they are other records
	l.Notes = append(l.Notes, slices.DeleteFunc(duplicates, func(n dataset.Note) bool { return !n.Warning })...)
	return nil
}

func (l *Labeled) warn(format string, args ...any) {
	l.Notes = append(l.Notes, dataset.Note{Warning: true, Text: fmt.Sprintf(format, args...)})
}

// Splits are the names of the splits of a job's data.
var Splits = []string{"train", "validation", "test"}

// SplitOf returns one of the Splits of a task, or nil if it has none of that name.
func SplitOf(t *step.Task, name string) dataset.Dataset {
	return []dataset.Dataset{t.Train, t.Validation, t.Test}[slices.Index(Splits, name)]
}

package evaluate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A reference is the model of Request.Against, with which the evaluated model is compared.
type reference struct {
	name string
	set  *set
	left scorecard.Excluded // the records that are left out
}

// openReference opens the data for Against. It reduces the first model's set to the records that both models read and, unless the training
// set was asked for, that neither was trained on.
func (e *evaluation) openReference(ctx context.Context) (err error) {
	r, sameRun := &reference{name: e.Against.Name}, e.Against.SameRun(e.Model)
	e.reference = r
	if sameRun && e.Against.Snapshot.Step == 0 {
		r.name = "base"
	} else {
		e.warn(e.Against.Unfinished())
	}
	if r.set, err = e.openAgain(ctx); err != nil {
		return err
	}
	r.set.openTraining = e.dataOf(e.Against)
	known, err := e.Against.Ledger()
	if err != nil {
		return err
	}
	switch {
	case e.set.source.Split == "train":
		e.warn("the models are compared on training records, which favors a model that was trained on them")
	case sameRun:
	case known != nil:
		if err := r.set.removeTrained(ctx, known); err != nil {
			return err
		}
	case e.Against.Checkpoints != nil:
		e.warn(r.name + withoutLedger)
	}
	e.notePrompts()
	if err := e.matchRecords(); err != nil {
		return err
	}
	if err := r.set.countRelated(ctx); err != nil {
		return err
	}
	for _, n := range r.set.notes {
		if (n.Warning || n.Topic == onUncertain) && !slices.Contains(e.set.notes, n) {
			e.note(dataset.Note{Warning: n.Warning, Text: r.name + ": " + n.Text})
		}
	}
	e.noteUnknownRecords(ctx, e.Model, e.Against)
	e.noteUnknownRecords(ctx, e.Against, e.Model)
	return nil
}

// noteUnknownRecords says that a local model directory has no ledger, unless it is the base of the run with which it is compared.
func (e *evaluation) noteUnknownRecords(ctx context.Context, model, other *run.Run) {
	if model.Checkpoints != nil || !files.Exists(model.Name) || e.isBase(ctx, model, other) {
		return
	}
	e.notef("%s is not a run, so the records that it was trained on are unknown, and may be among these", model.Name)
}

// openAgain opens the data of the first model with the preprocessing of Against. The result may have other records too, and may share the
// first model's files.
func (e *evaluation) openAgain(ctx context.Context) (*set, error) {
	first, a, b := e.set, e.Model.Snapshot, e.Against.Snapshot
	sameJob := bytes.Equal(a.Job, b.Job) || e.Against.SameRun(e.Model)
	if sameJob && bytes.Equal(a.Data, b.Data) {
		return &set{task: first.task, data: first.data}, nil
	}
	if shared, err := e.readAlike(); err != nil {
		return nil, err
	} else if shared {
		t, err := e.Against.TaskFor(first.data)
		if err != nil {
			return nil, err
		}
		return &set{task: t, data: t.AllData}, nil
	}
	info, err := e.Against.SampleInfo()
	switch {
	case err != nil:
		return nil, err
	case (info.Preprocess != nil && info.Preprocess.Windows != nil) != first.task.PredictsTokens():
		return nil, inference.Incompatible(errors.New("only one of the models is a language model"))
	case first.task.Outputs()[0].Kind == recipe.Corpus:
		return onWindows(e.Against, info.Preprocess.Windows, first.data)
	}
	env := e.Loader.Env
	env.Dir = first.dir
	source, err := first.source.uncut().withWeightsOf(e.Against)
	if err != nil {
		return nil, err
	}
	second, err := source.open(ctx, e.Against, env)
	if err != nil {
		return nil, err
	}
	if err := sameTargets(first, second); err != nil {
		second.close()
		return nil, inference.Incompatible(err)
	}
	return second, nil
}

// readAlike reports whether both models read the same samples, although their jobs differ, as those of two trials do.
func (e *evaluation) readAlike() (bool, error) {
	a, b := e.Model.Snapshot, e.Against.Snapshot
	switch {
	case step.DataUseOf(a).Fingerprint != step.DataUseOf(b).Fingerprint:
		return false, nil
	case len(b.Data) == 0: // without its preprocessing, the data can't be opened again
		return len(a.Data) == 0 || e.set.data.Info().Preprocess.TakesNumbers(), nil
	case !bytes.Equal(a.Data, b.Data) || e.Model.Checkpoints == nil || e.Against.Checkpoints == nil:
		return false, nil
	}
	own, ownErr := e.Model.Maths()
	other, otherErr := e.Against.Maths()
	if err := cmp.Or(ownErr, otherErr); err != nil {
		return false, err
	}
	sameLabels := own.Loss == other.Loss && reflect.DeepEqual(own.Outputs, other.Outputs)
	return sameLabels && own.Numerics == other.Numerics && reflect.DeepEqual(own.Data, other.Data), nil
}

// sameTargets returns an error if two models would be scored on different target columns of the same records.
func sameTargets(a, b *set) error {
	for _, namesOf := range []func(*set) []string{
		func(s *set) []string { return s.data.Info().Preprocess.TargetNames() },
		func(s *set) []string { return dataset.TargetFields(s.task.AllData) },
	} {
		if x, y := namesOf(a), namesOf(b); len(x) > 0 && len(y) > 0 && !slices.Equal(x, y) {
			return fmt.Errorf("the models predict different targets: %q and %q", x, y)
		}
	}
	return nil
}

// onWindows is like openAgain for a corpus, whose records are windows of tokens. own holds the windows of the model.
func onWindows(model *run.Run, own *dataset.Windows, data dataset.Dataset) (*set, error) {
	mine, errMine := own.Tokenizer.MarshalJSON()
	theirs, errTheirs := data.Info().Preprocess.Windows.Tokenizer.MarshalJSON()
	if err := cmp.Or(errMine, errTheirs); err != nil {
		return nil, err
	}
	if !bytes.Equal(mine, theirs) {
		return nil, inference.Incompatible(errors.New("the models have different tokenizers, so their losses per token can't be compared (compare their answers to chats)"))
	}
	t, err := model.TaskFor(data)
	if err != nil {
		return nil, err
	}
	return &set{task: t, data: t.AllData}, nil
}

// matchRecords removes from each model's set the records that the other set lacks, and counts them. It compares IDs,
// which are positions in the files. Keys would not do, since they depend on a model's features, and on the equal inputs
// that were read earlier.
func (e *evaluation) matchRecords() error {
	own, other, left := e.set, e.reference.set, &e.reference.left
	own.joinsWindows, other.joinsWindows = own.data.Info().Tagged(), other.data.Info().Tagged()
	mine, theirs := own.recordsByID(), other.recordsByID()
	for id := range mine {
		if _, shared := theirs[id]; !shared && other.removed[id] {
			left.BaseTrained++
		} else if !shared {
			left.BaseUnreadable++
		}
	}
	if e.Data.isOther() && !own.source.isCut() { // otherwise the other set may have more splits
		for id := range theirs {
			if _, shared := mine[id]; !shared && !own.removed[id] {
				left.Unreadable++
			}
		}
	}
	own.keep(theirs)
	other.keep(mine)
	if own.data == nil {
		return inference.Incompatible(errors.New("there is no record that both models can read and that neither was trained on (use --on with other data)"))
	}
	if left.BaseTrained > 0 {
		own.warn("%d of %d records are left out, because the other model was trained on them", left.BaseTrained, len(mine))
	}
	if left.BaseUnreadable > 0 {
		own.warn("%d of %d records are left out, because the other model cannot read them", left.BaseUnreadable, len(mine))
	}
	if left.Unreadable > 0 {
		own.warn("%d further records are left out, because only the other model can read them", left.Unreadable)
	}
	return nil
}

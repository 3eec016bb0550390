package predict

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// OpenLike opens the data that the model first has read as l, with the preprocessing of r. The result may have other
// records too, and may share the files of l.
func (r *Run) OpenLike(ctx context.Context, first *Run, l *Labeled, env dataset.Env) (*Labeled, error) {
	if bytes.Equal(r.Snapshot.Data, first.Snapshot.Data) && (bytes.Equal(r.Snapshot.Job, first.Snapshot.Job) || r.SameRun(first)) {
		return &Labeled{Task: l.Task, Data: l.Data}, nil
	}
	info, err := r.sampleInfo()
	switch {
	case err != nil:
		return nil, err
	case (info.Preprocess != nil && info.Preprocess.Windows != nil) != l.Task.PredictsTokens():
		return nil, inference.Incompatible(errors.New("only one of the models is a language model"))
	case l.Task.Outputs()[0].Kind == recipe.Corpus:
		return r.onWindows(info.Preprocess.Windows, l.Data)
	}
	whole, err := l.From.uncut()
	if err != nil {
		return nil, err
	}
	own, err := r.OpenOther(ctx, whole, env)
	if err != nil {
		return nil, err
	}
	mine, theirs := own.Data.Info().Preprocess.TargetNames(), l.Data.Info().Preprocess.TargetNames()
	if len(mine) > 0 && len(theirs) > 0 && !slices.Equal(mine, theirs) {
		err := fmt.Errorf("the models predict different targets: %q and %q", theirs, mine)
		return nil, inference.Incompatible(errors.Join(err, dataset.Close(own.Task.Train, own.Task.Test)))
	}
	return own, nil
}

// SameRun reports whether both models are checkpoints of one run.
func (r *Run) SameRun(other *Run) bool {
	return r.Checkpoints != nil && other.Checkpoints != nil && r.Snapshot.Trajectory == other.Snapshot.Trajectory
}

// onWindows is OpenLike for a corpus, whose records are windows of tokens.
func (r *Run) onWindows(own *dataset.Windows, data dataset.Dataset) (*Labeled, error) {
	maths, errJob := r.Maths()
	mine, errMine := own.Tokenizer.MarshalJSON()
	theirs, errTheirs := data.Info().Preprocess.Windows.Tokenizer.MarshalJSON()
	if err := cmp.Or(errJob, errMine, errTheirs); err != nil {
		return nil, err
	}
	if !bytes.Equal(mine, theirs) {
		return nil, inference.Incompatible(errors.New("the models have different tokenizers, so their losses per token can't be compared (compare their answers to chats)"))
	}
	j := job.Default()
	j.Maths = *maths
	j.Validation = nil
	withoutTraining(j)
	t, err := step.ForEvaluation(j, data, nil)
	if err != nil {
		return nil, inference.Incompatible(err)
	}
	return &Labeled{Task: t, Data: t.AllData}, nil
}

// Match removes the records from Data that other, which was read from the same files, lacks. For each that remains, it returns the index
// in other.
func (l *Labeled) Match(ctx context.Context, other *Labeled) (indices []int, err error) {
	mine, errMine := dataset.KeysOf(ctx, l.Data)
	theirs, errTheirs := dataset.KeysOf(ctx, other.Data)
	if err := cmp.Or(errMine, errTheirs); err != nil {
		return nil, err
	}
	if pre := l.Data.Info().Preprocess; mine.Scheme != theirs.Scheme || pre != nil && pre.Table != nil { // the keys cover only the features of a model
		mine.Keys, theirs.Keys = positionsOf(l.Data), positionsOf(other.Data)
	}
	indexOf := make(map[record.Key]int, len(theirs.Keys))
	for i, key := range theirs.Keys {
		indexOf[key] = i
	}
	l.Data = dataset.Filter(l.Data, func(i int) bool {
		at, found := indexOf[mine.Keys[i]]
		if found {
			indices = append(indices, at)
		}
		return found
	})
	if l.Data == nil {
		return nil, inference.Incompatible(errors.New("there is no record that both models can read and that neither was trained on (use --on with other data)"))
	}
	if n := len(mine.Keys); len(indices) < n {
		l.warn("%d of %d records are left out, because the other model was trained on them or does not read them", n-len(indices), n)
	}
	return indices, nil
}

// positionsOf identifies records by their positions in their files.
func positionsOf(d dataset.Dataset) (keys []record.Key) {
	for i := range d.Len() {
		keys = append(keys, record.Key(d.ID(i)))
	}
	return keys
}

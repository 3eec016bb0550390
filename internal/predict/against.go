package predict

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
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
// in other. It compares sample IDs, which are positions in the files: the key of a record depends on a model's features, and on the equal
// inputs that were read before it.
func (l *Labeled) Match(other *Labeled) (indices []int, err error) {
	indexOf := make(map[uint64]int, other.Data.Len())
	for i := range other.Data.Len() {
		indexOf[other.Data.ID(i)] = i
	}
	all, trained := l.Data, 0
	l.Data = dataset.Filter(all, func(i int) bool {
		at, found := indexOf[all.ID(i)]
		if found {
			indices = append(indices, at)
		} else if other.removed[all.ID(i)] {
			trained++
		}
		return found
	})
	if l.Data == nil {
		return nil, inference.Incompatible(errors.New("there is no record that both models can read and that neither was trained on (use --on with other data)"))
	}
	if trained > 0 {
		l.warn("%d of %d records are left out, because the other model was trained on them", trained, all.Len())
	}
	if unread := all.Len() - len(indices) - trained; unread > 0 {
		l.warn("%d of %d records are left out, because the other model cannot read them", unread, all.Len())
	}
	return indices, nil
}

// SystemPrompt returns the system prompt that the model adds to chats without one, or "".
func (l *Labeled) SystemPrompt() string {
	if !l.Task.PredictsTokens() {
		return ""
	}
	return cmp.Or(l.Data.Info().Preprocess.Windows.Model, &dataset.LanguageSettings{}).System
}

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// Splits are the names of the splits of a job's data.
var Splits = []string{"train", "validation", "test"}

// SplitOf returns one of the Splits of a task, or nil if it has none of that name.
func SplitOf(t *step.Task, name string) dataset.Dataset {
	return []dataset.Dataset{t.Train, t.Validation, t.Test}[slices.Index(Splits, name)]
}

// OpenSplits opens the data of a job that has the model's layers. The data is split as a run of that job would split it, but has the
// preprocessing of the model. The caller closes the datasets of the task.
func (r *Run) OpenSplits(ctx context.Context, j *job.Job, env dataset.Env) (t *step.Task, err error) {
	if env.Fitted, err = r.Preprocessing(); err != nil {
		return nil, err
	}
	withoutTraining(j)
	spec, published := j.Data.(dataset.Spec), j.Pretrained != nil || r.Checkpoints == nil
	if steps := cmp.Or(env.Fitted, &dataset.Preprocessing{}).Preprocess; published && steps != nil && steps.Image != nil {
		if spec, err = dataset.WithImageSteps(spec, *steps.Image); err != nil {
			return nil, inference.Incompatible(err)
		}
	}
	if chats, ok := spec.(*dataset.Chats); ok && env.Fitted != nil {
		chats = new(*chats)
		chats.Thinking = cmp.Or(ThinkingOf(env.Fitted.Preprocess), chats.Thinking)
		spec = chats
	}
	train, test, err := dataset.Open(ctx, spec, task.DataEnv(j, env))
	if err != nil {
		return nil, err
	}
	fitLoss(j, train.Info())
	build := step.NewTask     // a ledger needs the fingerprints
	if r.Checkpoints == nil { // a published model may be too large to train
		build = step.ForEvaluation
	}
	if t, err = build(j, train, test); err == nil {
		err = r.checkMeaning(t, env.Fitted)
	}
	if err != nil {
		return nil, inference.Incompatible(errors.Join(err, dataset.Close(train, test)))
	}
	return t, nil
}

// ThinkingOf returns a chat model's choice of thinking, or "".
func ThinkingOf(p *dataset.Preprocess) string {
	if p == nil || p.Windows == nil || p.Windows.Model == nil {
		return ""
	}
	return chat.ThinkingOf(p.Windows.Model.Template)
}

// checkMeaning fails if the samples of a task mean something else than those of the model, whose preprocessing may be nil. That happens
// if the data has other classes, or brings a preprocessing of its own.
func (r *Run) checkMeaning(t *step.Task, model *dataset.Preprocessing) error {
	own := dataset.PreprocessingOf(t.Train.Info())
	if model == nil || own == nil {
		return nil
	}
	if !slices.Equal(own.ClassNames, model.ClassNames) && model.ClassNames != nil {
		return fmt.Errorf("the data has the classes %s, but the model has %s", diag.List(own.ClassNames), diag.List(model.ClassNames))
	}
	otherTargets := own.Preprocess.TakesNumbers() && !sameJSON(targetsOf(model), targetsOf(own))
	if otherTargets || !task.SameInputs(model, own) {
		return r.CheckPreprocessing(t)
	}
	return nil
}

// SampleInfo describes the inputs and labels that the model was trained on.
func (r *Run) SampleInfo() (dataset.Info, error) {
	info := dataset.Info{Target: 1}
	pre, err := r.Preprocessing()
	if err != nil {
		return info, err
	}
	if pre == nil {
		return info, inference.Incompatible(fmt.Errorf("%s stores no preprocessing, so it can't be evaluated on other data", cmp.Or(r.Path, "the checkpoint")))
	}
	info.Input, info.ClassNames, info.Preprocess, info.Inputs = pre.Input, pre.ClassNames, pre.Preprocess, pre.Inputs
	if len(pre.Labels) > 0 {
		return info.ForOutputs(pre.Labels), nil
	}
	p, err := inference.NewPredictor(r.Snapshot, info.Input)
	if err != nil {
		return info, inference.Incompatible(err)
	}
	if t := p.Target(); t.Sequence {
		info.Target, info.Classes, info.Sequence = t.Len, t.Classes, true
		return info, nil
	}
	if info.Classes = p.Whole().Classes(); info.Classes == 0 {
		info.Target, info.ClassNames = p.Model.OutputLen(), nil
	}
	return info, nil
}

// TaskFor returns a task that evaluates the model's job on some data, all of which is its training set.
func (r *Run) TaskFor(data dataset.Dataset) (*step.Task, error) {
	j, err := r.EvaluationJob()
	if err != nil {
		return nil, err
	}
	fitLoss(j, data.Info())
	t, err := step.ForEvaluation(j, data, nil)
	if err != nil {
		return nil, inference.Incompatible(err)
	}
	return t, nil
}

// EvaluationJob returns the job of the model, without its validation split and the fields that only training uses.
func (r *Run) EvaluationJob() (*job.Job, error) {
	maths, err := r.Maths()
	if err != nil {
		return nil, err
	}
	j := job.Default()
	j.Maths = *maths
	j.Validation = nil
	withoutTraining(j)
	return j, nil
}

// fitLoss gives an embedding model the loss that suits some pairs, so that it can be evaluated on either of its tasks.
func fitLoss(j *job.Job, data dataset.Info) {
	if data.Texts() > 0 {
		j.Loss = recipe.Loss(recipe.OfPairs(data))
	}
}

// withoutTraining removes the fields of a job that may need more samples than some data has, and that an evaluation doesn't use.
func withoutTraining(j *job.Job) {
	j.EarlyStopping, j.ReduceOnPlateau, j.Augment, j.Sync = nil, nil, nil, nil
}

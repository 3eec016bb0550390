package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// openData is [OpenData] for a job that has its layers.
func openData(ctx context.Context, j *job.Job, env dataset.Env) (train, test dataset.Dataset, err error) {
	if j.Data == nil {
		return nil, nil, j.Blame("data", errors.New("the job has none (name a dataset, or in Go, "+
			"pass the samples to train.NewTask or in search.Config.Train)"))
	}
	j = j.Named()
	spec, ok := j.Data.(dataset.Spec)
	if !ok {
		return nil, nil, j.Blame("data", fmt.Errorf("%T does not implement dataset.Spec", j.Data))
	}
	if train, test, err = dataset.Open(ctx, spec, DataEnv(j, env)); err != nil {
		return nil, nil, j.Blame("data", err)
	}
	return WithLabels(j, train, test)
}

// WithLabels returns datasets with their labels in the form that a job's losses expect. It closes them if that fails. test may be nil.
func WithLabels(j *job.Job, train, test dataset.Dataset) (a, b dataset.Dataset, err error) {
	a, b, err = labelledParts(j.Named(), train, test)
	if err != nil {
		return nil, nil, errors.Join(err, dataset.Close(train, test))
	}
	return a, b, nil
}

// DataEnv returns env with the settings that depend on the job: the numerics version, the validation split and the kind
// of each target.
func DataEnv(j *job.Job, env dataset.Env) dataset.Env {
	env.Numerics, env.Target = j.Numerics, targetOf(j.Loss)
	env.Validation = cmp.Or(j.Validation, &job.Validation{}).Split
	env.LiteralArrays = j.Definitions == job.KerasDefinitions
	if len(j.Outputs) == 0 {
		return env
	}
	env.Target = targetOf(j.Outputs[0].Loss)
	if c, ok := j.Data.(*dataset.CSV); ok && len(c.ToPredict()) > 1 { // otherwise all outputs share one target column
		env.Targets = map[string]string{}
		for _, o := range j.Outputs {
			env.Targets[o.Column()] = targetOf(o.Loss)
		}
	}
	return env
}

// targetOf returns the [dataset.Env] target for a regression or classification loss.
func targetOf(loss string) string {
	if nn.Regression(loss) {
		return "number"
	}
	return "class"
}

// takesOneHot reports whether a loss expects one-hot labels instead of class IDs.
func takesOneHot(loss string) bool { return nn.LossOf(loss).Labels == nn.OneHotLabels }

// labelled returns d with its labels in the form that the job's losses expect. The error is a *job.Error.
func labelled(j *job.Job, d dataset.Dataset) (dataset.Dataset, error) {
	if len(j.Outputs) > 0 {
		return labelledOutputs(j, d)
	}
	info := d.Info()
	hasClassID := info.Classes > 0 && info.Target == 1 && !info.Sequence
	if hasClassID && takesOneHot(j.Loss) {
		return dataset.OneHot(d), nil
	}
	if len(info.Labels) > 0 {
		return nil, j.Blame("loss", fmt.Errorf("the dataset has %d targets, both categorical and numeric (use outputs, with one loss per target)", len(info.Labels)))
	}
	return d, checkLabels(j, info)
}

// labelledOutputs returns d with a label for each output of the job.
func labelledOutputs(j *job.Job, d dataset.Dataset) (dataset.Dataset, error) {
	var wanted []dataset.Wanted
	for _, o := range j.Outputs {
		wanted = append(wanted, dataset.Wanted{Label: o.Column(), OneHot: takesOneHot(o.Loss)})
	}
	d, err := dataset.Relabel(d, wanted)
	if err != nil {
		return nil, j.Blame("outputs", err)
	}
	return d, checkLabels(j, d.Info())
}

// checkLabels returns a *job.Error if the labels don't suit the task of an output.
func checkLabels(j *job.Job, info dataset.Info) error {
	for i, o := range recipe.Outputs(&j.Maths, info, nil) {
		field := "loss"
		if o.Name != "" {
			field = fmt.Sprintf("outputs[%d].loss", i)
		}
		if err := o.Kind.Check(o); err != nil {
			return j.Blame(field, err)
		}
	}
	return nil
}

// labelledParts applies labelled to the training and the test set. test may be nil.
func labelledParts(j *job.Job, train, test dataset.Dataset) (a, b dataset.Dataset, err error) {
	if a, err = labelled(j, train); err != nil || test == nil {
		return a, nil, err
	}
	b, err = labelled(j, test)
	return a, b, err
}

// Share returns the task's data in the form that a node serves to its peers. Unless the dataset is packed, it reads every sample.
func (t *Task) Share(ctx context.Context) (*dataset.Share, error) {
	spec, ok := t.Job.Data.(dataset.Spec)
	if !ok {
		return nil, fmt.Errorf("the dataset cannot be shared: %T does not implement dataset.Spec", t.Job.Data)
	}
	return dataset.NewShare(ctx, spec, t.AllData, t.Test)
}

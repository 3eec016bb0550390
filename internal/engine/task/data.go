package task

import (
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// OpenData opens the data set of a job, and fetches it if necessary. For the loss
// categorical_crossentropy it turns class ids into one-hot vectors. test is nil if there is none.
// The error is a *job.Error at the job's data section.
func OpenData(ctx context.Context, j *job.Job, env dataset.Env) (train, test dataset.Dataset, err error) {
	j = j.Named()
	spec, ok := j.Data.(dataset.Spec)
	if !ok {
		return nil, nil, j.Blame("data", fmt.Errorf("%T is not a data set of package dataset", j.Data))
	}
	if train, test, err = dataset.Open(ctx, spec, DataEnv(j, env)); err != nil {
		return nil, nil, j.Blame("data", err)
	}
	a, b, err := labelledParts(j, train, test)
	if err != nil {
		return nil, nil, errors.Join(err, dataset.Close(train, test))
	}
	return a, b, nil
}

// DataEnv returns an environment in which the data of a job are read as the job needs them.
func DataEnv(j *job.Job, env dataset.Env) dataset.Env {
	env.Numerics, env.Target = j.Numerics, targetOf(j.Loss)
	if len(j.Outputs) == 0 {
		return env
	}
	env.Target = targetOf(j.Outputs[0].Loss)
	if c, ok := j.Data.(*dataset.CSV); ok && len(c.ToPredict()) > 1 { // else all outputs predict the only column
		env.Targets = map[string]string{}
		for _, o := range j.Outputs {
			env.Targets[o.Column()] = targetOf(o.Loss)
		}
	}
	return env
}

// targetOf returns what a loss is for, as [dataset.Env] has it.
func targetOf(loss string) string {
	if nn.Regression(loss) {
		return "number"
	}
	return "class"
}

// oneHotLoss is the loss that takes a value for each class instead of a class id.
const oneHotLoss = "categorical_crossentropy"

// labelled returns d with labels as the job's losses need them. The error is a *job.Error.
func labelled(j *job.Job, d dataset.Dataset) (dataset.Dataset, error) {
	if len(j.Outputs) > 0 {
		return labelledOutputs(j, d)
	}
	info := d.Info()
	if j.Loss == oneHotLoss && info.Classes > 0 && info.Target == 1 && !info.Sequence {
		return dataset.OneHot(d), nil
	}
	if len(info.Labels) > 0 {
		return nil, j.Blame("loss", fmt.Errorf("the data have %d labels, some of classes and some of numbers (want outputs, with a loss for each)", len(info.Labels)))
	}
	return d, nil
}

// labelledOutputs returns d with a label for each output of the job.
func labelledOutputs(j *job.Job, d dataset.Dataset) (dataset.Dataset, error) {
	var wanted []dataset.Wanted
	for _, o := range j.Outputs {
		wanted = append(wanted, dataset.Wanted{Label: o.Column(), OneHot: o.Loss == oneHotLoss})
	}
	d, err := dataset.Relabel(d, wanted)
	if err != nil {
		return nil, j.Blame("outputs", err)
	}
	table := d.Info().Preprocess
	for i, l := range d.Info().Labels {
		loss, at := j.Outputs[i].Loss, fmt.Sprintf("outputs[%d].loss", i)
		if nn.Regression(loss) && l.Classes > 2 {
			return nil, j.Blame(at, fmt.Errorf("%s is for numbers, but %s has %d classes (want sparse_categorical_crossentropy)", loss, l.Name, l.Classes))
		}
		if !nn.Regression(loss) && table != nil && table.Table != nil && table.Table.PredictsAmount(l.Name) {
			return nil, j.Blame(at, fmt.Errorf("%s is for classes, but %s has numbers (want mean_squared_error, or target: with a column of classes)", loss, l.Name))
		}
	}
	return d, nil
}

// labelledParts is labelled for both parts of a data set. test may be nil.
func labelledParts(j *job.Job, train, test dataset.Dataset) (a, b dataset.Dataset, err error) {
	if a, err = labelled(j, train); err != nil || test == nil {
		return a, nil, err
	}
	b, err = labelled(j, test)
	return a, b, err
}

// Share returns the task's data in the form in which a node serves them to others. If they are
// not packed, it reads every sample.
func (t *Task) Share(ctx context.Context) (*dataset.Share, error) {
	spec, ok := t.Job.Data.(dataset.Spec)
	if !ok {
		return nil, fmt.Errorf("%T is not a data set of package dataset, and can't be shared", t.Job.Data)
	}
	return dataset.NewShare(ctx, spec, t.AllData, t.Test)
}

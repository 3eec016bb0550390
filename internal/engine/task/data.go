package task

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// openData is [OpenData] for a job that has its layers.
func openData(ctx context.Context, j *job.Job, env dataset.Env) (train, test dataset.Dataset, err error) {
	j = j.Named()
	spec, ok := j.Data.(dataset.Spec)
	if !ok {
		return nil, nil, j.Blame("data", fmt.Errorf("%T does not implement dataset.Spec", j.Data))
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

// DataEnv returns env with the settings that depend on the job: the numerics version and the kind of each target.
func DataEnv(j *job.Job, env dataset.Env) dataset.Env {
	env.Numerics, env.Target = j.Numerics, targetOf(j.Loss)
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

// oneHotLoss is the loss that expects one-hot labels instead of class ids.
const oneHotLoss = "categorical_crossentropy"

// labelled returns d with its labels in the form that the job's losses expect. The error is a *job.Error.
func labelled(j *job.Job, d dataset.Dataset) (dataset.Dataset, error) {
	if len(j.Outputs) > 0 {
		return labelledOutputs(j, d)
	}
	info := d.Info()
	if j.Loss == oneHotLoss && info.Classes > 0 && info.Target == 1 && !info.Sequence {
		return dataset.OneHot(d), nil
	}
	if err := checkRegression(j, j.Loss, info.ClassNames); err != nil && info.Target == 1 {
		return nil, j.Blame("loss", err)
	}
	if len(info.Labels) > 0 {
		return nil, j.Blame("loss", fmt.Errorf("the dataset has %d targets, both categorical and numeric (use outputs, with one loss per target)", len(info.Labels)))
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
	table := dataset.Columns{Targets: d.Info().Preprocess.TargetColumns()}
	for i, l := range d.Info().Labels {
		loss, at := j.Outputs[i].Loss, fmt.Sprintf("outputs[%d].loss", i)
		if nn.Regression(loss) && l.Classes > 2 {
			return nil, j.Blame(at, fmt.Errorf("%s is a regression loss, but %s has %d classes (use sparse_categorical_crossentropy)", loss, l.Name, l.Classes))
		}
		if err := checkRegression(j, loss, l.ClassNames); err != nil {
			return nil, j.Blame(at, err)
		}
		if !nn.Regression(loss) && table.PredictsAmount(l.Name) {
			return nil, j.Blame(at, fmt.Errorf("%s is a classification loss, but %s is numeric (use mean_squared_error, or set target to a categorical column)", loss, l.Name))
		}
	}
	return d, nil
}

// checkRegression returns an error if a regression loss would learn class ids that are not the numbers which the classes are named
// after. Two classes with other names, such as no and yes, are learned as 0 and 1.
func checkRegression(j *job.Job, loss string, classes []string) error {
	if !nn.Regression(loss) || numerics.Of(j.Numerics) <= numerics.V3 {
		return nil
	}
	for id, name := range classes {
		if v, err := strconv.ParseFloat(name, 64); err == nil && v != float64(id) || err != nil && len(classes) > 2 {
			return fmt.Errorf("%s is a regression loss, but the labels are classes, and the model would predict %d for the class %q "+
				"(use sparse_categorical_crossentropy; to predict numbers, list the samples with their numbers in a table)", loss, id, name)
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

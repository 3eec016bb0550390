package train

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

// Numerics is the numerics version of new runs: the version of the rules that determine each bit of the result. Nodes train together
// only under the same version.
const Numerics = step.Numerics

// A Task is a job with its datasets, its model and its initial state: everything that determines the trained model. Create it with
// [NewTask] or [Fork]. Training doesn't modify it, and it is safe for concurrent use.
type Task struct {
	Job        *job.Job        // the job, with its defaults and the full names of losses and metrics
	Train      dataset.Dataset // the training set, without the validation samples
	Validation dataset.Dataset // the validation set; nil if there is none
	Test       dataset.Dataset // the test set; nil if there is none. It does not affect training
	Model      *nn.Model       // the architecture; it holds no parameters
	Optimizer  optim.Optimizer // the optimizer of all tensors but the sparse tables; it holds no state
	Plan       shard.Plan      // which samples each step trains on
	EvalPlan   shard.EvalPlan  // the microbatches of Validation
	Trajectory [32]byte        // the run fingerprint; nodes and checkpoints with a different one are rejected

	built    *step.Task
	warnings *[]string // of job.Job.Complete; a pointer keeps Task comparable
}

// OpenData opens the dataset of a job, downloading it if necessary. test is nil if there is no test set. The zero Env uses the
// default cache directory. Release the datasets with [dataset.Close].
func OpenData(ctx context.Context, j *job.Job, env dataset.Env) (train, test dataset.Dataset, err error) {
	if j == nil {
		return nil, nil, errors.New("train: the job is nil")
	}
	// An invalid job is no error yet, since a program may add the model once it has seen the data.
	if complete, _, invalid := j.Complete(); invalid == nil && complete.Data != j.Data {
		j.Data = complete.Data
	}
	return task.OpenData(ctx, j, env)
}

// NewTask builds the model of a job and checks that it fits the data. The job's validation split is held out from the end of train.
// test may be nil. If the job has pretrained weights, call [Task.LoadWeights] next.
//
// The job needs no Data. It gets the defaults and the validation of a job file, as [job.Job.Complete] describes, and is
// not modified. Read [Task.Warnings] before training.
func NewTask(j *job.Job, train, test dataset.Dataset) (*Task, error) {
	return Fork(j, train, test, nil)
}

// Fork is like [NewTask], but training starts from the weights in a checkpoint of another run, and from its optimizer state if both
// use the same optimizer. The tensor shapes must match. Unlike [Config].Fork, it doesn't know the records of that run, so the caller must
// keep them out of the validation and test sets.
func Fork(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot) (*Task, error) {
	j, warnings, err := j.Complete()
	if err != nil {
		return nil, err
	}
	if isNil(test) {
		test = nil
	}
	if isNil(train) {
		return nil, errors.New("train: the training set is nil")
	}
	built, err := step.Fork(j, train, test, ownModel(from))
	return taskOrError(built, warnings, err)
}

// isNil also recognizes a nil pointer, such as the *dataset.Memory of a call that has failed.
func isNil(d dataset.Dataset) bool {
	v := reflect.ValueOf(d)
	return d == nil || (v.Kind() == reflect.Pointer && v.IsNil())
}

// check returns an error for a task that cannot be trained.
func (t *Task) check() error {
	if t == nil || t.built == nil {
		return errors.New("train: the task is nil or empty (create it with NewTask)")
	}
	return t.Model.CheckBackward()
}

// ownModel returns a snapshot with a copy of the model, since a task shares its frozen tensors. s may be nil.
func ownModel(s *checkpoint.Snapshot) *checkpoint.Snapshot {
	if s == nil {
		return nil
	}
	own := *s
	own.Model = slices.Clone(s.Model)
	for i, t := range own.Model {
		own.Model[i].Data = slices.Clone(t.Data)
	}
	return &own
}

func taskOrError(built *step.Task, warnings []string, err error) (*Task, error) {
	if err != nil {
		return nil, err
	}
	t := publicTask(built)
	t.warnings = &warnings
	return t, nil
}

// derive returns a variant of t, which has the same warnings.
func (t *Task) derive(built *step.Task, err error) (*Task, error) {
	return taskOrError(built, t.Warnings(), err)
}

func publicTask(t *step.Task) *Task {
	if t == nil {
		return nil
	}
	return &Task{t.Job, t.Train, t.Validation, t.Test, t.Model, t.Optimizer, t.Plan, t.EvalPlan, t.Trajectory, t, nil}
}

// engine returns the internal task with the current values of t's fields, since a program may have replaced a dataset by a wrapper.
func (t *Task) engine() *step.Task {
	if t == nil {
		return nil
	}
	e := *cmp.Or(t.built, &step.Task{})
	e.Job, e.Train, e.Validation, e.Test, e.Model = t.Job, t.Train, t.Validation, t.Test, t.Model
	e.Optimizer, e.Plan, e.EvalPlan, e.Trajectory = t.Optimizer, t.Plan, t.EvalPlan, t.Trajectory
	return &e
}

// Evaluate returns the loss and the metrics of the model on a dataset: Test, Validation, Train, or any other with samples of the
// same shape. params is [Fitted.Params] or the result of [Task.LoadModel]. It uses all cores; the result doesn't depend on their number.
func (t *Task) Evaluate(ctx context.Context, params []float32, data dataset.Dataset) (*Evaluation, error) {
	if isNil(data) {
		return nil, errors.New("train: the dataset to evaluate on is nil")
	}
	if want := t.Model.NumParams(); len(params) != want {
		return nil, fmt.Errorf("train: got %d parameters, but the model has %d", len(params), want)
	}
	e, err := t.engine().Evaluate(ctx, params, data)
	return e, publicError(err)
}

// Predict is like [Predictor.Predict], with the parameters params: [Fitted.Params] or the result of [Task.LoadModel].
func (t *Task) Predict(ctx context.Context, params, x []float32) ([]float32, error) {
	return t.engine().Predict(ctx, params, x)
}

// LoadModel returns the parameters in a checkpoint as one vector, at the offsets of [nn.Model.Tensors].
func (t *Task) LoadModel(snap *checkpoint.Snapshot) ([]float32, error) {
	if snap == nil {
		return nil, errors.New("train: the checkpoint is nil")
	}
	return t.engine().LoadModel(snap)
}

// LacksWeights reports whether the job has pretrained weights that are not loaded yet. Such a task can't be trained.
func (t *Task) LacksWeights() bool { return t.engine().LacksWeights() }

// LoadWeights returns a task that starts from the pretrained weights in a file, matched to the layers as the job's weights section
// specifies. Layers without weights in the file are randomly initialized. [Task.Notes] reports what was loaded.
func (t *Task) LoadWeights(path string) (*Task, error) {
	return t.derive(t.engine().LoadWeights(path))
}

// Notes summarizes the dataset and the pretrained weights, and warns of likely mistakes. It includes [Task.Warnings].
func (t *Task) Notes() ([]dataset.Note, error) {
	notes, err := t.engine().Notes()
	for _, text := range t.Warnings() {
		notes = append(notes, dataset.Note{Text: text, Warning: true})
	}
	return notes, err
}

// Warnings returns the likely mistakes that [NewTask] has found in a job built in Go: zero values that differ from the
// defaults, as in a frozen layer, and the parts of custom components that checkpoints cannot save.
func (t *Task) Warnings() []string {
	if t.warnings == nil {
		return nil
	}
	return slices.Clone(*t.warnings)
}

// Scalars returns the names of the scalar results of an epoch: "loss", then the job's metrics except confusion_matrix.
func (t *Task) Scalars() []string { return t.engine().Scalars() }

// Monitored returns a result of an epoch by name, such as "loss" or "val_accuracy", or NaN if the epoch doesn't have it.
// It accepts the short names of a job, such as "val_mae".
func (t *Task) Monitored(e Epoch, name string) Number {
	return t.engine().Monitored(e, job.FullMetricName(name))
}

// ClassNames returns the names of the classes, which label the rows and columns of the confusion matrix. For a model with several
// outputs, it returns those of the output that has a confusion matrix.
func (t *Task) ClassNames() []string { return t.engine().ClassNames() }

// StepsPerEpoch returns the number of optimizer steps in an epoch: the job's steps_per_epoch, or else one pass over the training set.
func (t *Task) StepsPerEpoch() uint64 { return t.engine().StepsPerEpoch() }

// TotalSteps returns the number of optimizer steps of the job, if it doesn't stop early.
func (t *Task) TotalSteps() uint64 { return t.engine().TotalSteps() }

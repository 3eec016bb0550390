package step

import (
	"crypto/sha256"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/job"
)

// Task determines the final model: job, data and initial state. It is immutable and safe for concurrent use.
type Task struct {
	task.Task
	Trajectory [32]byte // the run fingerprint; nodes with a different one are rejected

	canonical       []byte               // the job fields that affect the result
	dataFingerprint [32]byte             // of Train and HeldOut
	leftOut         []byte               // as in DataUse
	preprocessing   []byte               // input preprocessing and class names, encoded as in checkpoints; may be nil
	from            *checkpoint.Snapshot // the checkpoint that the run was forked from, or nil
	start           *State               // the initial state, version 0; without vectors if redrawsStart
	startNotes      []dataset.Note       // which pretrained weights were loaded, see LoadWeights
	startDigest     [32]byte             // of start, without the run fingerprint
	startSums       []checkpoint.FileSum // of the tensors in startDigest
	baseIndex       pieces.Index         // of the frozen tensors of a fork; may be nil
	baseDigest      [32]byte             // of baseIndex
	earlierSteps    uint64               // of the nights before this one: see stepKey
	surveyed        survey               // the result of surveyLengths, if planLength needs it
	trainer         trainer              // what trains: layers or a program
	scheme          scheme               // how an update is divided into units of work
	windows         []exact.Window       // parts of the summed vector, each with its own grid; the model's tensors come first
	messages        messageLimits        // of the trainer
	metrics         []summedMetric       // loss, scalar metrics and confusion matrices, with their sums in evaluation
	trainMetrics    []summedMetric       // loss and scalar metrics, with their sums in training
	scalarNames     []string             // names of the loss and the scalar metrics
}

// NewTask builds the model of a job and checks that it fits the data. test may be nil.
func NewTask(j *job.Job, train, test dataset.Dataset) (*Task, error) {
	return newTask(j, train, test, nil, nil)
}

// ForEvaluation is like NewTask, for a task that is only used through [Task.WithWeights]. It has no initial state, no fingerprint and no
// gradient, so neither its time nor its memory grows with the parameters.
func ForEvaluation(j *job.Job, train, test dataset.Dataset) (*Task, error) {
	built, err := task.ForEvaluation(j, train, test)
	if err != nil {
		return nil, err
	}
	t := &Task{Task: *built, trainer: &layerTrainer{stepping: gradientStep{}}, scheme: evaluationScheme(j)}
	t.setMetrics()
	return t, nil
}

// Fork is like NewTask, but the run starts from the weights in a checkpoint of another run, and from its optimizer state if both use the
// same optimizer. The tensor shapes must match. The task shares the memory of frozen tensors with the checkpoint.
func Fork(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot) (*Task, error) {
	return newTask(j, train, test, from, (*task.Task).SetTensors)
}

// WithoutState is like Fork, for a task that is only used through [Task.WithWeights]. It has the same [Task.DataUse], but no initial state
// and no run fingerprint.
func WithoutState(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot) (*Task, error) {
	built, err := task.New(j, train, test)
	if err != nil {
		return nil, err
	}
	return stateless(*built, from)
}

func newTask(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot, fill transfer) (*Task, error) {
	built, err := task.New(j, train, test)
	if err != nil {
		return nil, err
	}
	return taskOf(*built, from, fill)
}

// startingFrom returns a task of the same job and data, with the initial state in a checkpoint.
func (t *Task) startingFrom(from *checkpoint.Snapshot, fill transfer) (*Task, error) {
	built, err := t.Again()
	if err != nil {
		return nil, err
	}
	return taskOf(*built, from, fill)
}

// stateless adds the fingerprint of the data, the trainer and the metrics to a task.
func stateless(built task.Task, from *checkpoint.Snapshot) (*Task, error) {
	t := &Task{Task: built, canonical: built.Job.Canonical(), from: from}
	t.dataFingerprint = t.fingerprintData()
	if err := t.adoptLeftOut(); err != nil {
		return nil, err
	}
	t.setMetrics()
	if err := t.setTrainer(); err != nil {
		return nil, err
	}
	t.preprocessing = t.Preprocessing().Encode()
	return t, nil
}

// taskOf is like stateless, and also adds the initial state.
func taskOf(built task.Task, from *checkpoint.Snapshot, fill transfer) (*Task, error) {
	t, err := stateless(built, from)
	if err != nil {
		return nil, err
	}
	t.planLength()
	if err := t.checkStartFits(); err != nil {
		return nil, err
	}
	if err := t.initStart(fill); err != nil {
		return nil, err
	}
	if t.HasPeriods() {
		if err := t.beginNight(t.start); err != nil {
			return nil, err
		}
	}
	t.identifyFrom(from)
	if t.redrawsStart() {
		t.start = &State{Meta: t.start.Meta}
	}
	return t, nil
}

// identify sets the run fingerprint. It covers the preprocessing through the initial state.
func (t *Task) identify() {
	t.Trajectory = [32]byte{}
	t.startDigest = t.digestStart()
	t.Trajectory = Identity{Numerics: numerics.Of(t.Job.Numerics), Job: t.canonical, Data: t.dataFingerprint, Start: t.startDigest}.Fingerprint()
}

// WithNumerics returns the same task under a different numerics version. It does not read the dataset again.
func (t *Task) WithNumerics(version int) (*Task, error) {
	j := *t.Job
	j.Resume(version)
	return newTask(&j, t.AllData, t.Test, t.from, (*task.Task).SetTensors)
}

// WithStart returns the same task with the initial state of a forked run. start is the ForkStart of that run's task.
func (t *Task) WithStart(start *checkpoint.Snapshot) (*Task, error) {
	return t.startingFrom(start, (*task.Task).SetTensors)
}

// fingerprintData returns a digest of the training and validation data.
func (t *Task) fingerprintData() [32]byte {
	h := sha256.New()
	f := t.Train.Fingerprint()
	h.Write(f[:])
	if t.Validation != nil {
		f = t.Validation.Fingerprint()
		h.Write(f[:])
	}
	return [32]byte(h.Sum(nil))
}

// Scalars returns the names of the scalar results of an epoch: "loss", then the job's metrics except confusion_matrix.
func (t *Task) Scalars() []string { return t.scalarNames }

// PredictsTokens reports whether the model is a language model, whose loss and metrics are means over tokens.
func (t *Task) PredictsTokens() bool {
	p := t.Train.Info().Preprocess
	return p != nil && p.Windows != nil
}

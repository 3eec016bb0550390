package step

import (
	"crypto/sha256"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/optim"
)

// Task holds what the final model is a function of: job, data and initial state. It never changes, and goroutines share it.
type Task struct {
	task.Task
	Trajectory [32]byte // the run fingerprint: nodes with another one are rejected

	canonical       []byte               // the fields of the job that change the result
	dataFingerprint [32]byte             // of Train and Validation
	preprocessing   []byte               // how raw input becomes samples, and the class names, as checkpoints hold them; may be nil
	from            *checkpoint.Snapshot // that the run was forked from; nil if it was not
	start           *State               // at version 0
	startNotes      []dataset.Note       // which pretrained weights it has, see LoadWeights
	startDigest     [32]byte             // of start, without the run fingerprint
	scheme          scheme               // of updates
	windows         []exact.Window       // of the vector that they sum, first the model's tensors; each has a grid of its own
	metrics         []summedMetric       // loss, scalar metrics, confusion matrices
	scales          map[string]scale     // by which metrics get the unit of a column, by their names
	scalarNames     []string             // of the first of them: those that are single numbers
}

// NewTask builds the model of a job and checks that it fits the data. test may be nil.
func NewTask(j *job.Job, train, test dataset.Dataset) (*Task, error) {
	return newTask(j, train, test, nil)
}

// Fork is NewTask for a run that starts from the weights of a checkpoint of another run, and
// from its optimizer slots if both use the same optimizer. The shapes must be the same.
func Fork(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot) (*Task, error) {
	return newTask(j, train, test, from)
}

func newTask(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot) (*Task, error) {
	built, err := task.New(j, train, test)
	if err != nil {
		return nil, err
	}
	return taskOf(*built, from)
}

// taskOf adds the scheme, the metrics and the initial state to a task.
func taskOf(built task.Task, from *checkpoint.Snapshot) (*Task, error) {
	t := &Task{Task: built, canonical: built.Job.Canonical(), from: from, scales: scalesOf(built.Job, built.Train.Info())}
	t.metrics, t.scalarNames = summedMetrics(t.Trained)
	if err := t.setScheme(t.Job.Optimizer.(optim.Spec)); err != nil {
		return nil, err
	}
	t.dataFingerprint = t.fingerprintData()
	t.preprocessing = dataset.PreprocessingOf(t.Train.Info()).Encode()
	if err := t.initStart(from); err != nil {
		return nil, err
	}
	t.identify()
	return t, nil
}

// identify sets the run fingerprint, once all that it depends on is known.
func (t *Task) identify() {
	t.Trajectory = [32]byte{}
	t.startDigest = checkpoint.Digest(Snapshot(t, t.start))
	t.Trajectory = t.runFingerprint()
}

// WithNumerics returns the same task under another numerics version. The data stay as they were read.
func (t *Task) WithNumerics(version int) (*Task, error) {
	j := *t.Job
	j.Resume(version)
	return newTask(&j, t.AllData, t.Test, t.from)
}

// WithStart returns the task of the run that was forked from the same state as another task's. start is that task's ForkStart.
func (t *Task) WithStart(start *checkpoint.Snapshot) (*Task, error) {
	return newTask(t.Job, t.AllData, t.Test, start)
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

// runFingerprint returns Task.Trajectory. The preprocessing is part of the starting state.
func (t *Task) runFingerprint() [32]byte {
	return Identity{Numerics: numerics.Of(t.Job.Numerics), Job: t.canonical, Data: t.dataFingerprint, Start: t.startDigest}.Fingerprint()
}

// Scalars lists the names of the numbers that each epoch has: "loss", then the job's metrics
// except confusion_matrix.
func (t *Task) Scalars() []string { return t.scalarNames }

// Notes reports how the data and the pretrained weights were understood, and warns of likely mistakes.
func (t *Task) Notes() ([]dataset.Note, error) { return t.Describe(t.startNotes, t.from != nil) }

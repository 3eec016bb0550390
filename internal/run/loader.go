package run

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// A Loader opens models, and builds the tasks of jobs. The function fields are optional.
type Loader struct {
	Env    dataset.Env
	Opened func()            // called after opening a dataset, which ends the calls of Env.Progress
	Notify func(text string) // receives remarks for the user, such as the checkpoint that a fork starts from

	// Train holds the samples of a job without a data section. The program that provides them also closes them.
	Train dataset.Dataset

	// Fits returns an error if a job can't be trained on this machine. It is called before the data is read.
	Fits func(*job.Job) error
	// Find replaces locate.FindRun, for a caller that also knows buckets.
	Find func(path string) (*locate.Checkpoints, error)
	// ReadJob replaces job.Load.
	ReadJob func(path string) (*job.Job, error)
	// Remote opens the store to which checkpoints are uploaded, like mirror.Store.
	Remote func(context.Context) (store *checkpoint.Store, failed func() error, err error)

	// BaseIndex has the hashes of frozen tensors that are in memory. Opening a checkpoint that shares them does not hash them again.
	BaseIndex pieces.Index

	// Skipped receives the error of each corrupt checkpoint that Notify has reported.
	Skipped func(error)

	stateless bool    // tasks are built by step.WithoutState
	copied    string  // the directory from which all data is read: see Run.copiedData
	inputs    *Inputs // see Loader.With
}

func (l Loader) notify(format string, args ...any) {
	if l.Notify != nil {
		l.Notify(fmt.Sprintf(format, args...))
	}
}

func (l Loader) find(path string) (*locate.Checkpoints, error) {
	if l.Find == nil {
		return locate.FindRun(path)
	}
	return l.Find(path)
}

// LoadJob reads a job file.
func (l Loader) LoadJob(path string) (*job.Job, error) {
	if l.ReadJob == nil {
		return job.Load(path)
	}
	return l.ReadJob(path)
}

// OpenData opens the dataset of a job, downloading it if necessary. The error is a DataError.
func (l Loader) OpenData(ctx context.Context, j *job.Job) (train, test dataset.Dataset, err error) {
	if l.Opened != nil {
		defer l.Opened()
	}
	if err := l.checkFits(ctx, *j); err != nil {
		return nil, nil, DataError{Err: err}
	}
	if j.Data == nil && l.Train != nil {
		train, test, err = task.WithLabels(j, l.Train, nil)
	} else if l.copied != "" {
		train, test, err = dataset.OpenPeers(ctx, j.Data.(dataset.Spec), l.copiedEnv(j))
		if err == nil {
			train, test, err = task.WithLabels(j, train, test)
		}
	} else {
		train, test, err = task.OpenData(ctx, j, l.Env)
	}
	if err != nil {
		return nil, nil, DataError{Err: err}
	}
	return train, test, nil
}

// checkFits calls Fits with a job that has its layers.
func (l Loader) checkFits(ctx context.Context, j job.Job) error {
	if l.Fits == nil {
		return nil
	}
	if j.NeedsExpansion() {
		files, err := locate.Model(ctx, j.Pretrained.From, l.Env)
		if err == nil {
			_, err = family.ExpandFrom(ctx, &j, files)
		}
		if err != nil {
			return j.Blame("pretrained", err)
		}
	}
	return l.Fits(&j)
}

// Task opens the dataset of a job and builds its model. The initial state is the checkpoint from; if that is nil, it is the job's
// pretrained weights, or else random. The caller closes the task's datasets.
func (l Loader) Task(ctx context.Context, j *job.Job, from *checkpoint.Snapshot) (*step.Task, error) {
	sameModel := from != nil && j.Pretrained != nil && !new(locate.ExpandedAs(ctx, j.Maths, from.Job, l.Env)).NeedsExpansion()
	t, err := l.TaskWithoutWeights(ctx, j, from)
	switch {
	case err != nil:
		return nil, err
	case t.LacksWeights():
		if j.Pretrained != nil {
			for _, doubt := range locate.Doubts(ctx, j.Pretrained.From, l.Env) {
				l.notify("warning: %s", doubt)
			}
		}
		loaded, err := LoadWeights(t)
		if err != nil {
			closeData(t)
		}
		return loaded, err
	case sameModel: // the state descends from the model that the job names
		l.verifyBase(ctx, j.Pretrained.From, from)
	case j.Pretrained != nil && j.Pretrained.From != "":
		l.notify("the run already has its initial state; pretrained.from, %s, is not read", j.Pretrained.From)
	case j.Weights != nil && j.Weights.From != "":
		l.notify("the run already has its initial state; weights.from, %s, is not read", j.Weights.From)
	}
	return t, nil
}

// verifyBase warns if the model that a job names is present, but is not known to be the one that a state descends from.
func (l Loader) verifyBase(ctx context.Context, model string, state *checkpoint.Snapshot) {
	switch match, _ := locate.MatchBase(ctx, model, state.Job, l.Env); match {
	case locate.Replaced:
		l.notify("warning: the base %s has changed since the run started; the run keeps the earlier one", model)
	case locate.Unverified:
		l.notify("the run is from an earlier release, and can't verify that %s is still its base; it keeps the one that it started from", model)
	}
}

// TaskWithoutWeights is like Task, but takes only the preprocessing from pretrained weights. If the model doesn't fit the data, the
// error is a *ConfigError.
func (l Loader) TaskWithoutWeights(ctx context.Context, j *job.Job, from *checkpoint.Snapshot) (t *step.Task, err error) {
	if from != nil {
		j.Maths = locate.ExpandedAs(ctx, j.Maths, from.Job, l.Env) // a run does not read its published model again
	}
	s, err := sourceOf(j, from)
	switch {
	case err != nil:
	case s == nil || j.Weights != nil && j.Weights.Refit:
		var own *dataset.Preprocessing
		if t, own, err = l.build(ctx, j, from); err != nil && own != nil && s != nil && from != nil && !s.keepsInputs(own) {
			err = fmt.Errorf("%w\nWith refit, the inputs no longer match the checkpoint. Instead of --fork, use weights: {from: RUN, refit: true, skip_mismatch: true}, "+
				"which randomly initializes layers with mismatched shapes and starts with a new optimizer state", err)
		}
	default:
		t, err = l.inherit(ctx, j, from, s)
	}
	if err == nil && s != nil {
		l.warnOfLostMeaning(t, s)
	}
	return t, err
}

// build opens the dataset of a job and builds its task. It returns the preprocessing of the data even if the model doesn't fit.
func (l Loader) build(ctx context.Context, j *job.Job, from *checkpoint.Snapshot) (*step.Task, *dataset.Preprocessing, error) {
	train, test, err := l.OpenData(ctx, j)
	if err != nil {
		return nil, nil, err
	}
	own := preprocessingOf(train)
	newTask := step.Fork
	if l.stateless {
		newTask = step.WithoutState
	}
	t, err := newTask(j, train, test, from)
	if err != nil {
		_ = dataset.Close(train, test) // err is what the user has to fix
		return nil, own, &ConfigError{Err: err}
	}
	return t, own, nil
}

// CheckpointDir returns the directory in which a node with the given run directory keeps the checkpoints of a job, and the URL of the
// bucket to upload them to, if the job names one.
func CheckpointDir(j *job.Job, run string) (dir, url string) {
	dir = j.Checkpoint.Dir
	if urls.IsBucket(dir) {
		dir, url = rundir.CheckpointsName, dir
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(run, dir)
	}
	return dir, url
}

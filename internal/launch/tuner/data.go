package tuner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"sync"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// searchData keeps the dataset of the trials open. It is usually the same for all.
type searchData struct {
	loader run.Loader
	inputs *run.Inputs // nil unless the machine is a Guest
	first  *job.Job    // of the first trial, as in the search file; set by fit

	mu          sync.Mutex
	job         *job.Job // that they were opened for
	train, test dataset.Dataset

	bytes int64 // the memory of the first trial's data, which each node opens again; set before the workers start
}

// fit restricts the search to values whose model can be built for the samples. It returns what the search depends on besides its
// file, and a MismatchError if the search started with different data or initial weights.
func (d *searchData) fit(ctx context.Context, s *tune.Search, dir Dir) (Origin, error) {
	stored, err := dir.Origin()
	if err != nil {
		return stored, err
	}
	stored.applyTo(s)
	if stored.Parts != nil {
		d.loader.Env.Parts = stored.Parts
	}
	j, err := s.Job(s.Suggest(0, nil))
	if err != nil {
		return stored, &train.ConfigError{Err: err}
	}
	s.Pin(j.Numerics)
	d.first = new(*j)
	if err := d.of(ctx, j); err != nil {
		return stored, err
	}
	now := Origin{Numerics: j.Numerics, Data: fmt.Sprintf("%x", d.train.Fingerprint())}
	if stored.exists() && (stored.Numerics != now.Numerics || stored.Data != now.Data) {
		return stored, dir.changed("the data")
	}
	if err := fitShape(s, j, d.train.Info()); err != nil {
		return stored, &train.ConfigError{Err: err}
	}
	if !stored.exists() {
		if err := d.checkValidation(ctx, s, j); err != nil {
			return stored, err
		}
		if err := d.bindPeriods(ctx, &now, j); err != nil {
			return stored, err
		}
	}
	// The client has verified the inputs of a Guest, and a search of an earlier release has no run to compare with.
	if stored.exists() && (d.inputs != nil || stored.Run == "") {
		return stored, nil
	}
	if j, err = s.Job(s.Suggest(0, nil)); err != nil { // the shape may have excluded the earlier suggestion
		return stored, &train.ConfigError{Err: err}
	}
	weights := initialWeightsOf(j)
	switch err := d.identifyRun(ctx, &now, j); {
	case err != nil:
		return stored, err
	case !stored.exists():
		return now, files.WriteJSON(rundir.Search(dir).Origin(), now)
	case !stored.sameStart(now):
		return stored, dir.changed(weights)
	}
	return stored, nil
}

// fitShape tells a search what the samples of one of its jobs are like.
func fitShape(s *tune.Search, j *job.Job, info dataset.Info) error {
	spec, err := j.NetworkFor(info)
	if err != nil {
		return err
	}
	shape := tune.Shape{Input: info.Input, Target: info.Target, Classes: info.Classes, Sequence: info.Sequence}
	shape.Inputs = spec.Inputs
	shape.Network = func(trial *job.Job) (nn.Spec, error) { return trial.NetworkFor(info) }
	for _, o := range spec.Outputs {
		shape.Labels = append(shape.Labels, o.Target)
	}
	return s.Fit(shape)
}

// of opens the data of a job, unless they are open. The caller holds mu, or no worker has started.
func (d *searchData) of(ctx context.Context, j *job.Job) error {
	if d.inputs != nil {
		if err := cmp.Or(d.checkInputs(j), d.inputs.Adopt(j)); err != nil {
			return err
		}
	}
	same := func(was *job.Job) bool { // the losses decide what the columns of a table are
		return reflect.DeepEqual(was.Data, j.Data) && was.Loss == j.Loss && was.Numerics == j.Numerics &&
			maps.Equal(task.DataEnv(was, dataset.Env{}).Targets, task.DataEnv(j, dataset.Env{}).Targets)
	}
	if d.job != nil && same(d.job) && !j.NeedsExpansion() { // opening the data expands the job
		return nil
	}
	if err := d.close(); err != nil {
		return err
	}
	var err error
	if d.train, d.test, err = d.loader.With(d.inputs).OpenData(ctx, j); err != nil {
		return err
	}
	d.job = j
	return nil
}

// buildError reports that no model can be built for the job of a trial, which is a result of that trial.
type buildError struct{ error }

// build builds the model of a trial.
func (d *searchData) build(ctx context.Context, j *job.Job) (*step.Task, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.of(ctx, j); err != nil {
		return nil, err
	}
	t, err := step.NewTask(j, d.train, d.test)
	if err != nil {
		return nil, buildError{err}
	}
	return t, nil
}

// inspectFirst measures the data, passes the notes on the first trial to show unless that is nil, and returns the need of that trial. The
// need is 1 if the trial can't be built.
//
// A Guest without the memory for the trial gets an error. It would otherwise fail one trial after another that larger machines can train.
func (d *searchData) inspectFirst(ctx context.Context, show func([]dataset.Note)) (int64, error) {
	guest := d.inputs != nil
	t, err := d.build(ctx, new(*d.first))
	if failed, ok := errors.AsType[buildError](err); ok && !(guest && errors.As(failed.error, new(*memlimit.Error))) {
		return 1, nil // the error becomes the trial's result
	} else if err != nil {
		return 0, err
	}
	if show != nil {
		notes, err := t.Notes()
		if err != nil {
			return 0, run.DataError{Err: err}
		}
		show(notes)
	}
	d.bytes = agent.DataBytes(t)
	if guest {
		err = t.CheckNodes(1, 1, 1, d.bytes)
	}
	return d.need(t), err
}

// need returns the least memory of a node that trains a task, in bytes. A second node may join it.
func (d *searchData) need(t *step.Task) int64 { return d.bytes + t.LeastResident(2) }

// close closes the datasets. The caller holds mu, or the workers have ended.
func (d *searchData) close() error {
	if d.job == nil || d.loader.Train != nil { // a program closes its own samples
		return nil
	}
	d.job = nil
	return dataset.Close(d.train, d.test)
}

package main

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"sync"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// searchData holds the data of the trials open. They are mostly the same for all.
type searchData struct {
	open *Main

	mu          sync.Mutex
	job         *job.Job // that they were opened for
	train, test dataset.Dataset
}

// fit makes the search suggest only values whose model can be built for the samples. It returns what the search depends on beside
// its file, and an error if a search that has begun had other data.
func (d *searchData) fit(ctx context.Context, s *tune.Search, dir tuner.Dir) (tuner.Origin, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	begun, err := dir.Origin()
	if err != nil {
		return begun, err
	}
	s.Pin(begun.Numerics)
	j, err := s.Job(s.Suggest(0, nil))
	if err != nil {
		return begun, exit(codeUsage, err)
	}
	s.Pin(j.Numerics)
	if err := d.of(ctx, j); err != nil {
		return begun, err
	}
	now := tuner.Origin{Numerics: j.Numerics, Data: fmt.Sprintf("%x", d.train.Fingerprint())}
	switch {
	case begun == tuner.Origin{}:
		err = dir.SaveOrigin(now)
	case begun != now:
		err = exit(codeForeign, fmt.Errorf("tune: the data have changed since the search in %s began; choose another directory with --dir, or undo the change", dir))
	}
	if err != nil {
		return now, err
	}
	info := d.train.Info()
	shape := tune.Shape{Input: info.Input, Target: info.Target, Classes: info.Classes, Sequence: info.Sequence}
	spec, err := j.NetworkFor(info)
	if err != nil {
		return now, exit(codeUsage, err)
	}
	shape.Inputs = spec.Inputs
	for _, o := range spec.Outputs {
		shape.Labels = append(shape.Labels, o.Target)
	}
	return now, exit(codeUsage, s.Fit(shape))
}

// of opens the data of a job, unless they are open. The caller holds mu.
func (d *searchData) of(ctx context.Context, j *job.Job) error {
	same := func(was *job.Job) bool { // the losses decide what the columns of a table are
		return reflect.DeepEqual(was.Data, j.Data) && was.Loss == j.Loss && was.Numerics == j.Numerics &&
			maps.Equal(task.DataEnv(was, dataset.Env{}).Targets, task.DataEnv(j, dataset.Env{}).Targets)
	}
	if d.job != nil && same(d.job) {
		return nil
	}
	if err := d.closeLocked(); err != nil {
		return err
	}
	meter := newMeter(d.open.Stderr)
	defer meter.end()
	env := d.open.dataEnv()
	env.Progress = meter.show
	var err error
	if d.train, d.test, err = train.OpenData(ctx, j, env); err != nil {
		return dataError(ctx, err)
	}
	d.job = j
	return nil
}

// build builds the model of a trial.
func (d *searchData) build(ctx context.Context, j *job.Job) (*train.Task, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.of(ctx, j); err != nil {
		return nil, err
	}
	t, err := train.NewTask(j, d.train, d.test)
	if err != nil {
		return nil, &tuner.BuildError{Err: err}
	}
	return t, nil
}

func (d *searchData) close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closeLocked()
}

func (d *searchData) closeLocked() error {
	if d.job == nil {
		return nil
	}
	d.job = nil
	return dataset.Close(d.train, d.test)
}

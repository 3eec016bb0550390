package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// evalData is what a checkpoint is evaluated on.
type evalData struct {
	task *train.Task
	data dataset.Dataset
	spec dataset.Spec // of the data; nil if they are of another program
	env  dataset.Env  // by which they were opened
}

// ownData opens a part of the data of the checkpoint's job.
func (m *Main) ownData(ctx context.Context, snap *checkpoint.Snapshot, at string, f evalFlags) (*evalData, error) {
	j, err := jobOf(snap, at, f.jobFile)
	if err != nil {
		return nil, err
	}
	t, err := m.openTask(ctx, j)
	if err != nil {
		return nil, err
	}
	if err := checkPreprocessing(t, snap, at); err != nil {
		return nil, err
	}
	data, err := partOf(t, f.part)
	spec, _ := j.Data.(dataset.Spec)
	return &evalData{t, data, spec, task.DataEnv(j, m.dataEnv())}, err
}

// otherData opens the data that --on names, as samples for the model of a checkpoint.
func (m *Main) otherData(ctx context.Context, snap *checkpoint.Snapshot, at string, f evalFlags) (*evalData, error) {
	maths, err := job.Restore(snap.Job)
	if err != nil {
		return nil, exit(codeData, err)
	}
	j := job.Default()
	j.Maths = *maths
	// What follows is for training, and may need more samples than there are.
	j.Validation, j.EarlyStopping, j.ReduceOnPlateau, j.Augment, j.Sync = nil, nil, nil, nil, nil
	like, err := samplesOf(snap, at, j)
	if err != nil {
		return nil, err
	}
	spec, err := otherSpec(f.on, f.part, j, like)
	if err != nil {
		return nil, err
	}
	spec.Directory = directoryInJob(cmp.Or(f.jobFile, jobFileOf(at)))
	d := &evalData{spec: spec}
	if err := m.withDataEnv(ctx, func(ctx context.Context, env dataset.Env) (err error) {
		d.env = task.DataEnv(j, env)
		d.data, _, err = dataset.Open(ctx, spec, d.env)
		return err
	}); err != nil {
		return nil, err
	}
	m.printWarnings(d.data)
	if d.task, err = train.NewTask(j, d.data, nil); err != nil {
		return nil, exit(codeForeign, err)
	}
	d.data = d.task.Train // with labels as the loss needs them
	return d, nil
}

// otherSpec returns the spec of the data that --on names: a path, or a spec as in a job file.
func otherSpec(on, part string, j *job.Job, like dataset.Info) (*dataset.Other, error) {
	if _, err := os.Stat(on); err == nil && !isJobFile(on) {
		own, _ := j.Data.(dataset.Spec)
		spec, err := dataset.OtherAt(on, part, own, like)
		return spec, exit(codeForeign, err)
	}
	spec, _, err := dataSpec(on)
	var wrong *job.Error
	switch {
	case err == nil:
		return &dataset.Other{Spec: spec, Part: part, Like: like}, nil
	case !isJobFile(on) && !strings.Contains(on, ":") && errors.As(err, &wrong) && wrong.Field == "data": // a path, not a spec with a mistake
		return nil, usage("--on: there is no file %s, and it is no data set", on)
	}
	return nil, usage("--on: %w", err)
}

// samplesOf describes the samples that the model of a checkpoint takes.
func samplesOf(snap *checkpoint.Snapshot, at string, j *job.Job) (dataset.Info, error) {
	info := dataset.Info{Target: 1}
	steps, err := dataset.DecodePreprocessing(snap.Data)
	if err != nil {
		return info, exit(codeData, err)
	}
	if steps == nil {
		return info, exit(codeForeign, errors.New(at+" does not say how its samples were made: --on can't read others alike"))
	}
	info.Input, info.ClassNames, info.Preprocess, info.Inputs = steps.Input, steps.ClassNames, steps.Preprocess, steps.Inputs
	if len(steps.Labels) > 0 {
		return info.ForOutputs(steps.Labels), nil
	}
	p, err := train.NewPredictor(snap, info.Input)
	if err != nil {
		return info, exit(codeForeign, err)
	}
	if t := p.Target(); t.Sequence {
		info.Target, info.Classes, info.Sequence = t.Len, t.Classes, true
		return info, nil
	}
	width := p.Model.OutputLen()
	if info.Classes = len(p.Choices(make([]float32, width), width+1)); info.Classes == 0 {
		info.Target, info.ClassNames = width, nil
	}
	return info, nil
}

// printWarnings prints what was noted while data were read, and what was skipped.
func (m *Main) printWarnings(d dataset.Dataset) {
	notes := dataset.Notes(d)
	if s := dataset.SkippedText(d); s != "" {
		notes = append(notes, dataset.Note{Warning: true, Text: s})
	}
	for _, n := range notes {
		fmt.Fprintf(m.Stderr, "dlnode: %s\n", noteLine(n))
	}
}

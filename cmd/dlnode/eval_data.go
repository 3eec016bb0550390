package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/evaluation"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// evalData is what a checkpoint is evaluated on.
type evalData struct {
	task *step.Task
	data dataset.Dataset
	spec dataset.Spec // nil if a Go program supplied the data
	env  dataset.Env  // in which the data were opened
}

// jobData opens one split of the data of the checkpoint's job.
func (m *Main) jobData(ctx context.Context, snap *checkpoint.Snapshot, at string, f evalFlags) (*evalData, error) {
	j, err := jobOf(snap, at, f.jobFile)
	if err != nil {
		return nil, err
	}
	t, err := m.checkpointTask(ctx, j, snap, at)
	if err != nil {
		return nil, err
	}
	data, err := splitOf(t, f.part)
	spec, _ := j.Data.(dataset.Spec)
	return &evalData{t, data, spec, task.DataEnv(j, m.dataEnv())}, err
}

// externalData opens the data that --on names, preprocessed for the model of a checkpoint.
func (m *Main) externalData(ctx context.Context, snap *checkpoint.Snapshot, at string, f evalFlags) (*evalData, error) {
	external, err := evaluation.New(snap, at, f.part, f.jobFile)
	if err == nil {
		err = selectData(external, f.on)
	}
	if errors.Is(err, inference.ErrIncompatible) {
		return nil, exit(codeForeign, err)
	} else if err != nil {
		return nil, exit(codeData, err)
	}
	var data dataset.Dataset
	var notes []dataset.Note
	if err := m.withDataEnv(ctx, func(ctx context.Context, env dataset.Env) (err error) {
		data, notes, err = external.Open(ctx, env)
		return err
	}); err != nil {
		return nil, err
	}
	for _, n := range notes {
		m.notef("%s", noteLine(n))
	}
	t, err := step.NewTask(external.Job, data, nil)
	if err != nil {
		return nil, exit(codeForeign, err)
	}
	// t.Train has the labels in the form that the loss requires.
	return &evalData{t, t.Train, external.Spec, task.DataEnv(external.Job, m.dataEnv())}, nil
}

// selectData selects the data that --on names: a path, or a dataset as written in a job file.
func selectData(external *evaluation.External, on string) (err error) {
	if _, err := os.Stat(on); err == nil && !isJobFile(on) {
		return external.SetPath(on)
	}
	if files, err := tabular.FindFiles(on); err == nil && !slices.Equal(files.All(), []string{on}) { // a pattern, or a path inside a zip file
		return external.SetPath(on)
	}
	external.Spec.Spec, _, err = dataSpec(on)
	var invalid *job.Error
	switch {
	case err == nil:
		return nil
	case !isJobFile(on) && !strings.Contains(on, ":") && errors.As(err, &invalid) && invalid.Field == "data": // a path, not an invalid spec
		return usage("--on: %s is neither a file nor the name of a dataset", on)
	}
	return usage("--on: %w", err)
}

// checkPreprocessing checks that the data of a task are preprocessed as in training. With a different
// vocabulary, for example, the token ids would refer to different words.
func checkPreprocessing(t *step.Task, snap *checkpoint.Snapshot, at string) error {
	there, err := dataset.DecodePreprocessing(snap.Data)
	if err != nil {
		return exit(codeData, fmt.Errorf("%s: data.json: %w", at, err))
	}
	if there == nil {
		return nil // the checkpoint stores no preprocessing
	}
	here := dataset.PreprocessingOf(t.Train.Info())
	if diff := here.Differences("here", "there", there); len(diff) > 0 {
		return exit(codeForeign, fmt.Errorf("the preprocessing of the data (here) does not match %s (there):\n  %s\nIf the files have changed since training, use --on DATA to evaluate on their current contents", at, strings.Join(diff, "\n  ")))
	}
	return nil
}

// jobOf returns the job of a checkpoint. The paths of local data files come from jobFile, or by default from the job file that
// started the run.
func jobOf(snap *checkpoint.Snapshot, at, jobFile string) (*job.Job, error) {
	if jobFile != "" {
		return jobFrom(jobFile, snap, at)
	}
	maths, err := job.Restore(snap.Job)
	if err != nil {
		return nil, exit(codeData, fmt.Errorf("%s: %w", at, err))
	}
	if maths.Data == nil {
		return nil, usage("%s was trained by a Go program on in-memory data, which it does not store: specify other data with --on, or call Task.Evaluate in Go", at)
	}
	file, downloadable := locate.JobFile(at), maths.Data.Validate() == nil
	if file == "" && !downloadable {
		return nil, usage("%s does not store the paths of its data files: specify the job file with --job", at)
	}
	if file != "" {
		j, err := jobFrom(file, snap, at)
		if err == nil {
			return j, nil
		}
		if !downloadable {
			return nil, fmt.Errorf("the job file that started the run can't be used; specify another one with --job: %w", err)
		}
	}
	j := job.Default() // a built-in dataset, which is downloaded unless it is cached
	j.Maths = *maths
	return j, nil
}

// jobFrom loads a job file. It must match the job of the checkpoint in all fields that affect the result, except for when the
// run ends: the file may already have been edited to extend the run.
func jobFrom(file string, snap *checkpoint.Snapshot, at string) (*job.Job, error) {
	j, err := loadJob(file)
	if err != nil {
		return nil, err
	}
	j.Resume(job.NumericsOf(snap.Job))
	j.Maths = j.ExpandedAs(snap.Job).EndingAs(snap.Job)
	if diff := job.Diff(j.Canonical(), snap.Job); len(diff) > 0 {
		return nil, exit(codeForeign, fmt.Errorf("%s (here) does not match the job of %s (there):\n  %s", file, at, strings.Join(diff, "\n  ")))
	}
	return j, nil
}

// splitOf returns the split of a task's data that --split names.
func splitOf(t *step.Task, part string) (dataset.Dataset, error) {
	parts := map[string]dataset.Dataset{"train": t.Train, "validation": t.Validation, "test": t.Test}
	if d := parts[part]; d != nil {
		return d, nil
	}
	var have []string
	for _, name := range []string{"train", "validation", "test"} {
		if parts[name] != nil {
			have = append(have, name)
		}
	}
	return nil, usage("the job has no %s data (use --split %s)", part, strings.Join(have, " or --split "))
}

package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/job"
)

// jobData opens one split of the data of the run's job, without the records that the model was trained on unless it is the training set.
func (cmd *evalCommand) jobData(ctx context.Context, run *predict.Run) (*predict.Labeled, error) {
	var own *startup.OwnData
	err := cmd.withDataOf(ctx, run, cmd.jobFile, cmd.dataEnv(), func(l startup.Loader, places []predict.Place) (err error) {
		own, err = l.OpenOwn(ctx, run, places)
		return err
	})
	if err != nil {
		return nil, err
	}
	t := own.Task
	if err := cmd.chooseSplit(t); err != nil {
		return nil, err
	}
	data := &predict.Labeled{Task: t, Data: predict.SplitOf(t, cmd.part), Dir: own.Dir, Notes: own.Notes}
	data.Spec, _ = t.Job.Data.(dataset.Spec)
	data.From = predict.Other{Spec: data.Spec, Split: cmd.part, Validation: t.Job.Validation}
	switch cmd.part {
	case "train":
		return data, nil
	case "validation":
		data.LeftOut = t.LeftOut()
	}
	return data, exit(codeData, data.LeaveOutTrained(ctx, own.Ledger))
}

// chooseSplit replaces the default of --split if a task has no test set.
func (cmd *evalCommand) chooseSplit(t *step.Task) error {
	have := slices.DeleteFunc(slices.Clone(predict.Splits), func(name string) bool { return predict.SplitOf(t, name) == nil })
	if slices.Contains(have, cmd.part) {
		return nil
	}
	if t.Validation == nil && t.LeftOut() > 0 {
		cmd.notef("the run that this one started from was trained on all %d validation samples", t.LeftOut())
	}
	if cmd.given("split") {
		return usage("the job has no %s data (use --split %s)", cmd.part, strings.Join(have, " or --split "))
	}
	if cmd.part = have[len(have)-1]; cmd.part == "train" {
		cmd.notef("warning: the job has no test or validation data; the results on its training data are too optimistic (use --on with other data)")
	} else {
		cmd.notef("the job has no test data; evaluating on the validation data")
	}
	return nil
}

// otherData opens the data that --on names.
func (cmd *evalCommand) otherData(ctx context.Context, run *predict.Run) (*predict.Labeled, error) {
	arg, err := specOn(cmd.on)
	if err != nil {
		return nil, err
	}
	other := predict.Other{Path: cmd.on, Spec: arg.spec, Split: cmd.part, Required: cmd.given("split"), JobFile: cmd.jobFile}
	if arg.job != nil {
		other.Validation = arg.job.Validation
	}
	data, err := run.OpenOther(ctx, other, cmd.dataEnv())
	if errors.Is(err, dataset.ErrNoSplit) {
		return nil, usage("--split: %s has no %s split (remove --split, or name a job file that splits the data with --on)", cmd.on, cmd.part)
	}
	if err != nil {
		return nil, dataError(ctx, err)
	}
	data.From = other
	known, err := run.Ledger()
	if err != nil {
		cmd.notef("warning: %v", err)
	}
	if known == nil && run.Checkpoints != nil {
		cmd.notef(withoutLedger, run.Checkpoints.Path)
	}
	if known != nil && cmd.against != "" && cmd.part != "train" { // they would favor this model
		return data, exit(codeData, data.RemoveTrained(ctx, known))
	}
	return data, exit(codeData, data.CountTrained(ctx, known))
}

// specOn returns the dataset that --on names, which is empty if it is a path.
func specOn(on string) (specArg, error) {
	if _, err := os.Stat(on); err == nil && !isJobFile(on) {
		return specArg{}, nil
	}
	if files, err := source.FindFiles(on); err == nil && !slices.Equal(files.All(), []string{on}) { // a pattern, or a path inside a zip file
		return specArg{}, nil
	}
	arg, err := parseSpec(on)
	if err == nil {
		return arg, nil
	}
	if e, ok := errors.AsType[*job.Error](err); ok && e.Field == "data" && !isJobFile(on) && !strings.Contains(on, ":") { // a path, not an invalid spec
		return specArg{}, usage("--on: %s is neither a file nor the name of a dataset", on)
	}
	return specArg{}, usage("--on: %w", err)
}

package tuner

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/tune"
)

// HasModel reports whether the directory has the final checkpoint of a trial. A machine that has left the trial to another machine has at
// most an earlier one.
func (d Dir) HasModel(r tune.Result) bool {
	h, err := d.newest(r.Trial, r.Model)
	return err == nil && h.Final
}

// verifyModel verifies the final checkpoint of a trial, if the directory has it.
func (d Dir) verifyModel(r tune.Result) error {
	h, err := d.newest(r.Trial, r.Model)
	if err != nil || !h.Final {
		return err
	}
	store, err := checkpoint.Open(checkpoint.OS(), d.Trial(r.Trial).Checkpoints())
	if err != nil {
		return err
	}
	return store.Verify(store.Path(h.Run, h.Version))
}

// Warnings returns the warnings with which the run of a finished trial has ended. They are in its journal, which only the best trials keep.
func (d Dir) Warnings(trial int) (all []string, err error) {
	err = journal.NewMerger(string(d.Trial(trial))).ReadAll(func(_ *journal.Source, r *journal.Record) {
		if r.Assessment != nil {
			all = slices.Clone(r.Assessment.Warnings)
		}
	})
	return all, files.IgnoreMissing(err)
}

// OpenTrial describes a trial for which [Dir.HasModel] is true as the result of a run, which can be scored.
func (d Dir) OpenTrial(ctx context.Context, l run.Loader, r tune.Result) (result runner.Result, err error) {
	dir := d.Trial(r.Trial)
	if err := files.CheckStored(dir.TrialJob()); err != nil { // the calls below take it for a file of the user
		return result, err
	}
	if err := dir.RememberJob(dir.TrialJob()); err != nil { // so that its data is found from any directory
		return result, err
	}
	if result.Job, err = l.LoadJob(dir.TrialJob()); err != nil {
		return result, err
	}
	search, err := d.Origin()
	if err != nil {
		return result, err
	}
	if search.Parts != nil {
		l.Env.Parts = search.Parts
	}
	origin, err := l.FindOrigin(ctx, result.Job, dir.Checkpoints(), "")
	if err != nil {
		return result, err
	}
	t, err := l.TaskWithoutWeights(ctx, new(*result.Job), origin.From)
	if err != nil {
		return result, err
	}
	result.Finished, result.ModelSHA256, result.SavedEpoch, result.RestoredBase = true, r.Model, r.Saved, r.RestoredBase
	result.Dir, result.Data, result.Saved = string(dir), new(t.Train.Info()), run.SavedBy(t, dir, dir.Checkpoints())
	return result, dataset.Close(t.Train, t.Test)
}

// NameAfterTrial makes the job files of a named search carry the number of a trial in their name. With the name of the
// search, such a job would use the run directory of the job that the search was made from.
func NameAfterTrial(s *tune.Search, trial int) {
	if name := s.Name(); name != "" {
		bridge.Of(s).JobName = fmt.Sprintf("%.48s-trial-%d", name, trial)
	}
}

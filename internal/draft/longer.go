package draft

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// MoveShorterRun moves the run on a table out of Dir, if the command asks only for more epochs, and the run cannot be
// extended because its schedule depends on them. The job then starts again, and so ends with the model that it would
// have given at once, as an extended run does.
func (f *File) MoveShorterRun(ctx context.Context) error {
	_, isTable := f.Job.Data.(*dataset.CSV)
	if !isTable || f.Job.Pretrained != nil || f.Settings.count(Epochs) != f.Job.Epochs {
		return nil
	}
	if !f.holdsOnlyRun() || !f.hasShorterRun(ctx) {
		return nil
	}
	lock, err := rundir.Acquire(f.Dir, "train")
	if err != nil {
		return err
	}
	if err := lock.Release(); err != nil { // Windows cannot move an open file
		return err
	}
	kept := rundir.Dir(f.Dir).Beside("-shorter")
	if err := files.Rename(filepath.Clean(f.Dir), kept); err != nil {
		return fmt.Errorf("moving the run with fewer epochs (to leave it in place, use another --dir): %w", err)
	}
	f.before = "" // there is no run left for it to resume
	f.Say("more epochs change the learning rate schedule, so training starts again; the earlier run is now in " + kept)
	return nil
}

// holdsOnlyRun reports whether Dir holds all of its run, and nothing that the command needs.
func (f *File) holdsOnlyRun() bool {
	dir := rundir.Dir(f.Dir)
	info, err := os.Lstat(filepath.Clean(f.Dir))
	checkpoints, bucket := run.CheckpointDir(f.Job, f.Dir)
	if err != nil || !info.IsDir() || bucket != "" || checkpoints != dir.Checkpoints() || files.Exists(dir.Machines()) {
		return false
	}
	return !slices.ContainsFunc([]string{".", f.JobFile, f.Data, f.From}, func(path string) bool {
		path, err := filepath.Abs(path)
		for ; err == nil && path != filepath.Dir(path); path = filepath.Dir(path) {
			if parent, _ := os.Stat(path); os.SameFile(parent, info) { // false if it is missing
				return true
			}
		}
		return err != nil
	})
}

// hasShorterRun reports whether only its fewer passes keep the job from resuming the run in Dir.
func (f *File) hasShorterRun(ctx context.Context) bool {
	dir := rundir.Dir(f.Dir).Checkpoints()
	newest, store := run.NewestRun(dir)
	if newest == nil {
		return false
	}
	was, err := job.Restore(newest.Job)
	if err != nil || f.Job.StepsPerEpoch > 0 || passesOf(was, recordOf(f.text).samples) >= f.Job.Epochs {
		return false
	}
	if isExtended := f.Job.EndingAs(newest.Job).Epochs == was.Epochs && was.StepsPerEpoch == 0; isExtended {
		return false
	}
	if start, err := run.ForkStart(store, newest.ID); err != nil || start != nil && f.Job.Weights == nil {
		return false // the job does not name the weights that the run began with
	}
	c := f.Loader.Changes(ctx, f.Job, dir, nil)
	isOther := func(change string) bool {
		return !strings.HasPrefix(change, "epochs") && !strings.HasPrefix(change, "steps_per_epoch")
	}
	return c.Restarts && !slices.ContainsFunc(slices.Concat(c.Fields, c.Records, c.Classes), isOther)
}

// passesOf returns how often a job passes over its training set. samples includes the validation set.
func passesOf(j *job.Maths, samples int) int {
	if j.StepsPerEpoch == 0 {
		return j.Epochs
	}
	parts := float64(samples) / float64(j.StepsPerEpoch) / float64(j.Batch.Global)
	if j.Validation != nil {
		parts *= 1 - j.Validation.Split
	}
	return j.Epochs / max(1, int(math.Round(parts)))
}

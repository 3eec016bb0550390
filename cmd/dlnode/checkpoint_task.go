package main

import (
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// checkpointTask opens the data of the job of a checkpoint, preprocessed as in training. A run that may have started from a trained
// model gets its preprocessing from the checkpoint. Any other run fits it again, which reveals files that have changed.
func (m *Main) checkpointTask(ctx context.Context, j *job.Job, snap *checkpoint.Snapshot, at string) (*step.Task, error) {
	found, err := m.find(at)
	if err != nil {
		return nil, err
	}
	versions, err := found.Store.Versions(snap.Trajectory) // none if the checkpoint was copied out of its run
	if err != nil {
		return nil, exit(codeData, err)
	}
	var from *checkpoint.Snapshot
	if !mayHaveLostPath(j) && (j.Weights != nil || len(versions) == 0 || slices.Contains(versions, 0)) { // only forks store version 0
		from = snap
	}
	env := m.dataEnv()
	env.Offline = mayHaveLostPath(j)
	t, err := m.loader(env, uploads{}).TaskWithoutWeights(ctx, j, from)
	if err != nil {
		return nil, restoreError(ctx, err, j, at)
	}
	return t, checkPreprocessing(t, snap, at)
}

// restoreError is loadError for the job of the checkpoint at a path.
func restoreError(ctx context.Context, err error, j *job.Job, at string) error {
	if mayHaveLostPath(j) && errors.Is(err, dataset.ErrOffline) {
		return usage("%s does not store whether it was trained on the published %s or on local files: "+
			"specify the job file with --job, or download the dataset with: dlnode data get %[2]s", at, j.Data.Kind())
	}
	return loadError(ctx, err)
}

// mayHaveLostPath reports whether j was restored without its file, and names a published dataset that a local path can replace.
// That dataset is then not downloaded, since the run may have been trained on other files.
func mayHaveLostPath(j *job.Job) bool {
	switch j.Data.(type) {
	case *dataset.IMDb, *dataset.CatsVsDogs, *dataset.TinyShakespeare:
		return j.Given() == nil
	}
	return false
}

// Package run opens a run with its job and its data, for the commands and for the packages train and infer, so that all choose the same
// checkpoint and read the same samples. A [Loader] does so in two directions:
//
//	to use a model    path ─► OpenModel ─► Run ─► OpenJobData, Run.OpenSplits ─► step.Task
//	to train a job    job, directory ─► FindRun ─► InitialState ─► Begin ─► step.Task, ledger
//
// An error about data or a job that does not fit a model matches inference.ErrIncompatible.
package run

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"runtime/debug"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// A Run is a trained model: a checkpoint of a run, or a published model in the form of a checkpoint.
type Run struct {
	Name        string // as the user gave it
	Path        string // of the checkpoint, or the name of the published model with its commit; may be empty
	Snapshot    *checkpoint.Snapshot
	Checkpoints *locate.Checkpoints // all those of the run; nil unless the model was loaded from one of them
}

// Maths returns the part of the run's job that determines the result.
func (r *Run) Maths() (*job.Maths, error) {
	maths, err := job.Restore(r.Snapshot.Job)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cmp.Or(r.Path, "checkpoint"), err)
	}
	return maths, nil
}

// Preprocessing returns the preprocessing of the training data, or nil if the checkpoint stores none.
func (r *Run) Preprocessing() (*dataset.Preprocessing, error) {
	pre, err := dataset.DecodePreprocessing(r.Snapshot.Data)
	if err != nil {
		return nil, fmt.Errorf("%s: data.json: %w", cmp.Or(r.Path, "checkpoint"), err)
	}
	return pre, nil
}

// Ledger returns the records that the model was trained on, or nil if its run does not store them.
func (r *Run) Ledger() (*ledger.Ledger, error) {
	if r.Path == "" {
		return nil, nil
	}
	l, err := ledger.Read(rundir.StoreOf(r.Path))
	if l == nil || l.Data != step.DataUseOf(r.Snapshot).Fingerprint { // the checkpoint was copied to another run
		return nil, err
	}
	return l, nil
}

// ModelSHA256 returns the hash that a run prints for the model. It hashes the weights unless their checkpoint has the result.
func (r *Run) ModelSHA256() string {
	if c := r.Checkpoints; c != nil {
		if whole, ok := c.Store.Completed(c.Store.Find(r.Snapshot.Trajectory, r.Snapshot.Transition)); ok {
			return checkpoint.Hash(whole.ModelDigest()).String()
		}
	}
	return checkpoint.Hash(checkpoint.ModelDigest(r.Snapshot)).String()
}

// SameRun reports whether both models are checkpoints of one run.
func (r *Run) SameRun(other *Run) bool {
	return r.Checkpoints != nil && other.Checkpoints != nil && r.Snapshot.Trajectory == other.Snapshot.Trajectory
}

// Unfinished returns a warning if the model is not the final model of its run or search, and otherwise "".
func (r *Run) Unfinished() string {
	var state step.Meta
	if r.Checkpoints == nil || json.Unmarshal(r.Snapshot.Meta, &state) != nil {
		return ""
	}
	maths, err := r.Maths()
	if err != nil || state.Next == step.Finish || state.Next == step.Done {
		return r.Checkpoints.UnfinishedSearch
	}
	if state.PeriodStart != nil {
		const text = "this model is from an unfinished run, which has reached period %d"
		return fmt.Sprintf(text, state.PeriodStart.Period+1)
	}
	return fmt.Sprintf("this model is from an unfinished run: step %d, with %d of %d epochs completed", state.Step, len(state.History), maths.Epochs)
}

// CheckUnharmed returns an error if the model is from an unfinished night that has learned a bad period, unless the
// user has named its checkpoint.
func (r *Run) CheckUnharmed() error {
	var state step.Meta
	if r.Checkpoints == nil || r.Checkpoints.Single || json.Unmarshal(r.Snapshot.Meta, &state) != nil {
		return nil
	}
	if state.PeriodStart == nil || state.Next == step.Finish || state.Next == step.Done {
		return nil
	}
	maths, err := r.Maths()
	if err != nil {
		return err
	}
	harm := state.Harm((&job.Job{Maths: *maths}).Named().Figures())
	if harm == "" {
		return nil
	}
	const text = "%s has no finished night, and its model has learned %s (repeat the training command, and follow " +
		"its advice; to use this model anyway, name %s)"
	return fmt.Errorf(text, r.Name, harm, r.Path)
}

// OpenRun opens the checkpoint at a path, or the newest checkpoint below that path.
func (l Loader) OpenRun(path string) (*Run, error) { return l.openRun(path, nil) }

func (l Loader) openRun(path string, known []checkpoint.Tensor) (*Run, error) {
	found, err := l.find(path)
	if err != nil {
		return nil, err
	}
	found.Store.Decoder.Known = known
	found.Store.ReuseHashes(l.BaseIndex)
	snap, at, err := found.LoadModel(l.ReportCorrupt)
	return &Run{path, at, snap, found}, err
}

// ReportCorrupt reports that a corrupt checkpoint is not used.
func (l Loader) ReportCorrupt(path string, err error) {
	l.notify("skipped a corrupt checkpoint: %s", locate.Corruption(path, err))
	if l.Skipped != nil {
		l.Skipped(err)
	}
}

// OpenModel is like OpenRun, but also opens a published model that has a head.
func (l Loader) OpenModel(ctx context.Context, path string) (*Run, error) {
	r, err := l.openModel(ctx, path, nil, false)
	if err != nil {
		return r, err
	}
	return r, r.CheckUnharmed()
}

// OpenToEvaluate is like OpenModel, but opens a text encoder without a head as an embedding model, and drops the
// optimizer state. A tensor of the checkpoint that equals a tensor in known shares its memory.
func (l Loader) OpenToEvaluate(ctx context.Context, path string, known []checkpoint.Tensor) (*Run, error) {
	r, err := l.openModel(ctx, path, known, true)
	if err == nil && r.Snapshot.State != nil {
		r.Snapshot.State = nil
		debug.FreeOSMemory()
	}
	return r, err
}

func (l Loader) openModel(ctx context.Context, path string, known []checkpoint.Tensor, embeddings bool) (*Run, error) {
	if IsPublished(path) {
		return l.published(ctx, path, embeddings)
	}
	r, err := l.openRun(path, known)
	if err != nil {
		return r, err
	}
	return r, r.CheckIsModel()
}

// CheckIsModel returns an error if the run has trained a traced step, whose weights dlnode cannot use otherwise.
func (r *Run) CheckIsModel() error {
	var j struct{ Program *struct{} }
	if json.Unmarshal(r.Snapshot.Job, &j) == nil && j.Program != nil {
		return fmt.Errorf("%s: %w", r.Name, task.ErrTraced)
	}
	return nil
}

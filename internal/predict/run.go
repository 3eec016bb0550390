// Package predict opens a trained model for the commands and for package infer, so that both choose the same checkpoint and
// compute the same results. A [Run] is the opened model; its methods find its job and evaluate it on labeled data.
//
//	path ─► Opener ─► Run ─► Job, OpenOther ─► Labeled ─► Evaluate ─► Evaluation ─► Mistakes
//	                                            └─► Sample ─► Score ─► recipe.Sheet
//
// An error about data or a job that does not fit the model matches inference.ErrIncompatible.
package predict

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/job"
)

// A Run is a trained model: a checkpoint of a run, or a published model in the form of a checkpoint.
type Run struct {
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

// An Opener opens runs and published models.
type Opener struct {
	Env    dataset.Env                                    // for downloads
	Find   func(path string) (*locate.Checkpoints, error) // returns the checkpoints of a single run
	Notify func(note dataset.Note, cause error)           // receives remarks; cause is the error of a skipped checkpoint, or nil

	Embeddings bool // a published text encoder without a head is opened as an embedding model, and is no error
}

// Run opens the checkpoint at a path, or the newest intact one below it.
func (o Opener) Run(path string) (*Run, error) {
	found, err := o.Find(path)
	if err != nil {
		return nil, err
	}
	snap, at, err := found.LoadNewest(o.Skipped)
	return &Run{at, snap, found}, err
}

// Skipped reports that a corrupt checkpoint is not used.
func (o Opener) Skipped(path string, err error) {
	o.Notify(dataset.Note{Text: "skipped a corrupt checkpoint: " + locate.Corruption(path, err)}, err)
}

// Model is like Run, but also opens a published model.
func (o Opener) Model(ctx context.Context, path string) (*Run, error) {
	if info, err := os.Stat(path); err == nil && !info.IsDir() && strings.EqualFold(filepath.Ext(path), ".gguf") {
		return nil, inference.Incompatible(fmt.Errorf("%s: dlnode does not read GGUF files (use the run or the model directory that it was made from)", path))
	}
	if IsPublished(path) {
		return o.published(ctx, path)
	}
	return o.Run(path)
}

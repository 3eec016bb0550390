// Package evaluation prepares labeled data other than the training data for evaluating a checkpoint.
package evaluation

import (
	"cmp"
	"context"
	"fmt"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// External describes how to read external data for the model of a checkpoint. Errors caused by data that don't fit the model
// match inference.ErrIncompatible.
type External struct {
	Job  *job.Job       // that of the checkpoint, without the sections that only training needs
	Spec *dataset.Other // the caller sets Spec.Spec, or calls SetPath
}

// New returns an External for a checkpoint at the path at. part selects "train", "validation" or "test" of data that have splits.
// jobFile overrides the job file of the run, which may name the base directory of image paths in tables.
func New(snap *checkpoint.Snapshot, at, part, jobFile string) (*External, error) {
	maths, err := job.Restore(snap.Job)
	if err != nil {
		return nil, err
	}
	j := job.Default()
	j.Maths = *maths
	// These may need more samples than the data have.
	j.Validation, j.EarlyStopping, j.ReduceOnPlateau, j.Augment, j.Sync = nil, nil, nil, nil, nil
	like, err := sampleInfo(snap, at)
	if err != nil {
		return nil, err
	}
	return &External{j, &dataset.Other{Part: part, Like: like, Directory: locate.ImageDir(cmp.Or(jobFile, locate.JobFile(at)))}}, nil
}

// SetPath selects the data in a file or directory.
func (e *External) SetPath(path string) error {
	own, _ := e.Job.Data.(dataset.Spec)
	at, err := dataset.OtherAt(path, e.Spec.Part, own, e.Spec.Like)
	if err == nil {
		e.Spec.Spec = at.Spec
	}
	return inference.Incompatible(err)
}

// Open opens the data. The notes describe how they were parsed and what was skipped.
func (e *External) Open(ctx context.Context, env dataset.Env) (data dataset.Dataset, notes []dataset.Note, err error) {
	if data, _, err = dataset.Open(ctx, e.Spec, task.DataEnv(e.Job, env)); err != nil {
		return nil, nil, err
	}
	notes = dataset.Notes(data)
	if s := dataset.SkippedText(data); s != "" {
		notes = append(notes, dataset.Note{Warning: true, Text: s})
	}
	return data, notes, nil
}

// sampleInfo describes the inputs and labels that the model of a checkpoint was trained on.
func sampleInfo(snap *checkpoint.Snapshot, at string) (dataset.Info, error) {
	info := dataset.Info{Target: 1}
	pre, err := dataset.DecodePreprocessing(snap.Data)
	if err != nil {
		return info, err
	}
	if pre == nil {
		return info, inference.Incompatible(fmt.Errorf("%s stores no preprocessing, so it can't be evaluated on other data", cmp.Or(at, "the checkpoint")))
	}
	info.Input, info.ClassNames, info.Preprocess, info.Inputs = pre.Input, pre.ClassNames, pre.Preprocess, pre.Inputs
	if len(pre.Labels) > 0 {
		return info.ForOutputs(pre.Labels), nil
	}
	p, err := inference.NewPredictor(snap, info.Input)
	if err != nil {
		return info, inference.Incompatible(err)
	}
	if t := p.Target(); t.Sequence {
		info.Target, info.Classes, info.Sequence = t.Len, t.Classes, true
		return info, nil
	}
	if info.Classes = p.Whole().Classes(); info.Classes == 0 {
		info.Target, info.ClassNames = p.Model.OutputLen(), nil
	}
	return info, nil
}

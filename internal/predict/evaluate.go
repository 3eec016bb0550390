package predict

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// Labeled is labeled data, preprocessed for a model.
type Labeled struct {
	Task  *step.Task
	Data  dataset.Dataset // one of the datasets of Task
	Spec  dataset.Spec    // from which Data was read; nil if a Go program supplied it
	Notes []dataset.Note  // how data other than the job's were parsed, and what was skipped
}

// Other names labeled data other than that of the run's job.
type Other struct {
	Path    string       // a file or a directory, if Spec is nil
	Spec    dataset.Spec // a dataset as written in a job file
	Split   string       // "train", "validation" or "test", for data that have splits
	JobFile string       // replaces the job file of the run, which may name the base directory of image paths in tables
}

// OpenOther opens other data, preprocessed as in training. Classes are matched by name. The caller closes Data.
func (r *Run) OpenOther(ctx context.Context, o Other, env dataset.Env) (*Labeled, error) {
	maths, err := r.Maths()
	if err != nil {
		return nil, err
	}
	j := job.Default()
	j.Maths = *maths
	// These may need more samples than the data have.
	j.Validation, j.EarlyStopping, j.ReduceOnPlateau, j.Augment, j.Sync = nil, nil, nil, nil, nil
	spec := &dataset.Other{Spec: o.Spec, Part: o.Split, Directory: locate.ImageDir(cmp.Or(o.JobFile, locate.JobFile(r.Path)))}
	if spec.Like, err = r.sampleInfo(); err != nil {
		return nil, err
	}
	if o.Spec == nil {
		own, _ := j.Data.(dataset.Spec)
		at, err := dataset.OtherAt(o.Path, o.Split, own, spec.Like)
		if err != nil {
			return nil, inference.Incompatible(err)
		}
		spec.Spec = at.Spec
	}
	data, _, err := dataset.Open(ctx, spec, task.DataEnv(j, env))
	if err != nil {
		return nil, err
	}
	t, err := step.NewTask(j, data, nil)
	if err != nil {
		return nil, inference.Incompatible(errors.Join(err, dataset.Close(data)))
	}
	l := &Labeled{t, t.Train, spec, dataset.Notes(data)} // t.Train has the labels in the form that the loss requires
	if s := dataset.SkippedText(data); s != "" {
		l.Notes = append(l.Notes, dataset.Note{Warning: true, Text: s})
	}
	return l, nil
}

// sampleInfo describes the inputs and labels that the model was trained on.
func (r *Run) sampleInfo() (dataset.Info, error) {
	info := dataset.Info{Target: 1}
	pre, err := r.Preprocessing()
	if err != nil {
		return info, err
	}
	if pre == nil {
		return info, inference.Incompatible(fmt.Errorf("%s stores no preprocessing, so it can't be evaluated on other data", cmp.Or(r.Path, "the checkpoint")))
	}
	info.Input, info.ClassNames, info.Preprocess, info.Inputs = pre.Input, pre.ClassNames, pre.Preprocess, pre.Inputs
	if len(pre.Labels) > 0 {
		return info.ForOutputs(pre.Labels), nil
	}
	p, err := inference.NewPredictor(r.Snapshot, info.Input)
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

// An Evaluation holds the loss and the metrics of a model on labeled data.
type Evaluation struct {
	*Labeled
	*step.Evaluation
	Values []report.Value // the Scalars with their names
	Params []float32      // of Task.Model
}

// Evaluate computes the loss and the metrics of the model.
func (r *Run) Evaluate(ctx context.Context, l *Labeled) (e *Evaluation, err error) {
	e = &Evaluation{Labeled: new(*l)}
	if e.Task, e.Params, err = l.Task.WithWeights(r.Snapshot); err != nil {
		return nil, inference.Incompatible(err)
	}
	if e.Evaluation, err = e.Task.Evaluate(ctx, e.Params, l.Data); err != nil {
		return nil, err
	}
	for i, name := range l.Task.Scalars() {
		e.Values = append(e.Values, report.Value{Name: name, Value: report.Number(e.Scalars[i])})
	}
	return e, nil
}

package predict

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// Labeled is labeled data, preprocessed for a model.
type Labeled struct {
	Task  *step.Task
	Data  dataset.Dataset // one of the datasets of Task
	Spec  dataset.Spec    // from which Data was read; nil if a Go program supplied it
	Notes []dataset.Note  // how data other than the job's were parsed, and what was skipped
	Dir   string          // from which the relative paths of Spec start
	From  Other           // names the same data for another model

	Progress func(dataset.Progress) // of Evaluate and Score; may be nil

	Trained int // samples of Data that the model is known to have been trained on
	LeftOut int // samples of the split that are not in Data for that reason

	removed map[uint64]bool // the IDs of the samples that RemoveTrained has removed
}

func (l *Labeled) report(doing, what string, done, total int) {
	if l.Progress != nil {
		l.Progress(dataset.Progress{Doing: doing, File: what, Done: int64(done), Total: int64(total)})
	}
}

// Other names labeled data other than that of the run's job.
type Other struct {
	Path       string          // a file or a directory, if Spec is nil
	Spec       dataset.Spec    // a dataset as written in a job file
	Split      string          // "train", "validation" or "test", for data that have splits
	Required   bool            // it is an error if the data has no such split
	Validation *job.Validation // of the job file that has Spec; may be nil
	JobFile    string          // replaces the job file of the run, which may name the base directory of image paths in tables
}

// OpenOther opens other data, preprocessed as in training. Classes are matched by name. The caller closes Data.
func (r *Run) OpenOther(ctx context.Context, o Other, env dataset.Env) (*Labeled, error) {
	maths, err := r.Maths()
	if err != nil {
		return nil, err
	}
	j := job.Default()
	j.Maths = *maths
	if o.isCut() {
		j.Data, j.Validation = o.Spec, o.Validation
		return r.openCut(ctx, j, o.Split, env)
	}
	j.Validation = nil
	withoutTraining(j)
	spec := &dataset.Other{Spec: o.Spec, Part: o.Split, Required: o.Required, Directory: locate.ImageDir(cmp.Or(o.JobFile, rundir.Of(r.Path).JobFile()))}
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
	fitLoss(j, data.Info())
	t, err := step.ForEvaluation(j, data, nil)
	if err != nil {
		return nil, inference.Incompatible(errors.Join(err, dataset.Close(data)))
	}
	l := &Labeled{Task: t, Data: t.Train, Spec: spec, Notes: dataset.Notes(data)} // t.Train has the labels in the form that the loss requires
	if s := dataset.SkippedText(data); s != "" {
		l.Notes = append(l.Notes, dataset.Note{Warning: true, Text: s})
	}
	return l, nil
}

// fitLoss gives an embedding model the loss that suits some pairs, so that it can be evaluated on either of its tasks.
func fitLoss(j *job.Job, data dataset.Info) {
	if data.Texts() > 0 {
		j.Loss = recipe.Loss(recipe.OfPairs(data))
	}
}

// withoutTraining removes the fields of a job that may need more samples than some data has, and that an evaluation doesn't use.
func withoutTraining(j *job.Job) {
	j.EarlyStopping, j.ReduceOnPlateau, j.Augment, j.Sync = nil, nil, nil, nil
}

// isCut reports whether the split is a fraction of the data, and not a part that its files name.
func (o Other) isCut() bool { return o.cutsTest() || o.Validation != nil && o.Split != "test" }

func (o Other) cutsTest() bool {
	var spec struct {
		TestSplit float64 `json:"test_split"`
	}
	fields, err := json.Marshal(o.Spec)
	return err == nil && json.Unmarshal(fields, &spec) == nil && spec.TestSplit > 0
}

// uncut returns the part of the data that includes the split, whatever features decide where it is cut.
func (o Other) uncut() (Other, error) {
	o.Validation, o.Required = nil, false
	if !o.cutsTest() {
		return o, nil
	}
	if o.Split == "test" {
		o.Split = "train"
	}
	spec := reflect.New(reflect.TypeOf(o.Spec).Elem())
	spec.Elem().Set(reflect.ValueOf(o.Spec).Elem())
	o.Spec = spec.Interface().(dataset.Spec)
	return o, json.Unmarshal([]byte(`{"test_split": 0}`), o.Spec)
}

// openCut is OpenOther for such a split.
func (r *Run) openCut(ctx context.Context, j *job.Job, split string, env dataset.Env) (*Labeled, error) {
	t, err := r.OpenSplits(ctx, j, env)
	if err != nil {
		return nil, err
	}
	data := SplitOf(t, split)
	if data == nil {
		return nil, errors.Join(fmt.Errorf("%w: %s", dataset.ErrNoSplit, split), dataset.Close(t.Train, t.Test))
	}
	return &Labeled{Task: t, Data: data, Spec: j.Data.(dataset.Spec)}, nil
}

// OpenSplits opens the data of a job that has the model's layers. The data is split as a run of that job would split it, but has the
// preprocessing of the model. The caller closes the datasets of the task.
func (r *Run) OpenSplits(ctx context.Context, j *job.Job, env dataset.Env) (t *step.Task, err error) {
	if env.Fitted, err = r.Preprocessing(); err != nil {
		return nil, err
	}
	withoutTraining(j)
	spec, published := j.Data.(dataset.Spec), j.Pretrained != nil || r.Checkpoints == nil
	if steps := cmp.Or(env.Fitted, &dataset.Preprocessing{}).Preprocess; published && steps != nil && steps.Image != nil {
		if spec, err = dataset.WithImageSteps(spec, *steps.Image); err != nil {
			return nil, inference.Incompatible(err)
		}
	}
	train, test, err := dataset.Open(ctx, spec, task.DataEnv(j, env))
	if err != nil {
		return nil, err
	}
	fitLoss(j, train.Info())
	build := step.NewTask     // a ledger needs the fingerprints
	if r.Checkpoints == nil { // a published model may be too large to train
		build = step.ForEvaluation
	}
	if t, err = build(j, train, test); err == nil {
		err = r.checkMeaning(t, env.Fitted)
	}
	if err != nil {
		return nil, inference.Incompatible(errors.Join(err, dataset.Close(train, test)))
	}
	return t, nil
}

// checkMeaning fails if the samples of a task mean something else than those of the model, whose preprocessing may be nil. That happens
// if the data has other classes, or brings a preprocessing of its own.
func (r *Run) checkMeaning(t *step.Task, model *dataset.Preprocessing) error {
	own := dataset.PreprocessingOf(t.Train.Info())
	if model == nil || own == nil {
		return nil
	}
	if !slices.Equal(own.ClassNames, model.ClassNames) && model.ClassNames != nil {
		return fmt.Errorf("the data has the classes %s, but the model has %s", diag.List(own.ClassNames), diag.List(model.ClassNames))
	}
	if !task.SameInputs(model, own) {
		return r.CheckPreprocessing(t)
	}
	return nil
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
	progress := func(done, total int) { l.report("computing", "the loss", done, total) }
	if e.Evaluation, err = e.Task.EvaluateWithProgress(ctx, e.Params, l.Data, progress); err != nil {
		return nil, err
	}
	for i, name := range l.Task.Scalars() {
		e.Values = append(e.Values, report.Value{Name: name, Value: report.Number(e.Scalars[i])})
	}
	return e, nil
}

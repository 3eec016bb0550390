package evaluate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// Data names labeled data. The zero value is the default split of the data of the model's own job.
type Data struct {
	Split   string // "train", "validation" or "test"; "" is the last of these that the job has, or "test" for other data
	JobFile string // replaces the job file of the run, which has the paths of its data, and the directory of a table's images

	// Path or Spec selects other data. It is preprocessed as in training, and its classes are matched by name.
	Path       string          // a file or a directory; with Spec, only a name for messages
	Spec       dataset.Spec    // a dataset as written in a job file
	Validation *job.Validation // of the job file that has Spec; may be nil
	Where      string          // selects the rows of a table at Path; by default, the conditions of the model's job do

	heldOut   bool   // the default split must not be the training set
	required  bool   // other data must have this split
	inherited string // the value of Where, if it was taken from a job
}

func (d Data) isOther() bool { return d.Path != "" || d.Spec != nil }

// isCut reports whether the split is a fraction of the data, and not a part that its files name.
func (d Data) isCut() bool { return d.cutsTest() || d.Validation != nil && d.Split != "test" }

func (d Data) cutsTest() bool { return dataset.Describe(d.Spec).TestSplit > 0 }

// uncut returns the part of the data that includes the split, whatever features decide where it is cut.
func (d Data) uncut() Data {
	if d.cutsTest() && d.Split == "test" {
		d.Split = "train"
	}
	d.Spec, d.Validation, d.required = dataset.WithoutTestSplit(d.Spec), nil, false
	return d
}

// openJobData opens a split of the data of the model's job, and leaves out the records that the model was trained on,
// unless the split is the training set.
func (e *evaluation) openJobData(ctx context.Context) error {
	if e.Model.Checkpoints == nil {
		return run.Invalid("%s is not a run, so it has no data of its own", cmp.Or(e.Model.Path, "the model"))
	}
	own, err := e.Loader.OpenJobData(ctx, e.Model, e.Data.JobFile)
	if err != nil {
		return err
	}
	t := own.Task
	s := &set{task: t, opened: t, dir: own.Dir, notes: own.Notes}
	e.set = s
	split, err := e.chooseSplit(t)
	if err != nil {
		return err
	}
	s.data = run.SplitOf(t, split)
	s.spec, _ = t.Job.Data.(dataset.Spec)
	s.source = Data{Spec: s.spec, Split: split, Validation: t.Job.Validation}
	if err := s.screen(ctx); err != nil {
		return err
	}
	switch split {
	case "train":
		return nil
	case "validation":
		s.leftOut = t.LeftOut()
	}
	return s.removeTrained(ctx, own.Ledger)
}

// chooseSplit returns the requested split of a task, or its default.
func (e *evaluation) chooseSplit(t *step.Task) (string, error) {
	have := slices.DeleteFunc(slices.Clone(run.Splits), func(name string) bool { return run.SplitOf(t, name) == nil })
	if split := cmp.Or(e.Data.Split, "test"); slices.Contains(have, split) {
		return split, nil
	}
	if t.Validation == nil && t.LeftOut() > 0 {
		e.notef("the run that this one started from was trained on all %d validation samples", t.LeftOut())
	}
	if e.Data.Split != "" {
		var flags []string
		for _, split := range have {
			flags = append(flags, advice.Flag("split", split).String())
		}
		return "", run.Invalid("the job has no %s data (use %s)", e.Data.Split, strings.Join(flags, " or "))
	}
	split := have[len(have)-1]
	if split == "train" && e.Data.heldOut {
		return "", errors.New("the run has none")
	}
	if split == "train" {
		e.warn("the job has no test or validation data; the results on its training data are too optimistic (use --on with other data)")
	} else {
		e.notef("the job has no test data; evaluating on the validation data")
	}
	return split, nil
}

// withoutLedger is the warning for a run that has no ledger, after its name.
const withoutLedger = " does not list the records that it was trained on; if some are among these, its scores are too optimistic"

// openOtherData opens data that does not belong to the model's job. It counts the records that the model was trained
// on, or removes them for a comparison, which they would bias.
func (e *evaluation) openOtherData(ctx context.Context) (err error) {
	d := e.Data
	d.Split, d.required = cmp.Or(d.Split, "test"), d.Split != ""
	e.set, err = d.open(ctx, e.Model, e.Loader.Env)
	if errors.Is(err, dataset.ErrNoSplit) {
		return run.Invalid("--split: %s has no %s split (remove --split, or name a job file that splits the data with --on)", d.Path, d.Split)
	}
	if err != nil {
		return err
	}
	if err := e.set.checkClasses(); err != nil {
		return err
	}
	e.set.openTraining = e.dataOf(e.Model)
	known, err := e.Model.Ledger()
	if err != nil {
		e.warn(err.Error())
	}
	switch {
	case known == nil && e.Model.Checkpoints != nil:
		e.warn(e.Model.Name + withoutLedger)
	case known == nil:
	case e.Against != nil && d.Split != "train":
		return e.set.removeTrained(ctx, known)
	default:
		return e.set.countTrained(ctx, known)
	}
	return nil
}

// checkClasses fails if the data has classes that the model cannot predict. Scores without their samples would be too
// high, and the loss and most metrics are undefined with them.
func (s *set) checkClasses() error {
	list, found := match.UnknownClasses(s.notes)
	if !found {
		return nil
	}
	return fmt.Errorf("%s has samples of classes that the model was not trained on: %s\n"+
		"The model cannot get these right, so scores without them would be too high. To score only its own classes (%s), "+
		"select their rows with --where COLUMN=CLASS,CLASS, or remove the other classes from the data",
		cmp.Or(s.source.Path, "the data"), list, diag.List(s.task.ClassNames()))
}

// A dataOpener opens the data of a model's job.
type dataOpener func(context.Context) (*run.JobData, error)

// dataOf returns an opener that downloads nothing.
func (e *evaluation) dataOf(model *run.Run) dataOpener {
	local := run.Loader{Env: dataset.Env{CacheDir: e.Loader.Env.CacheDir, Offline: true}}
	return func(ctx context.Context) (*run.JobData, error) { return local.OpenJobData(ctx, model, "") }
}

// open opens other data for a model.
func (d Data) open(ctx context.Context, model *run.Run, env dataset.Env) (*set, error) {
	j, err := model.EvaluationJob()
	if err != nil {
		return nil, err
	}
	open := d.openUncut
	if d.isCut() {
		open = d.openCut
	}
	s, err := open(ctx, model, j, env)
	if err != nil {
		return nil, err
	}
	if err := s.screen(ctx); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// openUncut opens all of the data, or a split that its files name.
func (d Data) openUncut(ctx context.Context, model *run.Run, j *job.Job, env dataset.Env) (_ *set, err error) {
	spec := &dataset.Other{Spec: d.Spec, Part: d.Split, Required: d.required, Directory: locate.ImageDir(cmp.Or(d.JobFile, rundir.Of(model.Path).JobFile()))}
	if spec.Like, err = model.SampleInfo(); err != nil {
		return nil, err
	}
	asked := d.Where != "" && d.Spec == nil // the conditions of a job may be for columns that other files lack
	if d.Spec == nil {
		own, _ := j.Data.(dataset.Spec)
		at, err := dataset.OtherAt(d.Path, d.Split, own, spec.Like)
		if err != nil {
			return nil, inference.Incompatible(err)
		}
		if d.Where != "" && !dataset.Describe(at.Spec).Table {
			return nil, run.Invalid("--where selects rows, but %s is not read as a table", d.Path)
		}
		if !asked {
			d.inherited = at.Where
		}
		d.Where = cmp.Or(d.Where, at.Where) // a model to compare with gets the same rows
		at.Where, at.Required, at.Directory = d.Where, spec.Required, spec.Directory
		spec = at
	}
	data, _, err := dataset.Open(ctx, spec, task.DataEnv(j, env))
	if err != nil {
		return nil, family.BlameTemplate(model.Name, err)
	}
	for _, note := range dataset.Notes(data) {
		if name, missing := schema.MissingColumn(note.Text); missing && asked && d.Where != d.inherited {
			return nil, errors.Join(run.Invalid("--where: %s has no column %q", d.Path, name), dataset.Close(data))
		}
	}
	t, err := model.TaskFor(data)
	if err != nil {
		return nil, errors.Join(err, dataset.Close(data))
	}
	s := &set{task: t, opened: t, data: t.Train, spec: spec, source: d, notes: dataset.Notes(data)} // t.Train has the labels in the form that the loss requires
	if skipped := dataset.SkippedText(data); skipped != "" {
		s.warn("%s", skipped)
	}
	return s, nil
}

// openCut opens a split that is cut from the data as a fraction. It modifies j.
func (d Data) openCut(ctx context.Context, model *run.Run, j *job.Job, env dataset.Env) (*set, error) {
	j.Data, j.Validation = d.Spec, d.Validation
	t, err := model.OpenSplits(ctx, j, env)
	if err != nil {
		return nil, err
	}
	s := &set{task: t, opened: t, data: run.SplitOf(t, d.Split), spec: d.Spec, source: d}
	if s.data == nil {
		s.close()
		return nil, fmt.Errorf("%w: %s", dataset.ErrNoSplit, d.Split)
	}
	return s, nil
}

package draft

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// This file adapts the data section of an earlier job to a new table, so that the job accepts the rows that a first job
// would accept.

// jobFor returns the earlier job with the files and the splits of a table.
func (e *earlierJob) jobFor(t *dataset.CSV) (*job.Job, error) {
	if err := e.setTable(t); err != nil {
		return nil, err
	}
	return job.Parse("the job of "+e.run, []byte(e.text))
}

// adapt reads a table with the preprocessing of the earlier model, and changes the fields of g.Spec that would reject
// it. It fails for a class that the model lacks. Other faults of the table remain, for the caller to report when it
// opens the table.
func (r Request) adapt(ctx context.Context, e *earlierJob, g *dataset.Guess) error {
	spec := g.Spec.(*dataset.CSV)
	j, err := e.jobFor(spec)
	if err != nil {
		return err
	}
	env := task.DataEnv(j, r.Env)
	if env.Fitted, err = run.SourcePreprocessing(j); env.Fitted == nil {
		return err
	}
	found, err := tryTable(ctx, spec, env)
	if err != nil {
		return err
	}
	if !found.opens && spec.SampleWeight != "" {
		if found, err = tryWithoutWeights(ctx, g, found, env); err != nil {
			return err
		}
	}
	if !found.opens || found.skips || spec.InPlace { // the rows of a new class are invalid
		if err := r.checkClasses(ctx, e, *spec, env.Fitted); err != nil {
			return err
		}
	}
	column := cmp.Or(spec.SplitByTime, spec.SplitByGroup)
	if found.splits || column == "" {
		*spec = found.spec
		return nil
	}
	random := *spec
	random.SplitByTime, random.SplitByGroup = "", ""
	if found, err = tryTable(ctx, &random, env); found.opens {
		*spec = found.spec
		const text = "Column %s cannot split these rows, so held-out rows are drawn at random, and the scores may be " +
			"too optimistic"
		g.Notes = append(g.Notes, fmt.Sprintf(text, column))
	}
	return err
}

// tryWithoutWeights removes the sample weights from g.Spec, with a note, if the table then opens. Otherwise it returns
// the trial that has failed.
func tryWithoutWeights(ctx context.Context, g *dataset.Guess, failed trial, env dataset.Env) (trial, error) {
	spec := g.Spec.(*dataset.CSV)
	plain := *spec
	plain.SampleWeight = ""
	found, err := tryTable(ctx, &plain, env)
	if !found.opens {
		return failed, err
	}
	const text = "These rows have no valid weights in a column %s, unlike those of the earlier run, so each weighs 1"
	g.Notes = append(g.Notes, fmt.Sprintf(text, spec.SampleWeight))
	spec.SampleWeight = ""
	return found, err
}

// A trial is the result of opening a table as a first job does.
type trial struct {
	spec   dataset.CSV // with the fields that opening needed; unchanged unless it opens
	opens  bool
	skips  bool // some rows are invalid
	splits bool // its times or groups allow a validation set
}

// tryTable opens a copy of a table. That it cannot be opened is a result, and not an error.
func tryTable(ctx context.Context, spec *dataset.CSV, env dataset.Env) (trial, error) {
	own := *spec
	g := &dataset.Guess{Spec: &own}
	train, test, err := g.Open(ctx, env)
	if err != nil {
		return trial{spec: *spec}, ctx.Err()
	}
	skipped, rows := g.LeftOut(train, test)
	cut := func(at int) int { return dataset.SplitPoint(train, at) }
	validates := dataset.HeldOut(train) > 0 || guess.CanValidate(train.Len(), rows-skipped, cut)
	return trial{spec: own, opens: true, skips: skipped > 0, splits: validates}, dataset.Close(train, test)
}

// checkClasses fails if any row of a table has a class for which the earlier model has no output.
func (r Request) checkClasses(ctx context.Context, e *earlierJob, t dataset.CSV, model *dataset.Preprocessing) error {
	t.TestSplit, t.OnBroken = 0, "skip"
	j, err := e.jobFor(&t)
	if err != nil {
		return err
	}
	classes, err := run.NewClasses(ctx, j, model, r.Env)
	if err != nil || classes == nil { // a table with a single class has none of its own; opening reports other errors
		return ctx.Err()
	}
	text := fmt.Sprintf("%s has classes that the model of %s lacks: %s\n", t.Path, e.run, diag.List(classes))
	train := advice.Dlnode("train", t.Path).With(r.Settings.Args()...)
	if t.Encoding != "" {
		train = train.Flag("encoding", t.Encoding)
	}
	if r.Hints.DateOrder != "" {
		train = train.Flag("date-order", r.Hints.DateOrder)
	}
	if IsJobFile(r.File) && r.Name != rundir.Name(t.Path) {
		train = train.Flag("output", r.File)
	}
	if t.Where != "" {
		train = train.Flag("where", t.Where)
	}
	target, known := strings.Join(t.ToPredict(), ","), model.ClassNames
	fresh := train.Flag("target", target)
	text += advice.To("To learn them, train a new model, on a folder with the earlier rows too if you have them", fresh)
	if known != nil && t.MultiLabel == "" && !strings.ContainsAny(strings.Join(known, ""), ",;") {
		selected := train.Flag("from", e.run).Flag("where", target+"="+strings.Join(known, ","))
		text += "\n" + advice.To("To continue without their rows", selected)
	}
	return run.Invalid("%s", text)
}

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// outcome is what launch and run print at the end.
type outcome struct {
	fleet.Outcome
	job    *job.Job
	data   *dataset.Info // of the training set; nil if this process did not open it
	model  string        // run directory or checkpoint with the final model
	dir    string        // the run directory
	bucket string        // URL to which checkpoints are uploaded, if any

	resume advice.Command // resumes the run

	assessment *train.Assessment // nil if there is none, or if the log has shown it
	solo       bool              // the command is dlnode train or join
	scored     bool              // the scores follow, with the example answers
}

// print prints the result of a run, or how to resume it. On a terminal, and for dlnode train, it ends with the commands that use the model.
func (o outcome) print(w *printer) {
	row := func(name, value string) {
		if value != "" {
			w.messagef("%-14s %s\n", name, value)
		}
	}
	r := o.Result
	row("best epoch", ui.BestEpoch(o.job, r))
	row("positive class", r.PositiveClass)
	row("stopped early", ui.StoppedEarly(o.job, r))
	if !o.Finished && r.Standby {
		w.messagef("left on standby after %s; to resume:\n  %s\n", took(o.Took), o.resume)
		return
	}
	if !o.Finished && r.Checkpoint == "" {
		w.messagef("left at step %d after %s, without a new checkpoint\n", r.Step, took(o.Took))
		return
	}
	if !o.Finished {
		w.messagef("left at step %d after %s; to resume:\n  %s\n", r.Step, took(o.Took), o.resume)
		return
	}
	w.messagef("finished at step %d after %s\n", r.Step, took(o.Took))
	row("checkpoint", r.Checkpoint) // empty if an earlier launch wrote it
	if o.Unconfirmed == nil {
		row("uploaded to", o.bucket)
	}
	row("model SHA-256", r.ModelSHA256)
	var waited []string
	var speedup *train.Speedup
	for _, id := range slices.Sorted(maps.Keys(o.Nodes)) {
		n := o.Nodes[id]
		if n.Phases.Compute > 0 {
			waited = append(waited, percent(n.Phases.Waiting())+" on "+id)
		}
		if n.Speedup != nil && (speedup == nil || supersedes(n.Speedup, speedup)) {
			speedup = n.Speedup
		}
	}
	if len(waited) > 0 && !o.solo {
		row("data loading", "wait as a share of step time: "+strings.Join(waited, ", "))
	}
	if speedup != nil {
		row("speedup", speedup.Summary())
		row("advice", speedup.Advice())
	}
	printConfusions(w, r.History, r.ClassNames)
	const latestPeriods = 5
	printPeriods(w, r.Periods, r.Scalars, latestPeriods, evaluate.WeightColumn(&o.job.Maths) != "")
	if a := o.assessment; a != nil {
		for _, c := range diagnose.Unmentioned(a) {
			row("saved model", c.String())
		}
		for _, text := range a.Notes {
			w.messagef("note: %s\n", text)
		}
		for _, text := range a.Warnings {
			w.messagef("warning: %s\n", text)
		}
	}
	if column := draft.HeldOutByTime(o.job); column != "" {
		printNewestRows(w, column, "the job, and repeat the command with "+advice.Flag("dir", o.dir+"-all").String())
	}
	if !o.scored {
		printAnswers(w, o.dir, r.SavedEpoch, nil)
	}
	if w.interactive() || o.solo {
		o.printUses(w)
	}
}

// printNewestRows says that a model lacks the newest rows by a column. job names the job to edit, and says
// how to start its new run.
func printNewestRows(w *printer, column, job string) {
	const text = "note: the newest rows by column %s were held out, and are not learned. To train on them and " +
		"hold out random rows instead, remove split_by_time from %s\n"
	w.messagef(text, ui.Clean(column), job)
}

// printUses prints the commands that use the model of a finished run.
func (o outcome) printUses(w *printer) {
	if o.job.Program != nil { // the commands would refuse its weights
		return
	}
	maths := &o.job.Named().Maths
	use := recipe.OfJob(maths).Usage()
	if o.data != nil {
		use = recipe.Of(maths, *o.data).Usage()
	}
	w.messagef("\nThe model is saved in %s. %s\n", o.model, advice.To("To "+use.Purpose, use.Command(o.model)))
	if !o.solo {
		return
	}
	export := ".onnx"
	if o.job.Pretrained != nil {
		export = draft.ExportSuffix(o.job.Pretrained.From)
	}
	w.messagef("%s\n", advice.To("To evaluate it", advice.Dlnode("eval", o.model)))
	w.messagef("%s\n", advice.To("To export it", advice.Dlnode("export", o.model, rundir.Name(o.dir)+export)))
}

// supersedes reports whether the measurement a is more recent than b, or as recent and longer.
func supersedes(a, b *train.Speedup) bool {
	return a.Step > b.Step || a.Step == b.Step && a.From < b.From
}

// took formats the duration of a run: "8.3s", "2m05s".
func took(t time.Duration) string {
	if t < time.Minute {
		return fmt.Sprintf("%.1fs", t.Seconds())
	}
	return ui.Span(t)
}

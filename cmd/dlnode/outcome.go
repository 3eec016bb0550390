package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// outcome is what launch and run print at the end.
type outcome struct {
	fleet.Outcome
	job    *job.Job
	data   dataset.Dataset // the training set; nil if this process did not open it
	model  string          // run directory or checkpoint with the final model
	bucket string          // URL to which checkpoints are uploaded, if any
	resume string          // shell command that resumes the run

	assessment *train.Assessment // nil if there is none, or if the log has shown it
}

// printOutcome prints the result of a run, or how to resume it. On a terminal it ends with the command that uses the model. It
// returns an error if a finished run may be missing from its bucket.
func (m *Main) printOutcome(w io.Writer, o outcome) (notUploaded error) {
	row := func(name, value string) {
		if value != "" {
			m.printf(w, "%-14s %s\n", name, value)
		}
	}
	r := o.Result
	row("best epoch", bestEpoch(o.job, r))
	row("positive class", r.PositiveClass)
	row("stopped early", stoppedEarly(o.job, r))
	if !o.Finished {
		m.printf(w, "left at step %d after %s; to resume:\n  %s\n", r.Step, took(o.Took), o.resume)
		return nil
	}
	m.printf(w, "finished at step %d after %s\n", r.Step, took(o.Took))
	row("checkpoint", r.Checkpoint) // empty if an earlier launch wrote it
	if o.bucket != "" && o.Unconfirmed != nil {
		notUploaded = fmt.Errorf("the run is finished, but the upload to %s did not complete: %w\nTo try again:\n  %s", o.bucket, o.Unconfirmed, o.resume)
	} else {
		row("uploaded to", o.bucket)
	}
	row("model SHA-256", r.ModelSHA256)
	var waited []string
	var speedup *train.Speedup // the most recent measurement
	for _, id := range slices.Sorted(maps.Keys(o.Nodes)) {
		n := o.Nodes[id]
		if n.Phases.Compute > 0 {
			waited = append(waited, percent(n.Phases.Waiting())+" on "+id)
		}
		if n.Speedup != nil && (speedup == nil || n.Speedup.Step > speedup.Step) {
			speedup = n.Speedup
		}
	}
	if len(waited) > 0 {
		row("data loading", "wait as a share of step time: "+strings.Join(waited, ", "))
	}
	if speedup != nil {
		row("speedup", speedup.Summary())
		row("advice", speedup.Advice())
	}
	err := writeConfusions(w, r.History, r.ClassNames)
	if a := o.assessment; a != nil {
		for _, c := range a.Comparisons {
			row("saved model", c.String())
		}
		for _, text := range a.Warnings {
			m.printf(w, "warning: %s\n", text)
		}
	}
	if m.interactive(w) {
		use, command := "run inference", "predict %s FILE..."
		switch {
		case o.isChatModel():
			use, command = "chat with it", "generate %s --chat 'Hello'"
		case o.isLanguageModel():
			use, command = "generate text", "generate %s"
		}
		m.printf(w, "\nThe model is saved in %s. To %s:\n  dlnode "+command+"\n", o.model, use, shellText([]string{o.model}))
	}
	return errors.Join(err, notUploaded)
}

// isLanguageModel reports whether the run trained on a corpus, which may be packed.
func (o outcome) isLanguageModel() bool {
	_, corpus := o.job.Data.(*dataset.Corpus)
	return corpus || o.data != nil && o.data.Info().Preprocess != nil && o.data.Info().Preprocess.Windows != nil
}

// isChatModel reports whether the run trained on chats, which may be packed.
func (o outcome) isChatModel() bool {
	_, chats := o.job.Data.(*dataset.Chats)
	return chats || o.data != nil && o.data.Info().Padded && o.data.Info().Sequence
}

// took formats the duration of a run: "8.3s", "2m05s".
func took(t time.Duration) string {
	if t < time.Minute {
		return fmt.Sprintf("%.1fs", t.Seconds())
	}
	return ui.Span(t)
}

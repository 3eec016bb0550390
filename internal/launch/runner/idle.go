package runner

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/ui"
)

// usualMachines is the number of machines from which ReportIdleMachines considers a job parallel enough.
const usualMachines = 8

// ReportIdleMachines logs how many machines the job has work for, if that is fewer than usualMachines. The message is a
// warning if the job has work for only one machine, or for fewer than are expected. The job is not adapted to --listen,
// because the model is a function of the job.
func (r Request) ReportIdleMachines(log *slog.Logger) {
	units := r.Job.Units()
	if units >= max(usualMachines, r.Expect) {
		return
	}
	reason := "a step has " + ui.Plural(units, "microbatch") + " (batch.global / batch.microbatch)"
	if inRounds := r.Job.Sync != nil && r.Job.Sync.LocalSteps > 1; inRounds || units < r.Job.Batch.Microbatches() {
		reason = "it has " + ui.Plural(units, "virtual worker") + " (sync.virtual_workers)"
	}
	if r.Job.Batch.Pooled > 0 {
		reason = "an update pools " + ui.Plural(units, "batch") + " (batch.pooled)"
	}
	machines := max(2, r.Expect)
	if machines <= units {
		log.Info(fmt.Sprintf("the job has work for up to %d machines, because %s; --machines writes one for more", units, reason))
		return
	}
	have := "one machine"
	if units > 1 {
		have = fmt.Sprint(units, " machines")
	}
	log.Warn("the job has work for only " + have + ", because " + reason + r.remedyFor(machines))
}

// forecastTime limits how long WarnOfMisfit reads samples, which may be remote, to count their tokens.
const forecastTime = 5 * time.Second

// WarnOfMisfit warns if the job of a task has no work for some of the expected machines, or would leave most of their
// speed unused.
func (r Request) WarnOfMisfit(ctx context.Context, t *task.Task, log *slog.Logger) {
	if r.Expect > r.Job.Units() {
		r.ReportIdleMachines(log)
		return
	}
	if r.Expect < 2 || r.Draft.IsForMachines() { // such a job has had its forecast, for the link that the user named
		return
	}
	ctx, cancel := context.WithTimeout(ctx, forecastTime)
	defer cancel()
	if misfit, err := draft.Misfit(ctx, t, r.Expect); err != nil {
		log.Info("the speedup of the machines cannot be forecast: " + err.Error())
	} else if misfit != "" {
		log.Warn(misfit + r.remedyFor(r.Expect))
	}
}

// remedyFor returns the end of a warning, which says how to get a job for a number of machines.
func (r Request) remedyFor(machines int) string {
	count := strconv.Itoa(machines)
	successor := r.Draft.Successor()
	if successor.IsZero() || slices.Contains(successor.Words(), "--machines") {
		return "; edit it, or write one with " + advice.Dlnode("init", "DATA").Flag("machines", count).String()
	}
	return ".\n" + advice.To("To train on "+count+" machines, with a new job", successor.Flag("machines", count))
}

// warnOfIdleNodes warns if the job has no work for some of the nodes, and reports whether it has warned.
func (n *node) warnOfIdleNodes(nodes int) bool {
	units := n.Job.Units()
	if nodes > units {
		n.log.Warn(fmt.Sprintf("a step of %s has work for only %s, so %d of the %d will idle; to use all, write a new job with --machines %[4]d",
			n.JobFile, ui.Plural(units, "node"), nodes-units, nodes))
	}
	return nodes > units
}

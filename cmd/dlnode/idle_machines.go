package main

import (
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/launch/ui"
)

// usualMachines is the number of machines for which a job needs no remark.
const usualMachines = 8

// reportIdleMachines says how many machines have work, if a node invites others and they are few. It warns if that is only this one, or
// fewer than are expected. A job never depends on --listen, because the model is a function of the job.
func (n *node) reportIdleMachines() {
	units := n.job.Units()
	if !n.listen || n.joined != nil || units >= max(usualMachines, n.expect) {
		return
	}
	reason := "a step has " + ui.Plural(units, "microbatch") + " (batch.global / batch.microbatch)"
	if units < n.job.Batch.Microbatches() || n.job.Sync != nil && n.job.Sync.LocalSteps > 1 {
		reason = "it has " + ui.Plural(units, "virtual worker") + " (sync.virtual_workers)"
	}
	machines := max(2, n.expect)
	if machines <= units {
		n.out.log.Info(fmt.Sprintf("the job has work for up to %d machines, because %s; --machines writes one for more", units, reason))
		return
	}
	remedy := fmt.Sprintf("; edit it, or write one with 'dlnode init --machines %d'", machines)
	if n.successor != "" && !strings.Contains(n.successor, " --machines ") {
		remedy = fmt.Sprintf(".\nTo train on %d machines, with a new job:\n  %s --machines %[1]d", machines, n.successor)
	}
	have := "one machine"
	if units > 1 {
		have = fmt.Sprint(units, " machines")
	}
	n.out.log.Warn("the job has work for only " + have + ", because " + reason + remedy)
}

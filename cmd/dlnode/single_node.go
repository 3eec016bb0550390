package main

import (
	"fmt"
	"strings"
)

// warnOfSingleNode warns if a node invites machines for which its job has no work. A job never depends on --listen, because the model is a
// function of the job.
func (n *node) warnOfSingleNode() {
	if !n.listen || n.joined != nil {
		return
	}
	reason := "a step has 1 microbatch (batch.global / batch.microbatch)"
	if s := n.job.Sync; s != nil && s.VirtualWorkers == 1 {
		reason = "it has 1 virtual worker (sync.virtual_workers)"
	} else if n.job.Batch.Microbatches() > 1 {
		return
	}
	machines := max(2, n.expect)
	remedy := fmt.Sprintf("; edit it, or write one with 'dlnode init --machines %d'", machines)
	if n.successor != "" && !strings.Contains(n.successor, " --machines ") {
		remedy = fmt.Sprintf(".\nTo train on %d machines, with a new job:\n  %s --machines %[1]d", machines, n.successor)
	}
	n.out.log.Warn("the job has work for only one machine, because " + reason + remedy)
}

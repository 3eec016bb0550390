//go:build unix

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
)

// flipping is a job in which a bit flips at step 100.
func flipping() job {
	return network{samples: 2000, features: 64, units: 64, epochs: ifFull(10, 25), global: 96, micro: 8, every: 500}.job("flips")
}

// A node in which a bit flips is named with evidence, expelled, and joins again; the model is that of a run without faults.
func TestANodeInWhichABitFlipsIsExpelledAndJoinsAgain(t *testing.T) {
	inParallel(t)
	for i, what := range ifFull([]string{"parameter"}, []string{"parameter", "slot", "exponent", "gradient", "gradients"}) {
		t.Run(what, func(t *testing.T) {
			f := newRun(t, flipping())
			nodes := slices.Repeat([]rig.Node{{Flags: []string{"--min-nodes", "3"}}}, 3) // the others wait for the node
			nodes[i%3].Env = []string{"DLNODE_FLIP=" + what + "@100"}
			faulty := f.launchEach(nodes...)[i%3].ID
			f.finish()
			if !strings.HasPrefix(what, "gradient") { // else the journals have steps from before the rollback
				f.audit()
			}
			fault, back := f.fault(faulty)
			if fault.Step < 100 || !strings.HasPrefix(fault.Text, faulty+" compute") && !strings.HasPrefix(fault.Text, "the state of "+faulty+" differs") {
				t.Errorf("the evidence is %q, at step %d", fault.Text, fault.Step)
			}
			if back == 0 {
				t.Errorf("%s does not join again", faulty)
			}
			t.Logf("flipped at step 100, detected at step %d, joined again at step %d: %s", fault.Step, back, fault.Text)
		})
	}
}

// fault returns the other nodes' record of a node's fault, and the first step that the node completed after it was expelled.
func (f *fleet) fault(faulty string) (fault journal.Record, back uint64) {
	f.t.Helper()
	expelled := false
	for _, r := range f.timeline().Records {
		switch {
		case r.Node != faulty && r.EventKind() == report.EventFault && r.About == faulty:
			fault = *r
		case r.Node == faulty && r.EventKind() == report.EventExpelled:
			expelled = true
		case r.Node == faulty && expelled && r.T == "step" && back == 0:
			back = r.Step
		}
	}
	return fault, back
}

// Two nodes that differ stop, as neither can know which is right.
func TestTwoNodesThatDifferStop(t *testing.T) {
	inParallel(t)
	for _, p := range newFleet(t, flipping()).launchEach(rig.Node{Env: []string{"DLNODE_FLIP=parameter@100"}}, rig.Node{}) {
		code, reason := p.exit(), p.Output().Result.Error
		if code != 5 || !strings.Contains(reason, "node-1") || !strings.Contains(reason, "node-2") {
			t.Errorf("%s ends with %d: %s", p.ID, code, reason)
		}
	}
}

package rig

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// Outcome is the result of a job, which must be the same on every node and in every run.
type Outcome struct {
	Model      string `json:"model_sha256"`
	State      string `json:"state_sha256"`
	Step       uint64 `json:"step"`
	Transition uint64 `json:"transition"` // the last state version
}

// OutcomeOf returns the Outcome that a process has reported.
func OutcomeOf(r train.Result) Outcome {
	return Outcome{r.ModelSHA256, r.StateSHA256, r.Step, r.Transition}
}

// Run is what the journals of a whole run must add up to.
type Run struct {
	Versions     uint64 // the last state version
	Microbatches int    // in a full step
	Samples      int    // in an epoch
}

// Check returns the problems that the journals of a run show: a process went back to an earlier state version, or an epoch
// did not use each sample once, or what CheckResumed finds.
func Check(t *journal.Timeline, r Run) []string {
	return slices.Concat(wentBack(t), CheckResumed(t, r), wrongEpochs(t, r.Samples))
}

// CheckResumed is Check for a run that continued from a checkpoint after all nodes had died, and so computed some steps
// twice. It finds corrupt lines, missing state versions, different states of one version, and microbatches computed twice.
func CheckResumed(t *journal.Timeline, r Run) (bad []string) {
	for _, flaw := range t.Flaws() {
		bad = append(bad, flaw.String())
	}
	return slices.Concat(bad, incomplete(t, r.Versions), computedTwice(t, r.Microbatches))
}

// wentBack finds processes whose state version decreased without a rollback.
func wentBack(t *journal.Timeline) (bad []string) {
	for _, p := range t.Processes {
		var last uint64
		for _, r := range p.Records {
			switch {
			case r.EventKind() == report.EventRollback:
				last = 0
			case r.T == "step":
				if r.Transition <= last {
					bad = append(bad, fmt.Sprintf("%s went back from state version %d to %d", p.Node, last, r.Transition))
				}
				last = r.Transition
			}
		}
	}
	return bad
}

func incomplete(t *journal.Timeline, versions uint64) (bad []string) {
	digests := map[uint64]string{}
	for _, r := range Steps(t.Records) {
		if d, ok := digests[r.Transition]; ok && d != r.Watch {
			bad = append(bad, fmt.Sprintf("%s has a different state at version %d", r.Node, r.Transition))
		}
		digests[r.Transition] = r.Watch
	}
	for v := uint64(1); v <= versions; v++ {
		if _, ok := digests[v]; !ok {
			bad = append(bad, fmt.Sprintf("state version %d is in no journal", v))
		}
	}
	return bad
}

// attempt identifies a completed all-reduce. Both sides of a network partition can compute the same step.
type attempt struct {
	version uint64
	view    string
}

// computedTwice checks that the ranks of a step computed disjoint sets of microbatches. A step belongs to the view that
// the process entered last.
func computedTwice(t *journal.Timeline, microbatches int) (bad []string) {
	ranks := map[attempt][]*journal.Record{}
	for _, p := range t.Processes {
		view := ""
		for _, r := range p.Records {
			switch {
			case r.T == "event" && r.View != "":
				view = r.View
			case r.IsUpdate():
				a := attempt{r.Transition, view}
				ranks[a] = append(ranks[a], r)
			}
		}
	}
	whole := 0
	for a, rs := range ranks {
		var all []int
		valid := true
		for _, r := range rs {
			units, ok := journal.UnitsOf(r, microbatches)
			all, valid = append(all, units...), valid && ok
		}
		slices.Sort(all)
		computed := len(all)
		if !valid || len(slices.Compact(all)) < computed {
			bad = append(bad, fmt.Sprintf("state version %d, view %s: microbatches computed twice: %d of %d", a.version, a.view, computed, microbatches))
		}
		if len(rs) == rs[0].World && computed == microbatches {
			whole++
		}
	}
	if whole == 0 {
		bad = append(bad, "no step shows all of its microbatches")
	}
	return bad
}

// wrongEpochs finds epochs that did not use the given number of samples.
func wrongEpochs(t *journal.Timeline, samples int) (bad []string) {
	used := map[uint64]uint64{} // samples, by state version
	ends := map[uint64]bool{}   // state versions that end an epoch
	for _, r := range Steps(t.Records) {
		switch step.Kind(r.Kind) {
		case step.Update:
			used[r.Transition] = r.Samples
		case step.Evaluate:
			ends[r.Transition] = true
		}
	}
	var sum uint64
	for v := uint64(1); v <= uint64(len(used)+len(ends)); v++ {
		sum += used[v]
		if ends[v] && v > 1 { // a period is scored before it is learned
			if sum != uint64(samples) {
				bad = append(bad, fmt.Sprintf("the epoch that ends with state version %d used %d samples, want %d", v, sum, samples))
			}
			sum = 0
		}
	}
	return bad
}

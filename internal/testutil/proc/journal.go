package proc

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train/report"
)

// Incarnation is what one process wrote into its node's journal.
type Incarnation struct {
	Node    string
	Records []journal.Record
}

// ReadJournals reads the journals of the given nodes, each in the subdirectory of dir with its name. A node that was killed early may have
// none. flaws lists the corrupt lines of all journals in dir.
func ReadJournals(dir string, nodes []string) (all []Incarnation, flaws []journal.Flaw, err error) {
	m, byNode := journal.NewMerger(dir), map[string][]Incarnation{}
	if err := m.ReadAll(func(s *journal.Source, r *journal.Record) {
		id := filepath.Base(s.Dir)
		if r.T == "open" || byNode[id] == nil {
			byNode[id] = append(byNode[id], Incarnation{Node: id})
		}
		last := &byNode[id][len(byNode[id])-1]
		last.Records = append(last.Records, *r)
	}); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for _, id := range nodes {
		all = append(all, byNode[id]...)
	}
	return all, m.Flaws(), nil
}

// Steps calls visit with the record of each state version that the process reached by itself.
func (i Incarnation) Steps(visit func(journal.Record)) {
	for _, r := range i.Records {
		if r.T == "step" {
			visit(r)
		}
	}
}

// Run is what the journals of a whole run must add up to.
type Run struct {
	Versions     uint64 // the last state version
	Microbatches int    // in a full step
	Samples      int    // in an epoch
}

// Check returns the problems that the journals of a run show: a process went back to an earlier state version, or an epoch
// did not use each sample once, or what CheckResumed finds.
func Check(all []Incarnation, r Run) []string {
	return slices.Concat(wentBack(all), CheckResumed(all, r), wrongEpochs(all, r.Samples))
}

// CheckResumed is Check for a run that continued from a checkpoint after all nodes had died, and so computed some steps
// twice. It finds missing state versions, different states of one version, and microbatches computed twice.
func CheckResumed(all []Incarnation, r Run) []string {
	return slices.Concat(incomplete(all, r.Versions), computedTwice(all, r.Microbatches))
}

// wentBack finds processes whose state version decreased without a rollback.
func wentBack(all []Incarnation) (bad []string) {
	for _, i := range all {
		var last uint64
		for _, r := range i.Records {
			switch {
			case r.EventKind() == report.EventRollback:
				last = 0
			case r.T == "step":
				if r.Transition <= last {
					bad = append(bad, fmt.Sprintf("%s went back from state version %d to %d", i.Node, last, r.Transition))
				}
				last = r.Transition
			}
		}
	}
	return bad
}

func incomplete(all []Incarnation, versions uint64) (bad []string) {
	digests := map[uint64]string{}
	for _, i := range all {
		i.Steps(func(r journal.Record) {
			if d, ok := digests[r.Transition]; ok && d != r.Watch {
				bad = append(bad, fmt.Sprintf("%s has a different state at version %d", i.Node, r.Transition))
			}
			digests[r.Transition] = r.Watch
		})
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

// computedTwice checks that the ranks of a step computed disjoint ranges of microbatches. A step belongs to the view that
// the process entered last.
func computedTwice(all []Incarnation, microbatches int) (bad []string) {
	ranks := map[attempt][]journal.Record{}
	for _, i := range all {
		view := ""
		for _, r := range i.Records {
			switch {
			case r.T == "event" && r.View != "":
				view = r.View
			case r.T == "step" && r.Kind == string(step.Update):
				a := attempt{r.Transition, view}
				ranks[a] = append(ranks[a], r)
			}
		}
	}
	whole := 0
	for a, rs := range ranks {
		computed, at, overlap := 0, 0, false
		slices.SortFunc(rs, func(a, b journal.Record) int { return a.Lo - b.Lo })
		for _, r := range rs {
			overlap = overlap || r.Hi > r.Lo && r.Lo < at
			at = max(at, r.Hi)
			computed += r.Hi - r.Lo
		}
		if overlap || computed > microbatches {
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
func wrongEpochs(all []Incarnation, samples int) (bad []string) {
	used := map[uint64]uint64{} // samples, by state version
	ends := map[uint64]bool{}   // state versions that end an epoch
	for _, i := range all {
		i.Steps(func(r journal.Record) {
			switch r.Kind {
			case string(step.Update):
				used[r.Transition] = r.Samples
			case string(step.Evaluate):
				ends[r.Transition] = true
			}
		})
	}
	var sum uint64
	for v := uint64(1); v <= uint64(len(used)+len(ends)); v++ {
		sum += used[v]
		if ends[v] {
			if sum != uint64(samples) {
				bad = append(bad, fmt.Sprintf("the epoch that ends with state version %d used %d samples, want %d", v, sum, samples))
			}
			sum = 0
		}
	}
	return bad
}

// Recovery is how long the other nodes needed after a fault.
type Recovery struct {
	Known []time.Duration // until each of them knew of the loss
	Next  time.Duration   // until the first of them completed a step without the victims
	OK    bool            // a node reported the loss and completed a step
}

// RecoveryFrom measures how the other nodes recovered after victims were killed.
func RecoveryFrom(all []Incarnation, killed time.Time, victims ...string) (rec Recovery) {
	for _, i := range all {
		event, known, ok := i.lost(killed, victims)
		if !ok {
			continue
		}
		rec.Known = append(rec.Known, known.Sub(killed))
		i.Steps(func(r journal.Record) {
			if took := r.Time.Sub(killed); r.Time.After(killed) && r.Generation >= event.Generation && (!rec.OK || took < rec.Next) {
				rec.Next, rec.OK = took, true
			}
		})
	}
	return rec
}

// lost returns the first loss of a victim that the process reported after a moment, and when the process knew of it. A
// process that started later lost nothing.
func (i Incarnation) lost(after time.Time, victims []string) (event journal.Record, known time.Time, ok bool) {
	if i.Records[0].Time.After(after) {
		return journal.Record{}, time.Time{}, false
	}
	for _, r := range i.Records {
		known = r.Time.Add(-time.Duration(r.Millis * float64(time.Millisecond)))
		name, _, _ := strings.Cut(r.About, " ") // "the ring"; older versions wrote "node-1 (coordinator)"
		if r.EventKind() == report.EventLost && known.After(after) && (name == "the" || slices.Contains(victims, name)) {
			return r, known, true
		}
	}
	return journal.Record{}, time.Time{}, false
}

// StepTimes returns when steps were completed, in order.
func StepTimes(all []Incarnation) (times []time.Time) {
	for _, i := range all {
		i.Steps(func(r journal.Record) { times = append(times, r.Time) })
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

// LongestPause returns the longest time in which no node completed a step.
func LongestPause(all []Incarnation) (longest time.Duration) {
	times := StepTimes(all)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

// ViewPauses returns, for each change of view, how long no node completed a step, by the kind of event that began the view.
func ViewPauses(all []Incarnation) map[string][]time.Duration {
	ends, begins := map[uint64]time.Time{}, map[uint64]time.Time{}
	kinds := map[uint64]string{}
	for _, i := range all {
		for _, r := range i.Records {
			switch {
			case slices.Contains([]report.EventKind{report.EventLost, report.EventLeft, report.EventJoined}, r.EventKind()):
				kinds[r.Generation] = r.Kind
			case r.T == "step":
				if b, ok := begins[r.Generation]; !ok || r.Time.Before(b) {
					begins[r.Generation] = r.Time
				}
				if r.Time.After(ends[r.Generation]) {
					ends[r.Generation] = r.Time
				}
			}
		}
	}
	out := map[string][]time.Duration{}
	last := time.Time{}
	for _, g := range slices.Sorted(maps.Keys(begins)) {
		if kind := kinds[g]; kind != "" && !last.IsZero() {
			out[kind] = append(out[kind], begins[g].Sub(last))
		}
		last = ends[g]
	}
	return out
}

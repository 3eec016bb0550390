package chaos

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(ms int) time.Time { return begin.Add(time.Duration(ms) * time.Millisecond) }

// process returns the journal of a process.
func process(node string, entries ...[]journal.Record) *journal.Process {
	p := &journal.Process{Source: &journal.Source{Node: node}}
	for _, r := range slices.Concat(entries...) {
		r.Node, p.Last = node, r.Time
		p.Records = append(p.Records, &r)
	}
	return p
}

func timeline(all ...*journal.Process) *journal.Timeline {
	t := &journal.Timeline{Merger: &journal.Merger{Processes: all}}
	for _, p := range all {
		t.Records = append(t.Records, p.Records...)
	}
	slices.SortStableFunc(t.Records, func(a, b *journal.Record) int { return a.Time.Compare(b.Time) })
	return t
}

func stepping(generation uint64, from, to int) (all []journal.Record) {
	for ms := from; ms <= to; ms += 10 {
		all = append(all, journal.Record{T: "step", Kind: "update", Time: at(ms), Generation: generation})
	}
	return all
}

func opening(kind string, generation uint64, ms, after int) []journal.Record {
	return []journal.Record{{T: "event", Kind: kind, Time: at(ms), Generation: generation, View: fmt.Sprint(generation), Millis: float64(after)}}
}

// killed is a run in which node-3 is killed at 1000 ms. The others know after 30 and 50 ms, complete a step after 80 and 90, and
// node-3 joins again at 2000.
func killed() *journal.Timeline {
	return timeline(
		process("node-1", opening("view", 1, 0, 0), stepping(1, 10, 1000), opening("lost", 2, 1070, 40), stepping(2, 1080, 1990), opening("joined", 3, 2010, 5), stepping(3, 2040, 3000)),
		process("node-2", opening("view", 1, 0, 0), stepping(1, 10, 990), opening("lost", 2, 1060, 10), stepping(2, 1090, 1990), opening("joined", 3, 2010, 5), stepping(3, 2050, 3000)),
		process("node-3", opening("view", 1, 0, 0), stepping(1, 10, 990)),
		process("node-3", opening("view", 3, 2010, 0), stepping(3, 2040, 3000)),
	)
}

func TestCostOfAKill(t *testing.T) {
	x := &Played{Fault: Fault{N: 1, Kind: Kill}, Victims: []string{"node-3"}, Start: at(1000), End: at(1500)}
	got := costs([]*Played{x}, killed(), 3)
	want := Cost{Fault: 1, Kind: Kill, Role: "worker", Lost: true, Known: 30 * time.Millisecond, Next: 80 * time.Millisecond, Gap: 80 * time.Millisecond, Alone: true, Whole: true, Back: 510 * time.Millisecond}
	if len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	js := joins([]*Played{x}, killed(), 10*time.Millisecond)
	if len(js) != 1 || js[0].Pause != 40*time.Millisecond || !js[0].Alone {
		t.Errorf("joins: %+v, want one pause of 40 ms", js)
	}
}

func TestAFaultWithoutALossCostsAGap(t *testing.T) {
	all := timeline(
		process("node-1", opening("view", 1, 0, 0), stepping(1, 10, 1000), stepping(1, 1400, 3000)),
		process("node-2", opening("view", 1, 0, 0), stepping(1, 10, 1000), stepping(1, 1400, 3000)),
	)
	x := &Played{Fault: Fault{N: 4, Kind: Pause}, Victims: []string{"node-2"}, Start: at(995), End: at(1390)}
	got := costs([]*Played{x}, all, 2)
	want := Cost{Fault: 4, Kind: Pause, Role: "worker", Gap: 400 * time.Millisecond, Alone: true, Whole: true}
	if len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAPartitionHasTwoCosts(t *testing.T) {
	side := func(node string, next int) *journal.Process {
		return process(node, opening("view", 1, 0, 0), stepping(1, 10, 1000), opening("lost", 2, next-10, 20), stepping(2, next, 4000))
	}
	x := &Played{Fault: Fault{N: 2, Kind: Partition}, Victims: []string{"node-3"}, Start: at(1000), End: at(3500), WasCoordinator: true}
	got := costs([]*Played{x}, timeline(side("node-1", 3000), side("node-2", 3100), side("node-3", 2800)), 3)
	next := []time.Duration{got[0].Next, got[1].Next}
	if slices.Sort(next); len(got) != 2 || next[0] != 1800*time.Millisecond || next[1] != 2*time.Second {
		t.Errorf("got %+v", got)
	}
}

func TestOverlappingFaultsAreNotAlone(t *testing.T) {
	kill := &Played{Fault: Fault{N: 1, Kind: Kill}, Victims: []string{"node-3"}, Start: at(1000), End: at(1500)}
	for _, other := range []struct {
		start, end int
		alone      bool
	}{
		{100, 300, true}, // ends before the kill
		{1050, 1060, false},
		{1100, 1200, true}, // begins after the recovery
	} {
		y := &Played{Fault: Fault{N: 2, Kind: Starve}, Victims: []string{"node-2"}, Start: at(other.start), End: at(other.end)}
		if got := costs([]*Played{kill, y}, killed(), 3)[0].Alone; got != other.alone {
			t.Errorf("a fault from %d to %d ms: the kill at 1000 is alone: %v", other.start, other.end, got)
		}
	}
}

func TestAFaultInADividedClusterIsNotAlone(t *testing.T) {
	for when, alone := range map[int]bool{500: true, 1500: false, 2500: true} {
		x := &Played{Fault: Fault{N: 1, Kind: Pause}, Victims: []string{"node-2"}, Start: at(when), End: at(when + 10)}
		if got := costs([]*Played{x}, killed(), 3)[0].Alone; got != alone {
			t.Errorf("a pause at %d ms is alone: %v", when, got)
		}
	}
}

func TestTheLossOfAnotherNodeIsNotCounted(t *testing.T) {
	all := killed()
	for _, r := range all.Records {
		if r.Kind == "lost" {
			r.About = "node-3, node-1"
		}
	}
	for victim, lost := range map[string]bool{"node-3": true, "node-1": true, "node-2": false} {
		x := &Played{Fault: Fault{N: 1, Kind: Freeze}, Victims: []string{victim}, Start: at(1000), End: at(1500)}
		if got := costs([]*Played{x}, all, 3)[0].Lost; got != lost {
			t.Errorf("%s is lost: %v", victim, got)
		}
	}
}

func TestAnOutOfMemoryKillIsDatedByTheJournal(t *testing.T) {
	x := &Played{Fault: Fault{Kind: OutOfMem}, Victims: []string{"node-3"}, Start: at(700), Noticed: at(1015), End: at(1500)}
	dateDeaths([]*Played{x}, killed())
	if !x.Start.Equal(at(990)) {
		t.Errorf("dated %v after the beginning, want 990 ms", x.Start.Sub(begin))
	}
}

func TestReport(t *testing.T) {
	r := &Report{Options: options(1), Played: []*Played{{Fault: Fault{N: 1, Kind: Kill}, Victims: []string{"node-3"}, Start: at(1000), End: at(1500)}}, Took: time.Second}
	r.Nodes, r.Usual = 3, 10*time.Millisecond
	r.measure(killed())
	r.Want = rig.Outcome{Model: "abc"}
	r.Outcomes = []NodeOutcome{{"node-1", r.Want}}
	var out bytes.Buffer
	if err := r.Write(&out); err != nil {
		t.Fatal(err)
	}
	fields := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"kill, worker 1 1 30 30 30 80 80 80 80 80 80 510 510 510", "kill to the next step, p50 80 ms, limit 500 ms, n = 1: met",
		"freeze to the next step, p99 0 ms, limit 5000 ms, n = 0: not measured", "p50 40 ms, p99 40 ms, max 40 ms (n = 1)", "abc node-1 equal",
	} {
		if !strings.Contains(fields, want) {
			t.Errorf("the report is missing %q:\n%s", want, out.String())
		}
	}
	r.Problems = []string{"something"}
	out.Reset()
	if err := r.Write(&out); err != nil || strings.Contains(out.String(), "equal") {
		t.Errorf("%v\n%s", err, out.String())
	}
}

func TestGrowthIsReported(t *testing.T) {
	before := []Usage{{RSS: 100 << 20, Files: 20, Threads: 10, Goroutines: 100}}
	for _, after := range []Usage{{RSS: 290 << 20, Files: 20}, {RSS: 100 << 20, Files: 40}, {Threads: 30}, {Goroutines: 200}} {
		if bad := grown(before, []Usage{before[0], after}); len(bad) != 1 {
			t.Errorf("%+v after %+v: %v", after, before, bad)
		}
	}
	if bad := grown(before, before); len(bad) > 0 {
		t.Error(bad)
	}
}

func TestAPauseForUnreadOutputIsAProblem(t *testing.T) {
	unread := &Played{Fault: Fault{N: 1, Kind: Unread, Lasts: 4 * time.Second}, Victims: []string{"node-1"}, Start: at(0), End: at(4000)}
	freeze := &Played{Fault: Fault{N: 2, Kind: Freeze}, Start: at(3500), End: at(7000)}
	for _, c := range []struct {
		played   []*Played
		gap      time.Duration
		problems int
	}{
		{[]*Played{unread}, 100 * time.Millisecond, 0},
		{[]*Played{unread}, 3 * time.Second, 1},
		{[]*Played{unread, freeze}, 3 * time.Second, 0},
	} {
		if got := pausesForOutput(c.played, []Cost{{Fault: 1, Gap: c.gap, Alone: true}}); len(got) != c.problems {
			t.Errorf("a pause of %v with %d faults: %q", c.gap, len(c.played), got)
		}
	}
}

package chaos

import (
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/proc"
	"github.com/dlnode/dlnode/train/report"
)

// Played is a fault that was injected.
type Played struct {
	Fault
	Victims        []string  `json:"victims"` // nodes that the others may lose: one, both of a pair, or one side
	WasCoordinator bool      `json:"was_coordinator"`
	Start          time.Time `json:"start"`
	End            time.Time `json:"end"`                // or when the process was started again; zero if the run ended before
	Noticed        time.Time `json:"noticed,omitzero"`   // of faults that end the process: when that was seen
	Survived       bool      `json:"survived,omitempty"` // OutOfMem: the kernel did not kill the process in time
}

// Cost is the time that a fault cost the other nodes. A Partition has two, one for each side.
type Cost struct {
	Fault int           `json:"fault"` // its number
	Kind  Kind          `json:"kind"`
	Role  string        `json:"role"`         // of the victim at that time: coordinator or worker
	Lost  bool          `json:"lost"`         // a view ended because of it; if not, the next two are 0
	Known time.Duration `json:"known_ns"`     // until the first of the others knew that the view was over
	Next  time.Duration `json:"next_step_ns"` // until the first of them completed a step in another view
	Gap   time.Duration `json:"gap_ns"`       // longest time without a step of any of them
	Alone bool          `json:"alone"`        // all nodes were in one view when it began, and no other fault was active until the next step
	Whole bool          `json:"whole"`        // all nodes were in one view again before the next fault
	Back  time.Duration `json:"back_ns"`      // if Whole: from the fault's end until then
}

// moment is a journal entry that begins a view or completes a step.
type moment struct {
	at         time.Time
	known      time.Time        // of an opening: when the node knew that the view before was over
	opening    report.EventKind // kind of the event that began a view; "" for a step
	about      []string         // of an opening: the nodes in the event
	generation uint64
	view       string
}

// losses are the kinds of events that start a view after a fault.
var losses = []report.EventKind{report.EventLost, report.EventLink}

// trackOf returns the moments of each node by time.
func trackOf(all []proc.Incarnation) map[string][]moment {
	track := map[string][]moment{}
	for _, l := range all {
		for _, r := range l.Records {
			m := moment{at: r.Time, known: r.Time.Add(-time.Duration(r.Millis * float64(time.Millisecond))), generation: r.Generation, view: r.View}
			switch opening, _ := journal.Opening(r.EventKind(), r.About); {
			case opening:
				m.opening, m.about = r.EventKind(), namesIn(r.About)
			case r.T != "step":
				continue
			}
			track[l.Node] = append(track[l.Node], m)
		}
	}
	for _, ms := range track {
		slices.SortStableFunc(ms, func(a, b moment) int { return a.at.Compare(b.at) })
	}
	return track
}

// namesIn returns the names in the text of an event: "node-1 (coordinator), node-2", "the ring".
func namesIn(about string) (names []string) {
	for part := range strings.SplitSeq(about, ", ") {
		name, _, _ := strings.Cut(part, " ")
		names = append(names, name)
	}
	return names
}

// costs returns the cost of each fault.
func costs(played []*Played, track map[string][]moment) (all []Cost) {
	whole := wholeTimes(track)
	for _, x := range played {
		interferes := func(from, to time.Time) bool {
			return slices.ContainsFunc(played, func(y *Played) bool { return y != x && y.active(from, to) })
		}
		for _, left := range leftBehind(x, track) {
			c := costOf(x, left, lastEffect(x, played))
			c.Alone = whole.at(x.Start) && !interferes(x.Start, x.Start.Add(max(c.Known, c.Next, c.Gap)))
			if back, ok := whole.after(x.End); ok && !x.End.IsZero() && !interferes(x.Start, back) {
				c.Whole, c.Back = true, max(0, back.Sub(x.End))
			}
			all = append(all, c)
		}
	}
	return all
}

// wholes are the times in which all nodes were in one view by their journals.
type wholes []struct{ from, to time.Time }

func wholeTimes(track map[string][]moment) (all wholes) {
	type turn struct {
		moment
		node string
	}
	var turns []turn
	for node, ms := range track {
		for _, m := range ms {
			if m.opening != "" {
				turns = append(turns, turn{m, node})
			}
		}
	}
	slices.SortStableFunc(turns, func(a, b turn) int { return a.at.Compare(b.at) })
	in := map[string]string{} // node to view
	for _, t := range turns {
		if n := len(all); n > 0 && all[n-1].to.IsZero() {
			all[n-1].to = t.at
		}
		in[t.node] = t.view
		same := len(in) == len(track)
		for _, view := range in {
			same = same && view == t.view
		}
		if same {
			all = append(all, struct{ from, to time.Time }{from: t.at})
		}
	}
	return all
}

func (w wholes) at(t time.Time) bool {
	for _, x := range w {
		if !x.from.After(t) && (x.to.IsZero() || x.to.After(t)) {
			return true
		}
	}
	return false
}

// after returns the first time from t on at which all nodes were in one view.
func (w wholes) after(t time.Time) (at time.Time, ok bool) {
	for _, x := range w {
		if x.to.IsZero() || x.to.After(t) {
			return x.from, true
		}
	}
	return at, false
}

// leftBehind returns the nodes that lose the victims, and for a Partition also the victims, which lose the others.
func leftBehind(x *Played, track map[string][]moment) []left {
	var others, victims left
	for node, ms := range track {
		if slices.Contains(x.Victims, node) {
			victims.tracks = append(victims.tracks, ms)
			others.lose = append(others.lose, node)
		} else {
			others.tracks = append(others.tracks, ms)
			victims.lose = append(victims.lose, node)
		}
	}
	if x.Kind == Partition {
		return []left{others, victims}
	}
	return []left{others}
}

// left has the tracks of some nodes, and the names of the nodes they lose.
type left struct {
	tracks [][]moment
	lose   []string
}

// matches reports whether an opening names a node that they lose, or names none.
func (l left) matches(m moment) bool {
	return slices.ContainsFunc(m.about, func(name string) bool {
		return name == "" || name == "the" || slices.Contains(l.lose, name)
	})
}

// active reports whether a fault lasts at some time between from and to.
func (x *Played) active(from, to time.Time) bool {
	return x.Start.Before(to) && (x.End.IsZero() || x.End.After(from))
}

// hindsight is how long after its end a fault may still cause a loss, as a node may be waiting for the answer to a ping.
const hindsight = 2 * time.Second

// lastEffect returns until when a loss is counted as caused by a fault: at most until the next fault of the same node.
func lastEffect(x *Played, played []*Played) time.Time {
	until := x.End.Add(hindsight)
	if x.End.IsZero() {
		until = x.Start.Add(time.Minute)
	}
	for _, y := range played {
		same := slices.ContainsFunc(y.Victims, func(node string) bool { return slices.Contains(x.Victims, node) })
		if same && y.Start.After(x.Start) && y.Start.Before(until) {
			until = y.Start
		}
	}
	return until
}

func costOf(x *Played, l left, until time.Time) Cost {
	c := Cost{Fault: x.N, Kind: x.Kind, Role: "worker"}
	if x.WasCoordinator {
		c.Role = "coordinator"
	}
	for _, ms := range l.tracks {
		known, next, ok := recovered(ms, l, x.Start, until)
		if !ok {
			continue
		}
		if !c.Lost || known < c.Known {
			c.Known = known
		}
		if !c.Lost || next < c.Next {
			c.Next = next
		}
		c.Lost = true
	}
	end := x.Start.Add(max(c.Next, x.End.Sub(x.Start)))
	c.Gap = longestGap(l.tracks, x.Start, end)
	return c
}

// recovered finds the first view of a node that began with a loss after the fault, and the next step. It returns the times
// from the fault until the node knew and until that step.
func recovered(ms []moment, l left, start, until time.Time) (known, next time.Duration, ok bool) {
	i, _ := slices.BinarySearchFunc(ms, start, func(m moment, t time.Time) int { return m.at.Compare(t) })
	lost := -1
	for ; i < len(ms); i++ {
		switch m := ms[i]; {
		case lost < 0 && m.known.After(until):
			return 0, 0, false
		case lost < 0 && slices.Contains(losses, m.opening) && l.matches(m):
			lost = i
		case lost >= 0 && m.opening == "" && m.generation >= ms[lost].generation:
			known := ms[lost].known
			if !known.After(start) { // the view before was over already, for another reason
				known = ms[lost].at
			}
			return known.Sub(start), m.at.Sub(start), true
		}
	}
	return 0, 0, false
}

// longestGap returns the longest time without a step of any of some nodes that begins between start and end.
func longestGap(tracks [][]moment, start, end time.Time) (longest time.Duration) {
	var steps []time.Time
	for _, ms := range tracks {
		i, _ := slices.BinarySearchFunc(ms, start, func(m moment, t time.Time) int { return m.at.Compare(t) })
		for ; i < len(ms); i++ {
			if ms[i].opening == "" {
				steps = append(steps, ms[i].at)
				if ms[i].at.After(end) {
					break
				}
			}
		}
	}
	slices.SortFunc(steps, time.Time.Compare)
	last := start
	for _, at := range steps {
		if last.After(end) {
			break
		}
		longest = max(longest, at.Sub(last))
		last = at
	}
	return longest
}

// Join is the pause in the other nodes' steps when a node joined, beyond the time of a usual step.
type Join struct {
	At    time.Time     `json:"at"`
	Pause time.Duration `json:"pause_ns"`
	Alone bool          `json:"alone"` // no fault was active
}

// joins finds the views that began with a join.
func joins(played []*Played, track map[string][]moment, usual time.Duration) (all []Join) {
	type view struct {
		generation uint64
		second     int64 // two halves of a cut network may have views of one generation
	}
	seen := map[view]int{}
	for _, ms := range track {
		var last time.Time // step
		for i, m := range ms {
			if m.opening == "" {
				last = m.at
			}
			if m.opening != report.EventJoined || last.IsZero() {
				continue
			}
			k := slices.IndexFunc(ms[i:], func(n moment) bool { return n.opening == "" && n.generation >= m.generation })
			if k < 0 || slices.ContainsFunc(ms[i+1:i+k], func(n moment) bool { return n.opening != "" }) {
				continue // no step in this view
			}
			next := ms[i+k].at
			j := Join{At: m.at, Pause: max(0, next.Sub(last)-usual)}
			j.Alone = !slices.ContainsFunc(played, func(x *Played) bool { return x.active(last, next) })
			key := view{m.generation, m.at.Unix() / 10}
			if at, ok := seen[key]; ok {
				all[at].Pause = min(all[at].Pause, j.Pause) // the joined node itself took longer
				continue
			}
			seen[key] = len(all)
			all = append(all, j)
		}
	}
	slices.SortFunc(all, func(a, b Join) int { return a.At.Compare(b.At) })
	return all
}

// usualStep returns the median time between two steps of a node in one view.
func usualStep(track map[string][]moment) time.Duration {
	var gaps []time.Duration
	for _, ms := range track {
		for i := 1; i < len(ms); i++ {
			if a, b := ms[i-1], ms[i]; a.opening == "" && b.opening == "" && a.generation == b.generation {
				gaps = append(gaps, b.at.Sub(a.at))
			}
		}
	}
	return proc.Quantile(gaps, 0.5)
}

// dateDeaths sets the time at which the kernel killed processes for lack of memory to the last entry of their journals. Nodes
// write their journals every 50 ms, so the time is early by at most that much.
func dateDeaths(played []*Played, track map[string][]moment) {
	for _, x := range played {
		if x.Kind != OutOfMem || x.Survived {
			continue
		}
		ms := track[x.Victims[0]]
		i, _ := slices.BinarySearchFunc(ms, x.Noticed, func(m moment, t time.Time) int { return m.at.Compare(t) })
		if i > 0 && ms[i-1].at.After(x.Start) {
			x.Start = ms[i-1].at
		}
	}
}

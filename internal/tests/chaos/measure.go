package chaos

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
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

	victim int // from 0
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

// measure finds the costs of the played faults and the joins in the journals. Usual must be set.
func (r *Report) measure(t *journal.Timeline) {
	dateDeaths(r.Played, t)
	r.Costs, r.Joins = costs(r.Played, t, r.Nodes), joins(r.Played, t, r.Usual)
}

// costs returns the cost of each fault.
func costs(played []*Played, t *journal.Timeline, nodes int) (all []Cost) {
	views := rig.Views(t)
	whole := wholeTimes(views, nodes)
	for _, x := range played {
		interferes := func(to time.Time) bool {
			return slices.ContainsFunc(played, func(y *Played) bool { return y != x && y.active(x.Start, to) })
		}
		for _, lost := range x.sides(nodes) {
			c := Cost{Fault: x.N, Kind: x.Kind, Role: "worker"}
			if x.WasCoordinator {
				c.Role = "coordinator"
			}
			if r := rig.RecoveryFrom(views, x.Start, lastEffect(x, played), lost...); len(r.Next) > 0 {
				c.Lost, c.Known, c.Next = true, slices.Min(r.Known), slices.Min(r.Next)
			}
			c.Gap = rig.LongestPause(t, x.Start, x.Start.Add(max(c.Next, x.End.Sub(x.Start))), lost...)
			since, ok := whole.after(x.Start)
			c.Alone = ok && !since.After(x.Start) && !interferes(x.Start.Add(max(c.Known, c.Next, c.Gap)))
			if back, ok := whole.after(x.End); ok && !x.End.IsZero() && !interferes(back) {
				c.Whole, c.Back = true, max(0, back.Sub(x.End))
			}
			all = append(all, c)
		}
	}
	return all
}

// pausesForOutput describes each Unread fault during which the other nodes made no step for half of its time, if no other fault can
// be the cause.
func pausesForOutput(played []*Played, costs []Cost) (bad []string) {
	for _, c := range costs {
		x := played[slices.IndexFunc(played, func(x *Played) bool { return x.N == c.Fault })]
		overlaps := func(y *Played) bool { return y != x && y.active(x.Start, x.End) }
		if x.Kind == Unread && c.Alone && c.Gap > x.Lasts/2 && !slices.ContainsFunc(played, overlaps) {
			bad = append(bad, fmt.Sprintf("fault #%d: the other nodes paused for %.1f s while the output of %s was not read", x.N, c.Gap.Seconds(), x.Victims[0]))
		}
	}
	return bad
}

// sides returns the groups of nodes that the remaining ones may lose: the victims, and for a Partition also the others.
func (x *Played) sides(nodes int) [][]string {
	if x.Kind != Partition {
		return [][]string{x.Victims}
	}
	var others []string
	for i := range nodes {
		if !slices.Contains(x.Victims, nodeName(i)) {
			others = append(others, nodeName(i))
		}
	}
	return [][]string{x.Victims, others}
}

// wholes are the intervals in which all nodes were in one view by their journals. The last one may have no end.
type wholes []struct{ from, to time.Time }

func wholeTimes(views []journal.View, nodes int) (all wholes) {
	in := map[string]string{} // node to view
	for _, v := range views {
		if n := len(all); n > 0 && all[n-1].to.IsZero() {
			all[n-1].to = v.Time
		}
		in[v.Node] = v.View
		if len(in) == nodes && len(slices.Compact(slices.Collect(maps.Values(in)))) == 1 {
			all = append(all, struct{ from, to time.Time }{from: v.Time})
		}
	}
	return all
}

// after returns the beginning of the first interval that has not ended at t.
func (w wholes) after(t time.Time) (from time.Time, ok bool) {
	for _, x := range w {
		if x.to.IsZero() || x.to.After(t) {
			return x.from, true
		}
	}
	return from, false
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

// Join is the pause in the other nodes' steps when a node joined, beyond the time of a usual step.
type Join struct {
	At    time.Time     `json:"at"`
	Pause time.Duration `json:"pause_ns"`
	Alone bool          `json:"alone"` // no fault was active
}

// joins finds the views that began with a join.
func joins(played []*Played, t *journal.Timeline, usual time.Duration) []Join {
	byView := map[string]Join{}
	for _, p := range t.Processes {
		views := p.Views()
		for i, v := range views {
			stepless := v.Next.IsZero() || i+1 < len(views) && views[i+1].Time.Before(v.Next)
			if v.EventKind() != report.EventJoined || v.Before.IsZero() || stepless {
				continue
			}
			j := Join{At: v.Time, Pause: max(0, v.Next.Sub(v.Before)-usual)}
			j.Alone = !slices.ContainsFunc(played, func(x *Played) bool { return x.active(v.Before, v.Next) })
			if other, ok := byView[v.View]; !ok || j.Pause < other.Pause { // the joined node itself took longer
				byView[v.View] = j
			}
		}
	}
	return slices.SortedFunc(maps.Values(byView), func(a, b Join) int { return a.At.Compare(b.At) })
}

// dateDeaths sets the time at which the kernel killed processes for lack of memory to the last entry of their journals. Nodes
// write their journals every 50 ms, so the time is early by at most that much.
func dateDeaths(played []*Played, t *journal.Timeline) {
	for _, x := range played {
		for _, p := range t.Processes {
			endedMeanwhile := p.Last.After(x.Start) && p.Last.Before(x.Noticed)
			if x.Kind == OutOfMem && !x.Survived && p.Node == x.Victims[0] && endedMeanwhile {
				x.Start = p.Last
			}
		}
	}
}

package observe

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// maxCheckpoints is the number of checkpoint events that are kept: the latest ones.
const maxCheckpoints = 100

// maxEvents limits the events of any other kind. A diverged model can have one at each step.
const maxEvents = 1000

// newEvent converts an event that a node reported to an Event of a Run, without its time. ok is false if a Run omits such events. Reports
// of the same event by several nodes get the same ID. vague is true if another node may report a more specific cause.
func newEvent(node string, e train.Event) (_ Event, vague, ok bool) {
	out := Event{Step: e.Step, Kind: e.Kind, Node: e.Node, Text: e.Text}
	opening, vague := journal.Opening(e.EventKind(), e.Node)
	switch {
	case opening:
		out.ID = "view " + cmp.Or(e.View, fmt.Sprintf("%d of step %d", e.Generation, e.Step))
	case e.EventKind() == report.EventCheckpoint:
		out.ID = fmt.Sprintf("checkpoint %d", e.Step)
		out.Text = fmt.Sprintf("checkpoint of step %d", e.Step)
	case e.EventKind() == report.EventStandby: // the members learn of it in different steps
		out.ID = fmt.Sprintf("standby %s %s", e.Node, cmp.Or(e.View, fmt.Sprint(e.Step)))
	case e.EventKind() == report.EventStandbyLost: // its text names the incarnation
		out.ID, out.Kind = e.Text, string(report.EventLost)
	case journal.Shared(e.EventKind()):
		out.ID = fmt.Sprintf("%s %s %d", e.Kind, e.View, e.Step)
	default:
		out.ID = fmt.Sprintf("%s %s %d", e.Kind, node, e.Time.UnixNano())
		out.Node, out.Text = node, node+": "+e.Text
	}
	return out, vague, !journal.Routine(e.EventKind())
}

// events has each event once, by ID.
type events map[string]*event

type event struct {
	Event
	at      time.Time // when the first node reported it
	vague   bool
	changed bool // since the last Poll
}

func (all *events) add(node string, r *journal.Record) {
	e, vague, ok := newEvent(node, train.Event{
		Time: r.Time, Kind: r.Kind, Generation: r.Generation, View: r.View, Step: r.Step, Node: r.About, Text: r.Text,
	})
	if !ok {
		return
	}
	if *all == nil {
		*all = events{}
	}
	old := (*all)[e.ID]
	switch {
	case old == nil:
		(*all)[e.ID] = &event{e, r.Time, vague, true}
		all.forget(e)
		all.thin()
	case old.vague && !vague:
		*old = event{e, old.at, false, true}
	case r.EventKind() == report.EventStandbyLost && e.Step > old.Step: // a node on standby reports its own, older step
		old.Step, old.changed = e.Step, true
	}
	if old != nil && r.Time.Before(old.at) {
		old.at = r.Time
	}
}

// forget removes the oldest checkpoint if there are too many.
func (all events) forget(newest Event) {
	if newest.Kind != string(report.EventCheckpoint) {
		return
	}
	if same := all.byKind()[newest.Kind]; len(same) > maxCheckpoints {
		delete(all, slices.MinFunc(same, func(a, b *event) int { return cmp.Compare(a.Step, b.Step) }).ID)
	}
}

func (all events) byKind() map[string][]*event {
	kinds := map[string][]*event{}
	for _, e := range all {
		kinds[e.Kind] = append(kinds[e.Kind], e)
	}
	return kinds
}

// thin periodically removes the older half of each kind that has too many events.
func (all events) thin() {
	if len(all)%maxEvents != 0 {
		return
	}
	for _, same := range all.byKind() {
		if len(same) < maxEvents {
			continue
		}
		slices.SortFunc(same, func(a, b *event) int { return a.at.Compare(b.at) })
		for _, e := range same[:len(same)-maxEvents/2] {
			delete(all, e.ID)
		}
	}
}

// list returns the events that wanted accepts, by time.
func (all events) list(clock clock, wanted func(*event) bool) (out []Event) {
	sorted := slices.SortedFunc(maps.Values(all), func(a, b *event) int {
		return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.ID, b.ID))
	})
	for _, e := range sorted {
		if wanted(e) {
			e.At = clock.at(e.at)
			out = append(out, e.Event)
		}
	}
	return out
}

package observe

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
)

// epochs holds each completed epoch once, ordered by number.
type epochs []*epoch

type epoch struct {
	journal.Record
	at      time.Time // when the first node reported its end
	world   int       // number of nodes in its last step; 0 if no journal has it
	seen    bool      // by a node that took part
	changed bool      // since the last Poll
}

// add adds an epoch. A node that missed its end also reports it, but only when the node stops.
func (all *epochs) add(r *journal.Record, world int) {
	i, found := slices.BinarySearchFunc(*all, r.Epoch, func(e *epoch, n int) int { return cmp.Compare(e.Epoch, n) })
	if !found {
		*all = slices.Insert(*all, i, &epoch{})
	}
	e, seen := (*all)[i], r.Millis > 0
	switch {
	case !found || seen && !e.seen:
		*e = epoch{Record: *r, at: r.Time, seen: seen, changed: true}
		if seen {
			e.world = world
		}
	case seen == e.seen && r.Time.Before(e.at):
		e.at = r.Time
	}
}

// list returns the epochs that wanted accepts.
func (all epochs) list(clock clock, wanted func(*epoch) bool) (out []Epoch) {
	for i, e := range all {
		if !wanted(e) {
			continue
		}
		o := Epoch{Number: e.Epoch, Step: e.Step, WithinRound: e.WithinRound, At: clock.at(all.endOf(i)), LR: train.Number(number(e.LR)), Values: byName(e.Values)}
		out = append(out, o)
	}
	return out
}

func byName(values []train.Value) map[string]train.Number {
	all := map[string]train.Number{}
	for _, v := range values {
		all[v.Name] = v.Value
	}
	return all
}

// endOf returns when epoch i ended, or when the next one did if no journal records that.
func (all epochs) endOf(i int) time.Time {
	at := all[i].at
	for _, later := range all[i+1:] {
		if later.at.Before(at) {
			at = later.at
		}
	}
	return at
}

// scalars returns the names of the training loss and metrics.
func (all epochs) scalars() (names []string) {
	seen := map[string]bool{}
	for _, e := range all {
		for _, v := range e.Values {
			if !strings.HasPrefix(v.Name, "val_") && !seen[v.Name] {
				seen[v.Name] = true
				names = append(names, v.Name)
			}
		}
	}
	return names
}

// Ended is a completed epoch, with the details that only journals record.
type Ended struct {
	Epoch
	Time    time.Time // when it ended; zero if there is no journal of a node that took part
	Seconds float64   // duration since its first step or the end of the previous epoch; 0 if unknown
	Samples uint64    // number of training samples, over all nodes
	World   int       // number of nodes in its last step; 0 if unknown
}

// Epochs returns the completed epochs.
func (h *History) Epochs() (all []Ended) {
	clock := clockOf(h.merger.Processes)
	before, known := h.steps.begin(clock)
	for i, e := range h.epochs.list(clock, func(*epoch) bool { return true }) {
		from := h.epochs[i]
		out := Ended{Epoch: e, Samples: from.Samples, World: from.world}
		if from.seen {
			out.Time = from.at
		}
		if from.seen && known {
			out.Seconds = e.At - before
		}
		before, known = e.At, from.seen
		all = append(all, out)
	}
	return all
}

package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// A bundle runs small independent loops as one job. An optimizer has such a loop for each tensor, and most of them are
// too short for several threads. The items of a bundle are equal parts of its cost:
//
//	loops   ├───────────┼─┼───────────────────┼─┼─┼─────────┤
//	items   ├───────┼───────┼───────┼───────┼───────┼───────┤
type bundle struct {
	members []member
	cost    kernel.Cost
}

// A member is a loop of a bundle.
type member struct {
	*loop
	start, cost kernel.Cost // of the members before it, and its own
}

const (
	maxMemberCost kernel.Cost = 1 << 22 // a larger loop keeps all threads busy by itself
	maxBundleLen              = 128     // the search for conflicts takes quadratic time
)

func (b *bundle) run(w *Workspace) error {
	w.share(b, int((b.cost+kernel.LeastPart-1)/kernel.LeastPart), kernel.LeastPart)
	return nil
}

func (b *bundle) compute(w *Workspace, s *kernel.Scratch, lo, hi int) {
	for _, m := range b.members {
		if first, end := m.itemAt(lo), m.itemAt(hi); first < end {
			m.compute(w, s, first, end)
		}
	}
}

// itemAt returns how many items of the loop lie before an item of its bundle.
func (m member) itemAt(item int) int {
	before := min(max(kernel.Cost(item)*kernel.LeastPart-m.start, 0), m.cost)
	return int(before * kernel.Cost(m.items()) / m.cost)
}

// asMember returns the loop of a step, if a bundle may have it.
func asMember(s *step) (_ member, ok bool) {
	const callCost = 4000
	l, ok := s.task.(*loop)
	if !ok {
		return member{}, false
	}
	cost := l.cost*kernel.Cost(l.len) + callCost
	return member{loop: l, cost: cost}, cost <= maxMemberCost
}

// bundleSteps returns the steps with a bundle in place of each run of small independent loops. The places of all
// tensors must be resolved.
func bundleSteps(steps []*step) (bundled []*step) {
	for len(steps) > 0 {
		b := new(bundle)
		all := &step{task: b}
		for _, s := range steps[:min(len(steps), maxBundleLen)] {
			m, ok := asMember(s)
			if !ok || s.conflictsWith(all) {
				break
			}
			m.start = b.cost
			b.members, b.cost = append(b.members, m), b.cost+m.cost
			all.writes = append(all.writes, s.writes...)
			for _, t := range s.reads {
				all.read(t)
			}
		}
		if len(b.members) < 2 {
			all = steps[0]
		}
		bundled, steps = append(bundled, all), steps[max(len(b.members), 1):]
	}
	return bundled
}

// conflictsWith reports whether one of two steps writes memory that the other uses.
func (s *step) conflictsWith(other *step) bool {
	return overlap(s.writes, other.writes) || overlap(s.writes, other.reads) || overlap(s.reads, other.writes)
}

// overlap reports whether any two tensors of two lists share memory.
func overlap(some, others []*tensor) bool {
	return slices.ContainsFunc(some, func(a *tensor) bool {
		return slices.ContainsFunc(others, func(b *tensor) bool {
			return a.home == b.home && a.offset < b.offset+b.size && b.offset < a.offset+a.size
		})
	})
}

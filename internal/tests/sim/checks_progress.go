package sim

import "slices"

// declaredSafe checks a node's claim that it may be turned off. The node named holder must have every step that p has,
// which the check regress then protects. Some other node must have all data.
func (k *checks) declaredSafe(p *process, holder string, step uint64) {
	if k.flipped != nil { // a rollback takes steps back
		return
	}
	others := slices.DeleteFunc(slices.Clone(k.c.processes), func(q *process) bool { return q.id == p.id || q.host == nil })
	if !slices.ContainsFunc(others, func(q *process) bool { return q.id == holder && q.state().Step >= step }) {
		k.fail("safe", "%s may be turned off at step %d, but %s has never had that step", p.name(), step, holder)
	}
	if !slices.ContainsFunc(others, func(q *process) bool { return !q.copiesData }) {
		k.fail("safe", "%s may be turned off, but no other node has had all data", p.name())
	}
}

// recomputes checks a process's first commit in a view: if it knew of a higher state version, it must have warned that it repeats steps.
func (k *checks) recomputes(p *process, version uint64) {
	if p.heardAtOpen > version && !p.warned && k.flipped == nil {
		k.fail("silent", "%s computes version %d again without a warning, although it has heard of version %d", p.name(), version, p.heardAtOpen)
	}
	p.heardAtOpen = 0
}

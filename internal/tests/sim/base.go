package sim

import (
	"slices"

	"github.com/dlnode/dlnode/internal/node/replica"
)

// baseResults holds the validation of the initial state, in schedules with Options.Base.
type baseResults struct {
	scalars []float64       // as they were first reported
	knownTo map[string]bool // the nodes that have these results in their journals
}

// base returns what a process knows of the base when it starts.
func (p *process) base() replica.Base {
	switch {
	case !p.c.opt.Base:
		return replica.NoBase
	case p.c.base.knownTo[p.id]:
		return replica.BaseKnown
	}
	return replica.BaseMissing
}

// BaseValidated checks that the results do not depend on the view that has computed them.
func (p *process) BaseValidated(scalars []float64) {
	b := &p.c.base
	p.logf("has validated the base: %v", scalars)
	if b.scalars == nil {
		b.scalars, b.knownTo = scalars, map[string]bool{}
	}
	if !slices.Equal(scalars, b.scalars) && p.c.checks.flipped == nil {
		p.c.checks.fail("base", "%s reports %v for the base, and another node has reported %v", p.name(), scalars, b.scalars)
	}
	b.knownTo[p.id] = true
}

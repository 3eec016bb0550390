package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// Relatives are runs that nodes build from one job file. If the second run is a relative of the first, new nodes of
// either may adopt the other. Such a node restarts in the other cluster, whose checks then apply to it.
//
// The checks make no exception for adoption that is not a rule of package adoption. Each names its adoption.Reason.

// withRelative makes the second run a relative.
//
// A member may yield until its first step (OtherIsFork, OtherHasHistory, OtherNightWins). It then leaves its group as a
// failed node does, so schedules that promise unbroken groups get no relatives.
func (o *Options) withRelative() {
	all := o.Workload.relatives
	o.OtherWorkload = all[newRand(o.Seed, 0xad07).IntN(len(all))]
	if promisesUnbrokenGroups := o.Flip || o.OnlyUnreachable || o.NoFailures; !promisesUnbrokenGroups {
		o.Faults.Weights["relative"], o.Faults.Weights["wrong-job"] = 25, 0 // a relative has the right job
	}
}

// hasRelative reports whether the other run is a relative.
func (c *Cluster) hasRelative() bool {
	if c.second {
		c = c.other
	}
	return slices.Contains(c.workload.relatives, c.opt.OtherWorkload)
}

// startRelative starts a new node of the second run that is told to join the first.
func (c *Cluster) startRelative(id string) *process {
	if c.secondRun() != nil {
		c.after(0, c.mergeGossip)
	}
	return c.other.start(id, everyNode)
}

// joinAsRelative is startRelative as an incident. Without faults, the node must yield to a run that trains.
func (c *Cluster) joinAsRelative() {
	p := c.startRelative(fmt.Sprintf("%c-%d", "az"[c.rnd.IntN(2)], c.events))
	switch {
	case c.opt.MaxPause == 0: // faults may hide the run until the node has a step: HasTrained
		return
	case !c.trains(): // the run may be the one that yields: OtherYields
		return
	case len(p.others()) > 0: // the node may begin with those of its own run: Belongs, OwnNightWins
		return
	case losesHistory(c.other.workload, c.workload): // KeepsHistory
		return
	}
	c.after(wrongJobExitsIn, func() {
		// Only a run without a step adopts a fork (OtherIsFork), so a fork that comes later is in the wrong cluster.
		isLateFork := p.task.ForkStart() != nil && !p.task.HasPeriods()
		refuses := p.exit != nil && errors.As(p.exit.Err, new(*replica.IncompatibleError)) && !isAdoption(p.exit.Err)
		switch {
		case c.healed || !c.trains(): // OtherIsGone, OtherIsOver
		case p.exit == nil:
			c.checks.fail("adoption", "%s has not yielded after %s", p.name(), wrongJobExitsIn)
		case refuses && !isLateFork:
			c.checks.fail("adoption", "%s refuses a run that it could adopt: %v", p.name(), p.exit.Err)
		}
	})
}

func isAdoption(err error) bool { return errors.As(err, new(*replica.AdoptError)) }

// losesHistory reports whether a node would give up earlier nights if it left one run for another. It does not if it
// returns to the first night in which it was interrupted.
func losesHistory(from, to *Workload) bool {
	returns := slices.Contains(from.interrupted, to.Task.Trajectory)
	return from.Task.Night().First > 0 && to.Task.Night().First == 0 && !returns
}

// endRelative tells the nodes that the second run is gone, so that none leaves for it after the faults have ended
// (OtherIsGone). Two runs that have both trained would never merge (HasTrained).
func (c *Cluster) endRelative() {
	if c.other != nil && c.hasRelative() {
		for _, p := range c.other.running() {
			p.kill(killed)
		}
		c.hearOf(c.other)
	}
}

// restart starts the next process of a node that has exited, if dlnode would.
func (c *Cluster) restart(p *process) {
	home, id, expect, restarts := c, p.id, 0, p.restarts
	take := func(e *replica.AdoptError) bool {
		if !c.hasRelative() || p.leaving {
			return false
		}
		if c.foreignListenerAt(e.Addr) == nil || c.breaksCopies {
			restarts.CopyFailed(e, &wire.Error{Op: "part", Addr: e.Addr, Kind: wire.Unreachable})
			return true
		}
		c.checks.adopts(p, e)
		p.emit(e)
		home, expect = c.other, everyNode
		if slices.Contains(home.ids(), id) {
			id = fmt.Sprintf("%s-%d", id, p.incarnation)
		}
		return true
	}
	if p.leaving && c.checks.allEnded || !p.restartsAfterDevice() && !restarts.After(p.exit.Err, take) {
		p.exit.Err = restarts.Final(p.exit.Err)
		if c.hasRelative() && isAdoption(p.exit.Err) && !p.leaving { // a node that was asked to leave never restarts
			c.checks.fail("adoption", "%s has yielded, and does not restart: %v", p.name(), p.exit.Err)
		}
		return
	}
	home.restarting++
	home.after(c.between(50*time.Millisecond, 500*time.Millisecond), func() {
		home.restarting--
		if home.process(id) == nil {
			home.startAfter(restarts, view.OwnData, id, expect)
		}
	})
}

// adopts checks that a node loses nothing by an adoption, and that what it takes gives the other run.
func (k *checks) adopts(p *process, e *replica.AdoptError) {
	own, other := k.c.workload.Task, k.c.other.workload.Task
	if p.state().Transition > 0 || losesHistory(k.c.workload, k.c.other.workload) {
		k.fail("adoption", "%s gives up its steps or its history for the run of %s", p.name(), e.Node)
	}
	j, data, start := *own.Job, own, own.ForkStart()
	if e.Take.Numerics {
		j.Resume(e.Numerics)
	}
	if e.Take.Parts || e.Take.Start && own.HasPeriods() {
		data = other
	}
	if e.Take.Start {
		start = other.ForkStart()
	} else if e.Take.Parts && own.HasPeriods() { // the parts of a first night say that it begins from scratch
		start = nil
	}
	if t, err := step.Fork(&j, data.AllData, data.Test, start); err != nil || t.Trajectory != other.Trajectory {
		k.fail("adoption", "%s takes %+v, which does not give the run of %s (%v)", p.name(), e.Take, e.Node, err)
	}
	k.c.adoptions++
	k.c.other.adoptions++
}

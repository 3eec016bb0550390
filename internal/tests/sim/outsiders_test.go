package sim

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// rateFor returns the rate of a link over which the state takes some time.
func (c *Cluster) rateFor(state time.Duration) float64 {
	return float64(c.workload.Task.StateBytes()) / state.Seconds()
}

// The members lose a few seconds at most, and the node joins when its link is fast again.
func TestASlowJoinerIsLeftOutUntilItsLinkIsFast(t *testing.T) {
	longtest.Only(t)
	for _, large := range []bool{false, true} {
		for name, share := range map[string]linkRate{"both ways": {1, 1}, "up": {up: 1}, "down": {down: 1}} {
			t.Run(fmt.Sprintf("%s/large=%v", name, large), func(t *testing.T) {
				forSeeds(t, 2, func(t *testing.T, seed uint64) {
					o := joinOptions(t, seed)
					o.Nodes, o.Large, o.Compute = 2, large, 5*stepTime
					mustRun(t, o, func(c *Cluster) {
						c.begin(6)
						rate := c.rateFor(24 * time.Second)
						c.limitLink("late", linkRate{share.up * rate, share.down * rate})
						late := c.startLate("late")
						if _, pause := c.measureProgress(70 * time.Second); pause > 7*time.Second || !late.wasLeftOut {
							c.failf("the members have paused for %s: %s", pause, c.status())
						}
						clear(c.linkRates)
						c.await(3*time.Minute, "the node trains", late.hasTrained)
					})
				})
			})
		}
	}
}

// The state is large, so the members wait for each node until it has measured its link. By then the next has arrived.
func TestSlowJoinersOneAfterAnotherDoNotStallTheMembers(t *testing.T) {
	longtest.Only(t)
	const joiners, interval = 12, 2500 * time.Millisecond
	forSeeds(t, 3, func(t *testing.T, seed uint64) {
		o := joinOptions(t, seed)
		o.Nodes, o.Large, o.Compute = 2, true, 5*stepTime
		mustStop(t, o, func(c *Cluster) {
			c.begin(6)
			for i := range joiners {
				c.after(time.Duration(i)*interval, func() {
					id := fmt.Sprint("late-", i)
					c.limitLink(id, linkRate{down: c.rateFor(time.Minute)})
					c.start(id, everyNode)
				})
			}
			if _, pause := c.measureProgress(2 * joiners * interval); pause > pausesInARow*outsiderPause {
				c.failf("the members have paused for %s: %s", pause, c.status())
			}
			c.killAll(nil)
		})
	})
}

// The model has no dense gradient, so only the rows in the headers can make a step slow.
func TestSparseRowsTakeTimeWhereThePauseIsBounded(t *testing.T) {
	t.Parallel()
	o := quietOptions(1, tableWorkload(t), 2)
	o.MaxPause = time.Minute
	mustRun(t, o, func(c *Cluster) {
		c.begin(3)
		c.slowLink("node-2", 50) // bytes per second
		if _, pause := c.measureProgress(5 * time.Second); pause < time.Second || !c.trains() {
			c.failf("the longest step took %s: %s", pause, c.status())
		}
		clear(c.linkRates)
	})
}

// Each piece takes longer than the limit for silence, but the steps are slower still.
func TestASlowJoinerCatchesUpWithSlowSteps(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, shortWorkload(t), 1)
		o.Compute, o.EndBound = 10*time.Second, 5*time.Minute
		mustRun(t, o, func(c *Cluster) {
			c.begin(1)
			c.slowLink("late", c.rateFor(16*time.Second))
			s, late := c.countServed(), c.startLate("late")
			c.await(5*time.Minute, "the node trains", late.hasTrained)
			if late.wasLeftOut || s.states > 0 {
				c.failf("left out: %v; %d states were sent while the member waited", late.wasLeftOut, s.states)
			}
		})
	})
}

// After a restart no node is a member, so the first view has them all, whichever proposes it.
func TestARestartedRunDoesNotWaitForASlowJoiner(t *testing.T) {
	for _, id := range []string{"a", "z"} {
		t.Run(id, func(t *testing.T) {
			forSeeds(t, 2, func(t *testing.T, seed uint64) {
				o := joinOptions(t, seed)
				o.Nodes = 1
				mustRun(t, o, func(c *Cluster) {
					c.begin(25)
					c.killAll(nil)
					c.slowLink(id, c.rateFor(2*time.Minute))
					late, member := c.start(id, 2), c.start("node-1", 2)
					c.await(20*time.Second, "the next step", member.hasTrained)
					if late.generation == 0 || !late.wasLeftOut {
						c.failf("the node has not withdrawn from a view: %s", c.status())
					}
				})
			})
		})
	}
}

// The members need the node, so it copies in their view. That breaks three times, and no piece is requested twice
// after it has arrived.
func TestACopyKeepsItsPiecesWhenTheViewBreaks(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		o := joinOptions(t, seed)
		o.Nodes, o.MinNodes = 2, 2
		mustRun(t, o, func(c *Cluster) {
			c.begin(5)
			c.process("node-2").kill(diskLost)
			c.slowLink("late", c.rateFor(time.Minute))
			requested, views := 0, 0
			c.observe(func(_ *process, e any) {
				switch e := e.(type) {
				case wire.FollowRequest:
					requested += 4 * int(e.Hi-e.Lo)
				case copyStarted:
					views++
				}
			})
			late := c.start("late", 2)
			for range 3 {
				c.run(15 * time.Second)
				c.resetStreams()
			}
			c.await(40*time.Second, "the copy", func() bool { return late.version > 0 })
			if state := int(c.workload.Task.StateBytes()); views < 4 || requested > state*3/2 {
				c.failf("%d bytes were requested in %d views, for a state of %d", requested, views, state)
			}
		})
	})
}

// The member exits soon after its last step, and the other node says why it has no model.
func TestANodeThatIsLeftOutDoesNotDelayTheEnd(t *testing.T) {
	t.Parallel()
	o := joinOptions(t, 1)
	o.Nodes, o.MaxPause = 1, 7*time.Second
	var late *process
	mustStop(t, o, func(c *Cluster) {
		c.begin(20)
		c.slowLink("late", c.rateFor(40*time.Second))
		late = c.startLate("late")
	})
	if !errors.Is(late.exit.Err, replica.ErrTooLate) {
		t.Errorf("the node exits with %+v", late.exit)
	}
}

func TestANodeThatIsLeftOutDoesNotDelayAStop(t *testing.T) {
	t.Parallel()
	o := joinOptions(t, 1)
	o.Nodes = 1
	var late *process
	mustStop(t, o, func(c *Cluster) {
		c.begin(6)
		c.slowLink("late", c.rateFor(10*time.Minute))
		late = c.startLate("late")
		c.await(time.Minute, "the node is left out", func() bool { return late.wasLeftOut })
		for _, p := range c.running() {
			p.stopWithRun()
		}
		c.await(15*time.Second, "the stop", c.allExited)
	})
	if stopped := late.host.Node().Stopping(); stopped == nil || !strings.Contains(stopped.Failure, "left out") {
		t.Errorf("the node stops with %+v", stopped)
	}
}

// The check "pause" has the limit, which random schedules are too short to reach.
func TestMembersWaitTenMinutesForANodeOnStandby(t *testing.T) {
	t.Parallel()
	o := joinOptions(t, 1)
	o.Nodes, o.MaxPause, o.Standby = 2, outsiderPause, true
	o.Faults.Donors.PieceElements = 4
	mustStop(t, o, func(c *Cluster) {
		c.begin(6)
		member, slow := c.process("node-1"), c.process("node-2")
		slow.setBusy(true, 1)
		c.await(time.Minute, "standby", slow.onStandby)
		c.slowLink(slow.id, c.rateFor(2*standbyWait))
		c.await(time.Hour, "the exit of the member", func() bool { return !member.alive })
		if waited := c.now - member.endedAt; waited < standbyWait-time.Minute {
			c.failf("the member has waited for only %s", waited)
		}
		c.killAll(nil)
	})
}

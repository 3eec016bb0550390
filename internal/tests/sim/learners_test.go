package sim

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// A learner copies parts of a gradient before the members have validated it. Once it has caught up, an attempt has incorrect sums.
func TestALearnerDiscardsThePiecesOfAFailedAttempt(t *testing.T) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		o := joinOptions(t, seed)
		o.Compute, o.Faults.StatePiece = 8*stepTime, stepTime
		mustRun(t, o, func(c *Cluster) {
			c.begin(2)
			faulty, late := c.process("node-1"), c.startLate("late")
			first, spoiled, pieces := false, false, 0
			c.observe(func(p *process, e any) {
				if p != faulty || late.inView() || c.healed {
					return
				}
				switch e := e.(type) {
				case *step.Attempt:
					first, spoiled = e.Kind == step.Update && e.Retries == 0, false
				case localSums:
					spoiled = first && late.version == faulty.version
					for i := 0; spoiled && i < len(e); i++ {
						e[i] *= 2
					}
				case pieceServed:
					if spoiled && e.early {
						pieces++
					}
				}
			})
			c.awaitView(4)
			c.advance(3)
			if pieces == 0 {
				c.failf("no piece of a failed attempt was served")
			}
		})
	})
}

// A new member applies its last log entry in its first view, and does not keep it. A second learner asks it before and after that.
func TestANewMemberDoesNotOfferTheLogEntriesThatItCopied(t *testing.T) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		o := joinOptions(t, seed)
		o.Nodes, o.Compute = 2, 10*time.Second
		mustRun(t, o, func(c *Cluster) {
			c.begin(2)
			member := c.startLate("late-1")
			c.await(time.Minute, "the first learner has the state", func() bool { return member.version > 0 })
			c.opt.Faults.StatePiece, c.opt.Faults.Transfer = time.Second, 8*1500*time.Millisecond // a log entry takes seconds
			answeredAt := map[uint64]bool{}
			c.observe(func(p *process, e any) {
				if _, is := e.(pieceServed); is && p == member {
					answeredAt[p.version] = true
				}
			})
			c.startLate("late-2")
			c.await(time.Minute, "the new member's first step", func() bool { return len(member.commits) > 0 })
			if start := member.commits[0] - 1; !answeredAt[start-1] || !answeredAt[start] {
				c.failf("its view starts from version %d, and it has answered at %v", start, answeredAt)
			}
			c.opt.Faults = o.Faults
		})
	})
}

// Calls to the old address get no answer. The learner uses the new one as soon as gossip has brought it, without waiting for a timeout.
func TestALearnerFollowsItsDonorToANewAddress(t *testing.T) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, shortWorkload(t), 1)
		o.Stay = true
		mustRun(t, o, func(c *Cluster) {
			c.startNodes()
			c.await(time.Minute, "the end of the run", c.ended)
			donor, asked := c.process("node-1"), false
			c.observe(func(_ *process, e any) {
				if _, is := e.(wire.FollowRequest); is {
					asked = true
				}
			})
			c.startLate("late")
			c.await(10*time.Second, "the first request", func() bool { return asked })
			donor.addr = "elsewhere:7000"
			donor.handle(func() { donor.host.Readdressed(donor.addr) })
			c.await(2*time.Second, "the copy of the final state", c.ended)
		})
	})
}

// A member loses power while the group stops to admit a learner. No connection breaks, so only the failed ping can end the group.
func TestALossEndsAGroupThatStopsForALearner(t *testing.T) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		mustRun(t, quietOptions(seed, mediumWorkload(t), 2), func(c *Cluster) {
			c.begin(2)
			victim := c.process(c.running()[0].view().Members[1].ID)
			c.observe(func(p *process, e any) {
				if a, is := e.(*step.Attempt); is && a.Kind == step.Farewell && p == victim {
					p.kill(powerLoss)
				}
			})
			c.startLate("late")
			c.await(10*time.Second, "the closing all-reduce", func() bool { return !victim.alive })
			if !c.until(5*time.Second, c.inOneView) {
				c.checks.fail("liveness", "no view of the other nodes within 5s after the loss: %s", c.status())
			}
		})
	})
}

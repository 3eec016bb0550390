package replica

import (
	"math/bits"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// cadence decides when the periodic checkpoints are due: after a number of steps, and after some time. It affects no result.
type cadence struct {
	checkpoint.Policy
	every time.Duration // between two checkpoints; 0 if they follow only the steps
	last  time.Time     // when the last one was complete, or the node started
	took  time.Duration // to audit and write that one

	// fixedBytes is the cost of a checkpoint without its history; 0 if the number of steps is exactly that of the Policy.
	fixedBytes int64

	// The default intervals yield to a budget for pauses. Any others have none.
	budgeted  bool
	began     time.Time     // when the node started
	paused    time.Duration // for all checkpoints since then, with their audits
	write     time.Duration // the expected pause while the next one is written; 0 for a state that is written from a copy
	postponed bool          // one was due, but exceeded the budget
}

const (
	restPerWrite = 50                  // by default, checkpoints take at most a fiftieth of the time
	minBudget    = time.Second         // for pauses, so that the checkpoints of a short run don't depend on timing
	writePerByte = 5 * time.Nanosecond // assumed until the first checkpoint is written
	epochBytes   = 160                 // of a typical entry of the history
	filesBytes   = 16 << 10            // the cost of a checkpoint's files, however small they are
)

func newCadence(t *step.Task, now time.Time) cadence {
	c := t.Job.Checkpoint
	k := cadence{Policy: checkpoint.Policy{EverySteps: uint64(c.EverySteps), Keep: c.Keep, Replicas: c.Replicas}, last: now}
	if c.EverySteps > 0 {
		k.every = time.Duration(c.EveryMinutes) * time.Minute
	}
	if k.every > 0 && c.EverySteps == job.Default().Checkpoint.EverySteps {
		k.fixedBytes = int64(t.StateBytes()) + filesBytes
	}
	k.budgeted, k.began = k.fixedBytes > 0 && c.EveryMinutes == job.Default().Checkpoint.EveryMinutes, now
	if t.StateBytes() > step.LargeState {
		k.write = time.Duration(t.StateBytes()) * writePerByte
	}
	return k
}

// steps returns the number of steps between two checkpoints of a state, or 0. Every checkpoint is complete in itself, so it has the history
// of all epochs. Once that outweighs the rest, the default interval doubles whenever the history does, and the cost per step stays constant.
func (c *cadence) steps(s *step.State) uint64 {
	if c.fixedBytes == 0 {
		return c.EverySteps
	}
	return c.EverySteps << bits.Len(uint(int64(len(s.History))*epochBytes/c.fixedBytes))
}

// periodic reports whether a checkpoint is due for the steps from one count to another, if it is written at the given time.
func (c *cadence) periodic(s *step.State, from, to uint64, at time.Time) bool {
	steps, every := c.steps(s), c.every
	if c.budgeted {
		every = max(every, restPerWrite*c.took)
	}
	return steps > 0 && to/steps > from/steps || c.every > 0 && at.Sub(c.last) >= every
}

// pause returns how long the next checkpoint stops a cluster, at most. Each writer decides for itself, so their pauses may add up.
func (c *cadence) pause(world int, audit time.Duration) time.Duration {
	return audit + time.Duration(min(world, c.Replicas))*c.write
}

// affords reports whether a checkpoint at the given time stays within the budget.
func (c *cadence) affords(at time.Time, world int, audit time.Duration) bool {
	return !c.budgeted || c.paused+c.pause(world, audit) <= max(minBudget, at.Sub(c.began)/restPerWrite)
}

// saved records a checkpoint, with the durations of its audit and of writing it.
func (c *cadence) saved(now time.Time, world int, audit, write time.Duration) {
	if c.write > 0 {
		c.write = min(write, 4*c.write) // or one stall of the disk would suspend the checkpoints for hours
	}
	c.paused += c.pause(world, audit)
	c.last, c.took, c.postponed = now, audit+write, false
}

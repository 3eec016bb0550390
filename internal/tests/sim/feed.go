package sim

import (
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/shard"
)

// feedWriter is the program that writes the feed of a workload. Like the Python package, it waits while too many of its
// batches have asked for a checkpoint in vain, and it begins an epoch only once the reader has the one before.
// It waits for no checkpoint between the batches that one state change pools.
// It deletes the batches up to each one whose checkpoint it has.
type feedWriter struct {
	covered      uint64        // the batches before the latest checkpoint
	deleted      uint64        // the batches before the oldest one that it has
	stalledUntil time.Duration // it writes nothing before this time
	written      uint64        // the number of batches that a process has received
	sentBytes    int64         // of the parts that all processes have received
	saved        *step.State   // of the latest checkpoint
}

const (
	mostUncovered = 2 // batches that have asked for a checkpoint
	feedPoll      = 100 * time.Millisecond
)

// feeder returns replica.HostConfig.Feed.
func (p *process) feeder() replica.Feeder {
	if p.c.workload.feed == nil {
		return nil
	}
	return feeder{p}
}

// A feeder gives a process only the parts that it has forecast or asked for, so reading any other one fails. Each
// process gets them at another time.
type feeder struct{ *process }

// poll calls try after a short time, and then from time to time until it reports success.
func (f feeder) poll(try func() bool) (cancel func()) {
	canceled := false
	var poll func()
	poll = func() {
		if !canceled && !try() {
			f.after(feedPoll, poll)
		}
	}
	f.after(f.c.between(0, f.c.opt.Compute/4), poll)
	return func() { canceled = true }
}

func (f feeder) Batch(number uint64, forecast batches.Forecast, done func(*batches.Batch, error)) (cancel func()) {
	c := f.c
	return f.poll(func() bool {
		switch {
		case !c.hasWritten(number):
			return false
		case number < c.writer.deleted:
			done(nil, batches.ErrDeleted)
			return true
		}
		c.writer.written = max(c.writer.written, number+1)
		b := c.workload.feed.Batch(number).WithoutParts()
		if c.chance(0.5) {
			f.fill(forecast.Parts(b))
		}
		done(b, nil)
		return true
	})
}

func (f feeder) Parts(parts []batches.Part, done func(error)) (cancel func()) {
	c := f.c
	return f.poll(func() bool {
		switch {
		case c.isWriterStalled():
			return false
		case parts[0].Batch.Number < c.writer.deleted:
			done(batches.ErrDeleted)
		default:
			f.fill(parts)
			done(nil)
		}
		return true
	})
}

func (f feeder) fill(parts []batches.Part) {
	for _, part := range parts {
		part.FillFrom(f.c.workload.feed.Batch(part.Batch.Number))
		f.c.writer.sentBytes += part.Bytes()
	}
}

func (f feeder) Checkpoint(after uint64, done func()) (cancel func()) {
	c := f.c
	return f.poll(func() bool {
		if c.isWriterStalled() || f.saving || c.writer.saved.Transition <= after {
			return false
		}
		s := step.Snapshot(f.task, c.writer.saved)
		r := checkpoint.WriteOne(f.store, f.task.Job.Checkpoint.Keep, s)
		if !f.alive {
			return true
		}
		c.checks.saved(f.process, s, r)
		if r.Err == nil {
			f.logf("copied the writer's checkpoint of version %d", s.Transition)
			done()
		}
		return r.Err == nil
	})
}

func (c *Cluster) isWriterStalled() bool { return !c.healed && c.now < c.writer.stalledUntil }

// hasWritten reports whether the writer has got to a batch.
func (c *Cluster) hasWritten(number uint64) bool {
	w, uncovered, epochs := &c.writer, 0, 0
	if number < w.written {
		return true
	}
	for earlier := range number {
		b := c.workload.feed.Batch(earlier)
		if b.Has(batches.Saves) && earlier >= w.covered && earlier < c.workload.firstOfChange[number] {
			uncovered++
		}
		if b.Has(batches.IsLast) && b.Has(batches.Validates) == c.workload.Task.Feed.Validation {
			epochs++
		}
	}
	isRead := c.opt.EpochReader == 0 || c.reader.last >= epochs
	return isRead && uncovered < mostUncovered && !c.isWriterStalled()
}

// stallFeed makes the writer stop for some time, as if its program had been killed.
func (c *Cluster) stallFeed() { c.stallFeedFor(c.cutDuration()) }

func (c *Cluster) stallFeedFor(d time.Duration) {
	c.trace.logf(c.now, "feed", "the writer stalls for %s", d)
	c.writer.stalledUntil = c.now + d
}

// noteCheckpoint tells the writer of a checkpoint that was written.
func (c *Cluster) noteCheckpoint(s *checkpoint.Snapshot) {
	if c.workload.feed == nil {
		return
	}
	w, saved := &c.writer, step.NewState(c.workload.Task)
	if err := step.Overwrite(c.workload.Task, saved, s); err != nil {
		c.checks.fail("error", "the checkpoint of version %d is unreadable: %v", s.Transition, err)
	}
	if w.saved != nil && w.saved.Transition >= saved.Transition {
		return
	}
	for w.saved = saved; w.covered < saved.Feed.Batches; w.covered++ {
		if c.workload.feed.Batch(w.covered).Has(batches.Saves) {
			w.deleted = w.covered + 1
		}
	}
}

// fedIDs returns the samples of a share of an attempt that consumes a batch. The judge has compared their sum with that
// of the samples that were read.
func (p *process) fedIDs(a *step.Attempt, r shard.Range) (ids []uint64) {
	microbatches, units := step.FedMicrobatches(p.task, a), step.Microbatches(p.task, a)
	for place := r.Lo; place < r.Hi; place++ {
		for index := a.Unit(place); index < len(microbatches); index += units { // a unit of a round has several
			for i := microbatches[index].Lo; i < microbatches[index].Hi; i++ {
				ids = append(ids, p.state().Feed.Samples+uint64(i))
			}
		}
	}
	return ids
}

// feedSamples checks that the state changes have used each sample of the feed once, and in order.
func (k *checks) feedSamples(versions []uint64) {
	w, next := k.c.workload, uint64(0)
	for _, version := range versions {
		if k.kinds[version] == step.Update && !w.Task.Feed.Training {
			continue
		}
		for _, id := range k.usedIDs[version] {
			if id != next {
				k.fail("samples", "version %d used sample %d of the feed, want %d", version, id, next)
			}
			next++
		}
	}
	for number := range w.feed.End {
		next -= uint64(w.feed.Batch(number).Samples)
	}
	if next != 0 {
		k.fail("samples", "the run used %d more samples than its feed has", int64(next))
	}
}

package sim

import (
	"encoding/json"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/shard"
)

// feedWriter is the program that writes the feed of a workload. Like the Python package, it waits while too many of its
// batches have asked for a checkpoint in vain, and it begins an epoch only once the reader has the one before.
type feedWriter struct {
	covered      uint64        // the batches before the latest checkpoint
	stalledUntil time.Duration // it writes nothing before this time
	written      uint64        // the number of batches that a process has received
}

const (
	mostUncovered = 2 // batches that have asked for a checkpoint
	feedPoll      = 100 * time.Millisecond
)

// feeder returns replica.HostConfig.Feed. Each process gets a batch at another time.
func (p *process) feeder() replica.Feeder {
	c := p.c
	if c.workload.feed == nil {
		return nil
	}
	return func(number uint64, done func(*batches.Batch, error)) func() {
		canceled := false
		var poll func()
		poll = func() {
			switch {
			case canceled:
			case !c.hasWritten(number):
				p.after(feedPoll, poll)
			default:
				c.writer.written = max(c.writer.written, number+1)
				done(c.workload.feed.Batch(number), nil)
			}
		}
		p.after(c.between(0, c.opt.Compute/4), poll)
		return func() { canceled = true }
	}
}

// hasWritten reports whether the writer has got to a batch.
func (c *Cluster) hasWritten(number uint64) bool {
	w, uncovered, epochs := &c.writer, 0, 0
	if number < w.written {
		return true
	}
	for earlier := range number {
		b := c.workload.feed.Batch(earlier)
		if b.Has(batches.Saves) && earlier >= w.covered {
			uncovered++
		}
		if b.Has(batches.IsLast) && b.Has(batches.Validates) == c.workload.Task.Feed.Validation {
			epochs++
		}
	}
	isRead := c.opt.EpochReader == 0 || c.reader.last >= epochs
	return isRead && uncovered < mostUncovered && (c.healed || c.now >= w.stalledUntil)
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
	var meta step.Meta
	if err := json.Unmarshal(s.Meta, &meta); err != nil {
		c.checks.fail("error", "the checkpoint of version %d is unreadable: %v", s.Transition, err)
	}
	c.writer.covered = max(c.writer.covered, meta.Feed.Batches)
}

// fedIDs returns the samples of a share of an attempt that consumes a batch. The judge has compared their sum with that
// of the samples that were read.
func (p *process) fedIDs(a *step.Attempt, r shard.Range) (ids []uint64) {
	microbatches := step.FedMicrobatches(p.task, a)
	for place := r.Lo; place < r.Hi; place++ {
		samples := microbatches[a.Unit(place)]
		for i := samples.Lo; i < samples.Hi; i++ {
			ids = append(ids, p.state().Feed.Samples+uint64(i))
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

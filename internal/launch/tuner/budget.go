package tuner

import (
	"cmp"
	"context"

	"golang.org/x/sync/semaphore"
)

// Parallelism says how a machine is divided among trials.
type Parallelism struct {
	Workers int // trials that are trained at the same time
	Threads int // of each
	Wanted  int // the number of workers if memory were no limit
}

// A budget divides a machine's CPUs and memory among the nodes of trials. Each node reserves a worker's share of the memory, and plans its
// work for that. A node that needs more reserves more, so other trials wait for it.
type budget struct {
	Parallelism
	bytes int64
	free  *semaphore.Weighted
}

// newBudget returns the budget of a machine with some CPUs and bytes of memory. need is the least memory of a typical trial.
func newBudget(cfg Config, cpus int, bytes, need int64) *budget {
	b := &budget{bytes: max(bytes, need)} // a trial that doesn't fit alone reports that itself
	b.Wanted = cmp.Or(cfg.Workers, min(cpus, cfg.Search.Trials))
	b.Workers = int(min(int64(b.Wanted), b.bytes/need))
	b.Threads = cmp.Or(cfg.Threads, max(1, cpus/b.Workers))
	b.free = semaphore.NewWeighted(b.bytes)
	return b
}

// limit returns the memory that a node may use, given the least that it needs.
func (b *budget) limit(need int64) int64 { return max(need, b.bytes/int64(b.Workers)) }

func (b *budget) weight(need int64) int64 { return min(b.limit(need), b.bytes) }

// reserve waits until the memory of a node is free. It returns false if ctx ends first.
func (b *budget) reserve(ctx context.Context, need int64) bool {
	return b.free.Acquire(ctx, b.weight(need)) == nil
}

// tryReserve is like reserve, but does not wait.
func (b *budget) tryReserve(need int64) bool { return b.free.TryAcquire(b.weight(need)) }

func (b *budget) release(need int64) { b.free.Release(b.weight(need)) }

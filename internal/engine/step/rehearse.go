package step

import (
	"context"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/shard"
)

// This file serves benchmarks. One of them times a step on threads that the computer does not have.

// Helpers run the parallel loops of a thread. A *team.Submitter is one.
type Helpers interface {
	kernel.Team
	ParallelFor(n int, do func(i int))
}

// ShareWith makes a Solo of one thread run all its parallel loops on other helpers, or with nil on its own again.
func ShareWith(r *Solo, h Helpers) {
	e := r.pool.engine
	e.standIn, r.parallel = h, r.pool.ParallelFor
	if h != nil {
		r.parallel = h.ParallelFor
	}
	for _, w := range e.workers {
		w.setSubmitter(w.submitter)
	}
	if r.state.updater == nil {
		r.state.updater = &traced.Updater{}
	}
	r.state.updater.Team = h
}

// Rehearse computes the first units of the update from the last Compute again, and drops the result. If those are all
// its units, they wait for each other at the exchanges. Otherwise the exchanges give the sums of that Compute.
func Rehearse(ctx context.Context, r *Solo, units int) error {
	a := *r.attempt
	a.isReplay = units < Microbatches(r.task, &a)
	_, err := r.pool.computeAndWait(ctx, &a, shard.Range{Hi: units}, r.state.params)
	return err
}

// NewLoneSolo is like NewRecomputer at the initial state, but computes exactly as a node that trains alone. It has no
// Part.
func NewLoneSolo(t *Task, threads int) (*Solo, error) { return openSolo(t, nil, threads) }

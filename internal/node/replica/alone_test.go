package replica

import (
	"context"
	"errors"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// fitter runs a node without other nodes.
type fitter struct {
	ctx   context.Context
	task  *step.Task
	node  *Node
	pool  *step.Pool
	sum   *allreduce.Reducer
	epoch func(report.Epoch)
	exit  *Exit
}

// newFitter starts the goroutines of a pool, which the caller must close.
func newFitter(ctx context.Context, t *step.Task, threads int, epoch func(report.Epoch)) *fitter {
	f := &fitter{ctx: ctx, task: t, pool: step.NewPool(step.NewEngine(t, threads)), epoch: epoch}
	cfg := view.DefaultConfig(view.Fact{ID: "alone", Incarnation: 1, Trajectory: t.Trajectory})
	f.node = NewNode(t, t.Start(), false, cfg, checkpoint.Policy{Replicas: 1}, time.Now())
	f.node.parallel = f.pool.ParallelFor
	f.node.Ready(time.Now())
	return f
}

// turn performs the effects of the node.
func (f *fitter) turn() {
	effects := f.node.Take()
	if len(effects) == 0 {
		panic("a single node has nothing to do")
	}
	for _, e := range effects {
		f.do(e)
	}
}

func (f *fitter) do(e Effect) {
	now := time.Now()
	switch e := e.(type) {
	case OpenGroup:
		f.sum = allreduce.New(step.WithSizes(f.task, allreduce.Config{World: 1, Fence: e.View.Name().Fence()}))
	case CloseGroup:
		f.node.GroupDown(now, e.View, e.Cause)
	case Compute:
		f.compute(e)
	case Reduce:
		f.reduce(e)
	case Save:
		f.node.Saved(now, nil) // the state stays in memory
	case Committed:
		if f.epoch != nil && e.Epoch != nil && (e.Kind == step.Evaluate || f.task.Validation == nil) {
			f.epoch(*e.Epoch)
		}
	case Exit:
		f.exit = &e
	}
}

func (f *fitter) compute(e Compute) {
	done := make(chan struct{})
	f.pool.Compute(f.ctx, e.Attempt, e.Range, e.Params, nil, func(c step.Contribution, err error) {
		defer close(done)
		f.node.Computed(time.Now(), e.View, c, err)
	})
	<-done
}

func (f *fitter) reduce(e Reduce) {
	send := func([]int, allreduce.Frame) { panic("a frame for another rank, though there is only one") }
	if _, err := f.sum.Start(e.Op, send); err != nil {
		f.node.Abort(err)
		return
	}
	headers, ok := f.sum.Done()
	if !ok {
		f.node.Abort(errors.New("the all-reduce of a single rank is not complete"))
		return
	}
	f.node.Reduced(time.Now(), e.View, e.Op.Seq, headers, f.sum.Total())
}

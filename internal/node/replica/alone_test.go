package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// fitter runs a node without other nodes.
type fitter struct {
	t      *testing.T
	task   *step.Task
	node   *Node
	engine *step.Engine
	sum    *allreduce.Reducer
	exit   *Exit
}

// newFitter returns a node that is ready to train.
func newFitter(t *testing.T, task *step.Task, incarnation uint64) *fitter {
	f := &fitter{t: t, task: task, node: newNode(task, "alone", incarnation), engine: step.NewEngine(task, 1)}
	f.node.Ready(time.Now())
	return f
}

func newNode(task *step.Task, id string, incarnation uint64) *Node {
	cfg := view.DefaultConfig(view.Fact{ID: id, Incarnation: incarnation, Trajectory: task.Trajectory})
	task.Job.Checkpoint.EverySteps = 0
	return NewNode(task, task.Start(), false, cfg, time.Now())
}

// advance trains for some versions.
func (f *fitter) advance(versions uint64) {
	for to := f.node.state.Transition + versions; f.node.state.Transition < to; {
		f.turn()
	}
}

// ask sends the node a request of a learner.
func (f *fitter) ask(from string, r wire.FollowRequest) (wire.Piece, error) {
	r.Trajectory, r.From = f.task.Trajectory, from
	return f.node.ServeLearner(time.Now(), r)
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
		c, err := f.engine.Compute(f.t.Context(), e.Attempt, e.Range, e.Params, nil)
		f.node.Computed(now, e.View, c, err)
	case Reduce:
		f.reduce(e)
	case Save:
		f.node.Saved(now, 0, nil) // the state stays in memory
	case Exit:
		f.exit = &e
	}
}

func (f *fitter) reduce(e Reduce) {
	send := func([]int, allreduce.Frame) { panic("a frame for another rank, though there is only one") }
	if _, err := f.sum.Start(e.Op, send); err != nil {
		f.node.Abort(time.Now(), err)
		return
	}
	headers, ok := f.sum.Done()
	if !ok {
		f.node.Abort(time.Now(), errors.New("the all-reduce of a single rank is not complete"))
		return
	}
	f.node.Reduced(time.Now(), e.View, e.Op.Seq, headers, f.sum.Total())
}

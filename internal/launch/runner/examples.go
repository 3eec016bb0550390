package runner

import (
	"context"
	"sync/atomic"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/train"
)

// recordExamples makes the node record the example predictions of a page until ctx ends.
func (n *node) recordExamples(ctx context.Context, p *livePage) {
	a := &answerPolicy{}
	if p.node != nil {
		a.watched = p.node.Watched
		n.showIDs(p)
	}
	scores := n.endsWithScores() // the page must not refer to the node
	p.examples.LimitAnswers(a.wanted)
	n.observe(
		train.Observer{Task: func(t *train.Task) { a.scored.Store(scores && (t.Validation != nil || t.Test != nil)) }, Line: a.follow},
		train.Observer{Task: p.examples.Begin(ctx), Epoch: p.examples.Watch(ctx)})
}

// showIDs lets the example predictions of a page read the IDs of their rows from the job's table. A node that gets its
// data from other nodes must open no file that the job names.
func (n *node) showIDs(p *livePage) {
	if n.cfg.Joined != nil || n.cfg.DataFromPeers {
		return
	}
	env := n.Loader.Env
	env.Progress, env.Log = nil, nil // the table has been reported on
	find := func(ctx context.Context, t *train.Task, d dataset.Dataset, of []int, columns []string) ([][]string, error) {
		return dataset.FieldsOf(ctx, t.Job.Data, task.DataEnv(t.Job, env), d, of, columns)
	}
	p.examples.ShowIDs(find, p.node.Watched)
}

// An answerPolicy decides when a node generates the example answers of a chat model. They take its CPUs, and so hold up the steps of all
// nodes.
type answerPolicy struct {
	watched   func() bool // reports whether the node's page is open; nil if it has none
	scored    atomic.Bool // the run ends with scores, which include the first and the last answers
	inCluster atomic.Bool // other nodes train too
	worker    atomic.Bool // another node is the coordinator
}

func (a *answerPolicy) follow(l train.Line) {
	if p := l.Progress; p != nil && p.World > 0 {
		a.inCluster.Store(p.World > 1)
		a.worker.Store(p.Coordinator != p.Node)
	}
}

// wanted is for samples.Recorder.LimitAnswers.
func (a *answerPolicy) wanted(epoch int, last bool) bool {
	watched := a.watched != nil && a.watched()
	switch {
	case last:
		return !a.scored.Load() && (watched || !a.worker.Load())
	case epoch > 0 && a.watched != nil && !a.inCluster.Load(): // for a page that is opened later
		return true
	}
	return watched
}

package runner

import (
	"context"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
)

// earlyScores computes the final scores in the background, while the node hashes its model on one core. The command
// prints the hash before the scores, so the reports of this work are held back until wait is called.
type earlyScores struct {
	cancel  context.CancelFunc
	reports chan func(ScoreOptions) // closed when the work has ended
	scores  obtained                // valid then; empty after a failure
}

// heldReports is the capacity of earlyScores.reports. With more reports, the work pauses until wait is called.
const heldReports = 64

// scoreBesideHash is the node's agent.Hooks.Hashing.
func (n *node) scoreBesideHash(t *step.Task, final *checkpoint.Snapshot) {
	r := Result{
		Saved:   run.SavedBy(t, rundir.Dir(n.Dir), n.Checkpoints.Dir),
		scoring: n.result.scoring,
		threads: n.result.threads,
	}
	takesPart := r.scoring != nil || n.Group.Leads()
	if takesPart && r.HasScores() {
		r.Saved.Keep(final)
		n.result.early = startEarlyScores(r, n.Loader)
	}
}

// startEarlyScores starts to score the model of a result that has no SHA-256 yet.
func startEarlyScores(r Result, l run.Loader) *earlyScores {
	ctx, cancel := context.WithCancel(context.Background()) // the work outlasts the context of the node
	e := &earlyScores{cancel: cancel, reports: make(chan func(ScoreOptions), heldReports)}
	hold := func(report func(ScoreOptions)) { e.reports <- report }

	var o ScoreOptions
	o.Loader = l
	o.Loader.Env.Progress, o.Loader.Opened = nil, nil
	o.Loader.Notify = func(text string) { hold(func(o ScoreOptions) { call(o.Loader.Notify, text) }) }
	o.Waiting = func(node string) { hold(func(o ScoreOptions) { call(o.Waiting, node) }) }
	o.Computing = func(machines int) { hold(func(o ScoreOptions) { call(o.Computing, machines) }) }
	o.Generated = func(g evaluate.Generated) { hold(func(o ScoreOptions) { call(o.Generated, g) }) }
	o.Progress = func(p evaluate.Progress) {
		if isWatched := len(e.reports) == 0; isWatched { // old progress is not worth holding
			hold(func(o ScoreOptions) { call(o.Progress, p) })
		}
	}
	go func() {
		defer close(e.reports)
		// After an error, the scores are computed again once the node has freed its memory. That attempt reports it.
		if scores, err := r.computeScores(ctx, o); err == nil {
			e.scores = scores
		}
	}()
	return e
}

// wait passes the reports to the functions of o, and returns the scores. They are empty if e is nil, or if the work has
// failed. The only error is that of ctx.
func (e *earlyScores) wait(ctx context.Context, o ScoreOptions) (obtained, error) {
	if e == nil {
		return obtained{}, nil
	}
	defer context.AfterFunc(ctx, e.cancel)()
	for report := range e.reports {
		report(o)
	}
	if e.scores.card == nil {
		return obtained{}, ctx.Err()
	}
	return e.scores, nil
}

// stop ends the work, and waits for that. e may be nil.
func (e *earlyScores) stop() {
	if e == nil {
		return
	}
	e.cancel()
	for range e.reports { // nobody needs them any more
	}
}

// call calls f unless it is nil.
func call[T any](f func(T), arg T) {
	if f != nil {
		f(arg)
	}
}

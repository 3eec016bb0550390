package runner

import (
	"context"
	"errors"
	"runtime"
	"sync"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/rendezvous"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
)

// endsWithScores reports whether the node belongs to dlnode train or join, which score the final model.
func (n *node) endsWithScores() bool { return (n.cfg.Joined != nil || n.Mode == Solo) && !n.NoScores }

// takePartInScoring makes a node share the final scores with the others.
func (n *node) takePartInScoring() {
	if n.cfg.Joined != nil && n.endsWithScores() {
		n.cfg.Built = func(t *step.Task) { n.result.Saved = run.SavedBy(t, rundir.Dir(n.Dir), n.Checkpoints.Dir) }
	}
	if n.endsWithScores() && (n.Group == nil || n.Job.Data.Kind() == "chats") { // in a shared directory, only generation is shared
		n.cfg.Scoring = func(s *agent.Scoring) { n.result.scoring = s }
	}
	if n.endsWithScores() {
		n.cfg.Hashing = n.scoreBesideHash
	}
}

// helpLeader generates answers for the leader of a shared directory, until the leader has ended. It first releases the
// memory of training.
func (n *node) helpLeader(ctx context.Context) {
	if n.Group.Leads() || n.result.scoring == nil || !n.result.HasScores() {
		return
	}
	n.page.closeExamples()
	n.cfg, n.watch = startup.Config{}, train.Config{}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		if n.Group.member.Await(ctx, rendezvous.Ended) && !n.Group.Leads() {
			cancel()
		}
	})
	var o ScoreOptions
	o.Loader = n.Loader
	o.Loader.Notify = nil // the leader has the same remarks
	var err error
	if n.result.card, err = n.result.obtainScores(ctx, o); err != nil && ctx.Err() == nil {
		n.Group.note("warning: " + n.Name + " cannot help to score the model: " + err.Error())
	}
}

// ScoreOptions say how a node computes the final scores, and reports what it does. The functions are optional.
type ScoreOptions struct {
	evaluate.Request                    // as for evaluate.Final
	Waiting          func(node string)  // called before the node waits for another node
	Computing        func(machines int) // called before the node computes scores, with the number of machines that share the work
}

// HasScores reports whether the run has records on which its final model is scored.
func (r Result) HasScores() bool { return r.Saved != nil && r.Saved.HeldOut != "" }

// Scores returns the scores of a finished run for which [Result.HasScores] is true. If the run directory has no scores,
// it obtains them, and stores them with their example answers. A card may be returned together with an error.
func (r Result) Scores(ctx context.Context, o ScoreOptions) (card *scorecard.Card, err error) {
	if card = r.card; card == nil {
		card, err = r.obtainScores(ctx, o)
	}
	if card == nil {
		return nil, err
	}
	if r.page != nil {
		r.page.examples.AddScored(card, r.SavedEpoch, len(r.History))
	}
	both := r.WithEarlier(ctx, card, o.Request)                                              // only this machine may have the earlier run
	if stored, _ := evaluate.Stored(r.Saved, r.ModelSHA256); stored != nil && both == card { // obtainScores has reported an error
		return card, err
	}
	return both, errors.Join(err, evaluate.Store(r.Saved, both))
}

// WithEarlier calls [evaluate.WithEarlier] with the threads of the node. The result must have a saved model.
func (r Result) WithEarlier(ctx context.Context, card *scorecard.Card, req evaluate.Request) *scorecard.Card {
	defer r.threads.apply()()
	return evaluate.WithEarlier(ctx, r.Saved, card, req)
}

// scoreThreads are the values of GOMAXPROCS during and after scoring. Zero leaves it unchanged.
type scoreThreads struct{ during, after int }

// apply sets GOMAXPROCS for scoring. It does not later restore the value that it finds: if scoring begins beside the
// hash, that value was raised by a node which may have ended by then.
func (t scoreThreads) apply() (restore func()) {
	runtime.GOMAXPROCS(t.during)
	return func() { runtime.GOMAXPROCS(t.after) }
}

// obtained are the scores that a node has read, computed or copied.
type obtained struct {
	card    *scorecard.Card
	awaited bool // the node has only waited for another node, which also serves the remaining ones
}

// obtainScores returns the stored scores, or else another node's scores, or else computes them. It offers the result to
// the other nodes.
func (r Result) obtainScores(ctx context.Context, o ScoreOptions) (_ *scorecard.Card, err error) {
	stored, readErr := evaluate.Stored(r.Saved, r.ModelSHA256)
	s := obtained{card: stored}
	if s.card == nil {
		s, err = r.early.wait(ctx, o)
	}
	r.early.stop()
	if s.card == nil && err == nil {
		s, err = r.computeScores(ctx, o)
	}
	if s.card == nil {
		return nil, errors.Join(readErr, err)
	}
	if s.card.Model == "" { // the scores were computed before the hash
		s.card.Model = r.ModelSHA256
	}
	if r.scoring != nil && !s.awaited {
		err = r.scoring.Offer(s.card)
	}
	return s.card, errors.Join(readErr, err)
}

// computeScores returns the scores of an earlier node, or else computes them, together with other nodes if that helps.
func (r Result) computeScores(ctx context.Context, o ScoreOptions) (s obtained, err error) {
	waiting := func(node string) { call(o.Waiting, node) }
	machines := 1
	compute := func(ctx context.Context) (*scorecard.Card, error) {
		defer r.threads.apply()()
		call(o.Computing, machines)
		return evaluate.Final(ctx, r.Saved, r.ModelSHA256, o.Request)
	}
	switch peers := r.scoring; {
	case peers == nil:
	case r.Saved.Chats && peers.Team() != nil:
		o.Team = peers.Team()
		_, machines = o.Team.Place()
		s.card, err = peers.Compute(ctx, waiting, compute)
		return s, err
	default:
		if card := peers.Await(ctx, waiting); card != nil {
			return obtained{card: card, awaited: true}, nil
		}
	}
	s.card, err = compute(ctx)
	return s, err
}

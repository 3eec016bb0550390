package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// SharedFit builds the task of a new node that reads a table in place. One node fits the preprocessing to the table's
// sample, and the others copy the result once that node has its task.
//
// A node claims the fit by announcing view.Fact.Founder without a run fingerprint. Of simultaneous claims, that of the
// lowest incarnation stands. All nodes would compute the same fit, so a missed claim only costs another reading.
type SharedFit struct {
	// Open builds the task from the node's own data. fit is nil if the node has to read the sample.
	Open func(ctx context.Context, fit *Adopted) (*step.Task, error)
	// Needs is set if the node lacks the checkpoint from which its night begins. It then claims nothing, and waits for
	// a run that Needs accepts.
	Needs func(step.Identity) bool
	FitLimits
}

// FitLimits bound the waits of a [SharedFit].
type FitLimits struct {
	Join  time.Duration // for the first contact with another node
	Claim time.Duration // for the claims of others, after this node's own
	Total time.Duration
}

// openWithSharedFit builds the task of a node that has announced itself.
func (a *agent) openWithSharedFit(ctx context.Context, shared *SharedFit) (err error) {
	var fit *Adopted
	if shared.Needs != nil {
		if fit, err = a.awaitNight(ctx, shared.Total); err != nil {
			return err
		}
	} else if !a.isFounder() { // the data of a founder defines the run
		fit = a.awaitFit(ctx, shared.FitLimits)
	}
	a.claimFit(fit == nil)
	a.setState("starting", "the data and the model to load")
	a.task, err = shared.Open(ctx, fit)
	a.usesFallback = a.task != nil
	if err != nil && context.Cause(ctx) == errRunStopped {
		return errStopped
	}
	return err
}

// awaitFit returns the fit of another node, or nil if this one has to read the sample.
func (a *agent) awaitFit(ctx context.Context, limits FitLimits) *Adopted {
	ctx, cancel := context.WithTimeout(ctx, limits.Total)
	defer cancel()
	if err := a.awaitContact(ctx, limits.Join); isPermanent(err) { // awaitJoined reports all of its errors
		return nil
	}
	var claimed time.Time
	var awaited view.Node
	for ctx.Err() == nil {
		changed := a.peers.changed.Next()
		fitter := a.otherFitter() // before the jobs, since a claim ends when its node begins to train
		switch _, same, different := a.compareJobs(ctx); {
		case same != nil:
			fit, _ := a.copyRun(ctx, same) // it logs its error, after which the sample gives the same fit
			return fit
		case different != nil:
			return nil
		case !fitter.IsZero():
			a.claimFit(false)
			if fitter != awaited {
				awaited = fitter
				text := fitter.ID + " to read the table's sample"
				a.setState("starting", text)
				a.log.Info("waiting for "+text, "at_most", limits.Total)
			}
		case !a.self.Founder:
			a.claimFit(true)
			claimed = time.Now()
		case time.Since(claimed) >= limits.Claim:
			return nil
		}
		notify.Wait(ctx, changed, searchInterval)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		a.log.Warn("no other node has read the table's sample in time; this node reads it too")
	}
	return nil
}

// awaitNight returns the night of another node that SharedFit.Needs accepts, or nil if there is none in time. It fails
// if there was one, and only the network has kept this node from copying it.
func (a *agent) awaitNight(ctx context.Context, limit time.Duration) (_ *Adopted, failed error) {
	const text = "a node that has the checkpoint from before the changed rows"
	a.claimFit(false)
	a.setState("starting", text)
	a.log.Info("waiting for "+text, "at_most", limit)
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for waiting.Err() == nil {
		changed := a.peers.changed.Next()
		if _, same, _ := a.compareJobs(waiting); same != nil {
			night, err := a.copyRun(ctx, same)
			if err == nil {
				return night, nil
			}
			failed = nil
			if replica.MayPass(err) {
				failed = retry.Transient(&replica.CopyError{Node: same.Node, Err: err})
			}
		}
		notify.Wait(waiting, changed, searchInterval)
	}
	if ctx.Err() != nil { // the node was asked to leave
		return nil, nil
	}
	return nil, failed
}

// awaitContact waits until gossip has found the other nodes.
func (a *agent) awaitContact(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	a.log.Info("looking for a node that has read the table's sample")
	a.setState("starting", "a node that has read the table's sample")
	return a.gossip.Joined(ctx)
}

// claimFit announces whether this node reads the sample.
func (a *agent) claimFit(claims bool) {
	a.self.Founder = claims
	a.gossip.Update(a.self)
}

// otherFitter returns a node whose claim this one yields to, or the zero value.
func (a *agent) otherFitter() view.Node {
	peers := a.peers.all()
	i := slices.IndexFunc(peers, func(f view.Fact) bool {
		claims := f.Founder && f.Trajectory == [32]byte{}
		return claims && (!a.self.Founder || f.Incarnation < a.self.Incarnation)
	})
	if i < 0 {
		return view.Node{}
	}
	return peers[i].Node()
}

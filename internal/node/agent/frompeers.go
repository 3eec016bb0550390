package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/adoption"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// FromPeers builds the task of a node that has the job but not the dataset. The node announces itself without a run fingerprint, so the
// others don't train with it, until it has found a node with the same job and has opened the dataset through it.
type FromPeers struct {
	Job  *job.Job
	Kept bool // an earlier process has cached everything that Open needs, so no other node has to be found first
	// Open builds the task; others reads the dataset from other nodes. Open must return when ctx is canceled.
	Open func(ctx context.Context, others dataset.Source) (*step.Task, error)
	// Forget deletes what Open has cached, if that turns out to be a different dataset. It is nil if Open caches nothing.
	Forget func() error
	// OwnData means that Open reads the samples from a source outside the cluster, and only the rest from other nodes.
	OwnData bool
	// Fallback builds the task from local data, or returns nil. It is called once, if no node with the data is found within
	// FallbackAfter. It may be nil.
	Fallback      func(ctx context.Context) *step.Task
	FallbackAfter time.Duration
	// SharedFit, if not nil, builds the task in place of Open and Fallback. It requires OwnData.
	SharedFit *SharedFit
}

// wanted names what the node needs from the others.
func (f *FromPeers) wanted() string {
	if f.OwnData {
		return "starting state"
	}
	return "data"
}

// errStopped means that the node was asked to leave while it was looking for data, which is not a failure.
var errStopped = errors.New("stopped before the dataset was found")

// openPeerData finds a node with the dataset and builds the task.
func (a *agent) openPeerData(ctx context.Context) error {
	if err := a.listen(); err != nil {
		return err
	}
	from := a.cfg.FromPeers
	a.self = a.newFact()
	a.self.Founder = from.SharedFit != nil && a.isFounder()
	if err := a.announce(); err != nil {
		return err
	}
	if from.SharedFit != nil {
		return a.openWithSharedFit(ctx, from.SharedFit)
	}
	ctx, stopWatching := a.whileAdoptedRunLasts(ctx)
	defer stopWatching()
	var err error
	if !from.Kept {
		err = a.findData(ctx)
	}
	if a.usesFallback {
		return nil
	}
	if err == nil {
		a.setState("starting", "the "+from.wanted()+" to be copied")
		a.self.Data = view.CopyingData // so that a leaving node waits for this node's copy
		a.gossip.Update(a.self)
		defer a.remindOf(a.peers.waiting)()
		opening, opened := context.WithCancel(ctx)
		a.calls.Go(func() { a.followJob(opening) })
		others := &peerSource{Source: a.peers, agent: a}
		a.task, err = from.Open(ctx, others)
		if fork := a.cfg.fork; err == nil && fork != nil {
			a.task, err = fork.check(a.task.WithStart(fork.Start))
		}
		if err == nil && (a.task.LacksWeights() || a.task.LacksStart()) {
			a.task, err = withPeersStart(ctx, a.task, others)
		}
		opened()
	}
	stopWatching()
	if context.Cause(ctx) == errAdoptedRunGone {
		return errAdoptedRunGone
	}
	if err == nil && !from.OwnData {
		err = a.checkData(a.task.Identity().Data)
	}
	if context.Cause(ctx) == ErrTooLate {
		return ErrTooLate
	}
	if err != nil && ctx.Err() != nil {
		return errStopped
	}
	return err
}

// errAdoptedRunGone makes a node without data restart, and look for any run of its job.
var errAdoptedRunGone = errors.New("the run that this node has adopted is gone, and other nodes train its job")

// adoptedRunWait is how long a node without data waits for an adopted run that no live node has.
const adoptedRunWait = 10 * time.Second

// whileAdoptedRunLasts returns a context that ends with errAdoptedRunGone if another run replaces the adopted one, as
// the next night does. stop ends only that check, since the opened data keeps the context.
func (a *agent) whileAdoptedRunLasts(ctx context.Context) (_ context.Context, stop func()) {
	if a.cfg.fork == nil {
		return ctx, func() {}
	}
	lasting, end := context.WithCancelCause(ctx)
	watching, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if a.awaitReplacement(watching) {
			a.log.Info(errAdoptedRunGone.Error() + "; restarting to join them")
			end(errAdoptedRunGone)
		}
	})
	return lasting, func() {
		cancel()
		watcher.Wait()
	}
}

// awaitReplacement waits until no live node has had the adopted run for some time, and one has another run that this
// node would adopt. It returns false if ctx ends first.
func (a *agent) awaitReplacement(ctx context.Context) bool {
	for seen := time.Now(); ctx.Err() == nil; notify.Wait(ctx, nil, searchInterval) {
		if len(a.dataSources()) > 0 {
			seen = time.Now()
		} else if time.Since(seen) >= a.cfg.adoptedRunWait {
			same, _, different := a.compareJobsOf(ctx, a.peers.training())
			if same != nil || errors.As(different, new(*replica.AdoptError)) {
				return true
			}
		}
	}
	return false
}

// checkData compares the opened dataset with that of the run, since a node may have sent the index of a different one.
func (a *agent) checkData(got [32]byte) error {
	if a.runData == [32]byte{} || got == a.runData { // there is nothing to compare with if an earlier process has kept the index
		return nil
	}
	err := errors.New("another node sent the index of a different dataset than the run uses; restart this node to retry")
	if a.cfg.FromPeers.Forget != nil {
		err = errors.Join(err, a.cfg.FromPeers.Forget())
	}
	return err
}

// searchInterval is the interval at which a node without data asks the others for their jobs.
const searchInterval = 250 * time.Millisecond

// findData waits for a node that trains the same job, or until FromPeers.Fallback has built the task. It fails if all nodes that answer train a different job.
func (a *agent) findData(ctx context.Context) error {
	started, reportAfter := time.Now(), a.firstReportAfter(3*time.Second)
	var reach reachCheck
	mayFallBack := a.cfg.FromPeers.Fallback != nil && a.cfg.fork == nil
	for {
		changed := a.peers.changed.Next()
		same, run, different := a.compareJobs(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case (same != nil || different == nil) && reach.delays(ctx, a, same):
			continue
		case same != nil:
			a.peers.restrict(same.Trajectory)
			a.runData = run.Other.Data
			a.Report(report.Event{Time: time.Now(), Kind: string(report.EventData), Node: same.ID, Text: same.ID + " has the " + a.cfg.FromPeers.wanted()})
			return nil
		case different != nil:
			return different
		}
		reason := a.noDataReason(ctx)
		if isPermanent(reason) {
			return reason
		}
		if mayFallBack && time.Since(started) >= a.cfg.FromPeers.FallbackAfter {
			mayFallBack = false
			a.setState("starting", "the local data to load")
			if a.task = a.cfg.FromPeers.Fallback(ctx); a.task != nil {
				a.usesFallback = true
				return nil
			}
		}
		a.setState("starting", "data: "+reason.Error())
		if waited := time.Since(started); waited >= reportAfter {
			reportAfter = min(2*reportAfter, waited+time.Minute)
			text := fmt.Sprintf("still looking for a node that has the %s: %v", a.cfg.FromPeers.wanted(), reason)
			if !a.isDispatched() { // otherwise the client starts the nodes
				text += ". To continue, start a node that has the " + a.cfg.FromPeers.wanted()
			}
			a.Report(report.Event{Time: time.Now(), Kind: string(report.EventUnreachable), Text: text})
		}
		notify.Wait(ctx, changed, searchInterval)
	}
}

// followJob switches to another node with the same job when no node of the original run is left; they may have joined a fork.
func (a *agent) followJob(ctx context.Context) {
	for ctx.Err() == nil {
		changed, again := a.peers.changed.Next(), time.Duration(0)
		if a.peers.lost() {
			if same, _, _ := a.compareJobs(ctx); same != nil {
				a.peers.restrict(same.Trajectory)
			}
			again = searchInterval
		}
		notify.Wait(ctx, changed, again)
	}
}

// noDataReason says why no node with the data is known.
func (a *agent) noDataReason(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	if err := a.gossip.Joined(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return errors.New("none of the nodes found so far has the dataset")
}

// dataSources returns the training nodes. After an adoption, it returns only those of the adopted run, since the data
// of the others may have another preprocessing.
func (a *agent) dataSources() []view.Fact {
	isOfOtherRun := func(f view.Fact) bool { return a.cfg.fork != nil && f.Trajectory != a.cfg.fork.Start.Trajectory }
	return slices.DeleteFunc(a.peers.training(), isOfOtherRun)
}

// compareJobs is compareJobsOf for all sources of data.
func (a *agent) compareJobs(ctx context.Context) (same *view.Fact, run *replica.AdoptError, different error) {
	return a.compareJobsOf(ctx, a.dataSources())
}

// compareJobsOf asks some nodes for their jobs. It returns a node with the same job and its run, or else an error
// about a node with a different job or numerics version, or nil if no node answers.
func (a *agent) compareJobsOf(
	ctx context.Context, nodes []view.Fact,
) (same *view.Fact, run *replica.AdoptError, different error) {
	for _, f := range nodes {
		answer, err := a.client.Describe(ctx, f.Addr)
		if err != nil {
			continue // it is starting or has ended; the next round asks again
		}
		var there step.Identity
		if err := json.Unmarshal(answer, &there); err != nil {
			a.log.Warn("a peer sent an invalid job description", "peer", f.ID, "addr", f.Addr, "error", err)
			continue
		}
		if there.Fingerprint() != f.Trajectory {
			a.log.Debug("a peer's run does not match its advertised fingerprint", "peer", f.ID, "addr", f.Addr) // it may just have changed
			continue
		}
		if shared := a.cfg.FromPeers.SharedFit; shared != nil && shared.Needs != nil && !shared.Needs(there) {
			continue
		}
		own := a.cfg.FromPeers.Job.ExpandedAs(there.Job)
		here := there // the data and the initial state are unknown here, so they make no difference
		here.Numerics, here.Job = numerics.Of(a.cfg.FromPeers.Job.Numerics), own.Canonical()
		m := adoption.Meeting{
			Own:   adoption.Node{Stage: adoption.Opening, Run: here},
			Other: adoption.Node{Name: f.ID, Stage: adoption.StageOf(f), Run: there},
		}
		d := adoption.Decide(m)
		if d.Verdict == adoption.Adopt && !d.Take.Numerics {
			return &f, replica.Adoption(m, d, f.Addr), nil
		}
		different = replica.Incompatibility(m, d, f.Addr)
	}
	return nil, nil, different
}

// endWithoutData stops a node that has no task and returns how its run ended.
func (a *agent) endWithoutData(ctx context.Context, err error) (report.Result, error) {
	a.server.exited.Store(true)
	err = a.planRestart(ctx, err)
	if errors.Is(err, errAdoptedRunGone) { // the nodes of the new run may be at none of the addresses that it was given
		a.lastPeers = a.gossip.Others()
	}
	a.stop()
	r := report.Result{Node: a.cfg.Gossip.Name}
	if errors.Is(err, errStopped) {
		r.Reason, err = err.Error(), nil
	} else {
		r.Error = err.Error()
	}
	if !a.startsAgain {
		a.report.parent.send(report.Line{Result: &r})
	}
	return r, err
}

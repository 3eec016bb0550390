package host

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/train/report"
)

// training is the work of dlnode train: one node of a run.
type training struct{}

func (training) independent(k *keeper) bool { return k.probes.Independent() }

func (training) keepsUnsaved() bool { return true }

func (training) saved(dir rundir.Dir, o *Orders) (Saved, error) {
	store, err := checkpoint.Open(checkpoint.OS(), dir.Checkpoints())
	if err != nil {
		return Saved{}, err
	}
	versions, err := store.Versions(o.Invitation.Run)
	if len(versions) == 0 {
		return Saved{}, err
	}
	newest := slices.Max(versions)
	return Saved{Newest: newest, Step: store.Find(o.Invitation.Run, newest).Manifest.Step}, err
}

func (training) stop(ctx context.Context, o *Orders, s State, warn func(string)) bool {
	if s.Ready == nil || s.Phase == Scoring {
		return false
	}
	var reply agent.StopReply
	client, err := access.Credentials{Secret: o.Secret}.Client()
	if err == nil {
		defer client.Close()
		remind := func(text string) { warn("the stop is " + text) }
		reply, err = agent.RequestStop(ctx, client.Client, s.Ready.GRPC, o.Invitation.Run, remind)
	}
	if err != nil && !reply.Done && ctx.Err() == nil { // run reports why a node that has stopped has failed
		warn("the node has not confirmed the stop: " + wire.Reason(err))
	}
	return err == nil
}

// run runs a node, and scores its model.
func (training) run(ctx context.Context, k *keeper, o *Orders, last State) (Phase, error) {
	job, err := startup.JoinedJob(&o.Invitation)
	if err != nil {
		return Failed, err
	}
	job.Checkpoint.EpochStates, job.BatchLogs = o.EpochStates, o.BatchLogs
	job.Checkpoint.ShortHistory = o.ShortHistory
	n := o.applyTo(k.Node)
	n.Mode = runner.Supervised
	n.Name, n.Named = o.Node, true
	n.Dir = string(k.Dir.run())
	n.Bind = cmp.Or(n.Bind, ":0")
	n.Access = access.Credentials{Secret: o.Secret}
	n.Data.CacheBytes = allData
	n.Loader.Env.TableAt = o.Table
	if err := n.ResolveInterfaces(); err != nil {
		return Failed, err
	}
	n.PreferPortOf(cmp.Or(last.Ready, &report.Ready{}).Gossip)
	result, err := runner.RunGuest(ctx, job, n, runner.Guest{
		Invitation: o.Invitation, Bases: basesCache(k.Bases, o), Memory: last.Memory, Probes: k.probes, Examples: o.Examples,
		Discover: func() []string { return k.orders.Load().Seeds },
		Met:      func(p agent.Peers) { k.update(func(s *State) { s.Memory = p.Memory }) },

		Unjournaled: k.keepUnjournaled,
	}, k)
	//lint:ignore SA5001 the result must also be closed after an error
	defer result.Close(ctx)
	unsaved := result.Unsaved
	if unsaved != nil {
		k.keepUnsaved(*unsaved)
	}
	switch {
	case unsaved != nil && unsaved.Cause != nil:
		return Failed, unsaved.Cause
	case unsaved != nil && unsaved.Result.Finished: // the client computes the scores
		return Finished, nil
	case unsaved != nil && !result.Stopped: // it has left on the order Hold
		return "", nil
	case ctx.Err() != nil && result.Finished && result.ModelSHA256 == "": // the other machines are still hashing and scoring
		return "", nil
	case err == nil && result.Finished:
		k.update(func(s *State) { s.Phase = Scoring })
		k.score(ctx, result)
		return Finished, nil
	case result.Stopped:
		return Stopped, nil
	case ctx.Err() != nil:
		return "", nil
	}
	return Failed, err
}

// keepUnsaved keeps the last state of a node, which the disk has rejected.
func (k *keeper) keepUnsaved(u runner.Unsaved) {
	*bridge.Of(&u.Result) = nil
	k.unsaved.Store(&unsavedState{Unsaved: u})
	k.warn(fmt.Sprintf("step %d stays in memory until it is fetched, or until the disk takes it", u.Result.Step))
	k.update(func(s *State) { s.Result = &u.Result })
}

// score computes and stores the scores of a finished run. If that fails, the client computes them.
func (k *keeper) score(ctx context.Context, result runner.Result) {
	if !result.HasScores() {
		return
	}
	var o runner.ScoreOptions
	o.Loader = k.Node.Loader
	o.Loader.Env.KeepBytes = allData
	o.Loader.Env.TableAt = k.orders.Load().Table
	o.Progress = func(p evaluate.Progress) {
		k.mu.Lock()
		defer k.mu.Unlock()
		if p.Elapsed > 5*time.Second {
			k.state.Scored = fmt.Sprintf("%s %s: %d of %d%s", p.Doing, p.File, p.Done, p.Total, ui.ETA(p.Left))
		}
	}
	switch card, err := result.Scores(ctx, o); {
	case err == nil || ctx.Err() != nil:
	case card == nil:
		k.warn("cannot score the model: " + err.Error())
	default:
		k.warn("cannot store or share the scores: " + err.Error())
	}
}

package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// "dlnode stop" stops a whole run. It asks every node, and each one then
//
//  1. leaves as on Ctrl-C, which saves its state,
//  2. announces Fact.Stopped with the version of its newest checkpoint, which also stops the nodes that the command has not reached,
//  3. waits until the others have done so, and copies the newest of their checkpoints if it is behind, as a standby node is,
//  4. waits until no other node is behind, and leaves gossip, so that the run can be resumed.
//
// No node has a special role, so any of them may die meanwhile: gossip reports it, and the others stop waiting for it.

// stopMessage is the payload of the request. It is no valid view.Msg.
const stopMessage = "stop"

var errRunStopped = errors.New("the run was stopped")

const (
	stopPoll     = 100 * time.Millisecond // between two requests to a node
	stopLinger   = time.Second            // for which a stopped node still answers them
	stopPatience = 10 * time.Second       // for the answer to a request, and for a node to begin leaving
)

// StopReply is the progress of a node that was asked to stop.
type StopReply struct {
	Done  bool   // it has left the cluster
	Stays bool   // it idles instead of exiting
	Step  uint64 // of its newest checkpoint; 0 if it has none
	Error string // why its last state, or the newer one of another node, is not saved
}

// RequestStop stops the node at addr if that trains the given run, and returns when the node has exited or idles.
func RequestStop(ctx context.Context, client *rpc.Client, addr string, run [32]byte) (reply StopReply, err error) {
	for ; !reply.Stays; notify.Wait(ctx, nil, stopPoll) {
		call, cancel := context.WithTimeout(ctx, stopPatience)
		receipt, err := client.Deliver(call, addr, wire.Envelope{Trajectory: run, Payload: []byte(stopMessage)})
		cancel()
		if err != nil && reply.Done {
			break
		}
		if err = cmp.Or(err, json.Unmarshal(receipt, &reply)); err != nil {
			return reply, err
		}
	}
	if reply.Error != "" {
		err = errors.New(reply.Error)
	}
	return reply, err
}

// onStop answers RequestStop.
func (s *server) onStop(run [32]byte) ([]byte, error) {
	if !s.stopIfIn(run) {
		return nil, errors.New("this node trains another run")
	}
	return json.Marshal(cmp.Or(s.stopped.Load(), &StopReply{}))
}

// stopIfIn begins the stop unless this node belongs to another run. A node that still looks for the data belongs to any.
func (s *server) stopIfIn(run [32]byte) bool {
	if p := s.pong.Load(); p != nil && p.Fact.Trajectory != run {
		return false
	}
	s.agent.interrupt(errRunStopped)
	return true
}

// completeStop follows the exit of the Host. It returns early if ctx ends.
func (a *agent) completeStop(ctx context.Context) {
	a.server.exited.Store(true)
	a.setState("stopping", "the other nodes to save their checkpoints")
	reply := StopReply{Done: true, Stays: a.cfg.Stay}
	reply.Step, reply.Error = a.shareCheckpoint(ctx)
	if exit := a.host.Exit(); exit.Err != nil {
		reply.Error = exit.Err.Error()
	} else if !exit.Finished {
		exit.Reason = "stopped"
	}
	a.leaveGossip()
	a.gossip.Close()
	text, linger := fmt.Sprintf("the run was stopped at step %d", reply.Step), stopLinger
	if a.cfg.Stay {
		text, linger = text+"; this node idles, and resumes it when it is restarted", 0
	}
	a.Report(report.Event{Time: time.Now(), Kind: string(report.EventStopped), Step: reply.Step, Text: text})
	a.report.flushJournal()
	a.setState("stopped", fmt.Sprintf("a restart, which resumes the run at step %d", reply.Step))
	a.server.stopped.Store(&reply)
	notify.Wait(ctx, nil, linger)
}

// shareCheckpoint returns when all nodes that can have the newest checkpoint have it, and returns the step of this node's. If that
// is not the newest, failure says why.
func (a *agent) shareCheckpoint(ctx context.Context) (saved uint64, failure string) {
	began := time.Now()
	own := a.announceCheckpoint()
	a.awaitNone(ctx, func(f view.Fact) bool { return !f.Stopped && (f.Leaving || time.Since(began) < stopPatience) })
	if !a.host.Node().Ended() {
		a.retireEngine() // makes room for a copy
	}
	others := a.others()
	slices.SortFunc(others, func(f, g view.Fact) int { return cmp.Compare(g.Transition, f.Transition) })
	var newest uint64
	for _, f := range others {
		if f.Stopped && f.Transition > own.Transition && ctx.Err() == nil {
			newest = max(newest, f.Transition)
			if err := a.copyCheckpoint(ctx, f.Addr); err != nil {
				a.log.Warn("cannot copy the newer checkpoint of another node", "peer", f.ID, "error", err)
				failure = cmp.Or(failure, fmt.Sprintf("cannot copy the newer checkpoint of %s: %v", f.ID, err))
			}
			own = a.announceCheckpoint()
		}
	}
	a.awaitNone(ctx, func(f view.Fact) bool { return f.Stopped && f.Transition < own.Transition })
	if own.Transition >= newest { // another node had it too
		failure = ""
	}
	return own.Manifest.Step, failure
}

// announceCheckpoint announces that this node has stopped, and returns its newest checkpoint, or zero.
func (a *agent) announceCheckpoint() (newest checkpoint.Entry) {
	versions, err := a.saver.store.Versions(a.task.Trajectory)
	if err != nil {
		a.log.Warn("cannot list the checkpoints", "error", err)
	} else if len(versions) > 0 {
		newest = a.saver.store.Find(a.task.Trajectory, slices.Max(versions))
	}
	f := a.host.Node().Views().Fact()
	f.Stopped, f.Leaving, f.Transition = true, true, newest.Transition
	a.gossip.Update(f)
	return newest
}

// awaitNone waits until the condition holds for no live node of this run, including those that still look for the data.
func (a *agent) awaitNone(ctx context.Context, condition func(view.Fact) bool) {
	for {
		changed := a.peers.changed.Next()
		awaited := slices.ContainsFunc(a.peers.all(), func(f view.Fact) bool {
			return f.ID != a.self.ID && (f.Trajectory == a.task.Trajectory || f.Trajectory == [32]byte{}) && condition(f)
		})
		if !awaited || !notify.Wait(ctx, changed, time.Second) {
			return
		}
	}
}

// copyCheckpoint saves the newest checkpoint of the node at addr.
func (a *agent) copyCheckpoint(ctx context.Context, addr string) error {
	snap, _, err := pull.Newest(ctx, a.client, addr, a.task.Trajectory, a.saver.store)
	if err != nil {
		return err
	}
	r := checkpoint.WriteOne(a.saver.store, a.task.Job.Checkpoint.Keep, snap)
	if r.Err == nil {
		a.saver.newest, a.saver.saved, a.stopCopy = r.Saved.Path, time.Now(), snap
	}
	return errors.Join(r.Err, r.PruneErr)
}

// describeCopy makes a result describe the checkpoint that this node has copied at a stop, instead of the older state in its memory.
func (a *agent) describeCopy(r *report.Result) {
	var state step.Meta
	if a.stopCopy == nil || json.Unmarshal(a.stopCopy.Meta, &state) != nil {
		return
	}
	m := checkpoint.Describe(a.stopCopy)
	r.Transition, r.Step, r.History, r.Repeats = state.Transition, state.Step, state.History, state.Repeats
	r.ModelSHA256, r.StateSHA256 = fmt.Sprintf("%x", m.ModelDigest()), fmt.Sprintf("%x", m.Digest())
	*bridge.Of(r) = a.stopCopy
}

// leaveGossip tells the other nodes that this one is gone.
func (a *agent) leaveGossip() {
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	if err := a.gossip.Leave(ctx); err != nil {
		a.log.Debug("no peer acknowledged that this node is leaving", "error", err)
	}
}

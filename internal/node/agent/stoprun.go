package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// "dlnode stop" asks every node of a run to stop. Package replica has the protocol among the nodes; this file has the request, and the
// copy of a checkpoint.

// stopMessage is the payload of the request. It is no valid view.Msg.
const stopMessage = "stop"

var errRunStopped = errors.New("the run was stopped")

const (
	stopPoll     = 100 * time.Millisecond // between two requests to a node
	stopLinger   = time.Second            // for which a stopped node still answers them
	stopPatience = 10 * time.Second       // for the answer to a request, and for the next request
)

// StopReply is the progress of a node that was asked to stop.
type StopReply struct {
	Done    bool   // it has left the cluster
	Stays   bool   // it idles instead of exiting
	Step    uint64 // of its newest checkpoint; 0 if it has none
	Waiting string // what the node still waits for
	Error   string // why its last state, or the newer one of another node, is not saved

	// Lost lists the nodes that the stop may have missed: see view.Machine.Lost. It is set with Done.
	Lost []report.MemberStatus `json:",omitempty"`
}

// RequestStop stops the node at addr if it trains the given run, and returns when the node has exited or is idle. It
// calls remind while the node waits for something.
func RequestStop(ctx context.Context, client *rpc.Client, addr string, run [32]byte, remind func(text string)) (reply StopReply, err error) {
	var w wait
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
		if text, due := w.reminder(time.Now(), reply.Waiting); due {
			remind(text)
		}
	}
	if reply.Error != "" {
		err = errors.New(reply.Error)
	}
	return reply, err
}

// onStop answers RequestStop.
func (s *server) onStop(run [32]byte) ([]byte, error) {
	reply := s.stopped.Load()
	if !s.stopIfIn(run) {
		return nil, errors.New("this node trains another run")
	}
	if !s.agent.cfg.Health.Live() {
		return nil, fmt.Errorf("its main loop has been blocked for %s", StuckLimit)
	}
	if reply == nil {
		s.stopAwaited.Store(true)
		reply = &StopReply{Waiting: cmp.Or(s.status.Load(), &report.Status{}).Progress.Waiting}
	} else {
		s.stopConfirmed.Send()
	}
	return json.Marshal(reply)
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
	reply := StopReply{Done: true, Stays: a.cfg.Stay}
	if s := a.host.Node().Stopping(); s != nil {
		reply.Step, reply.Error = s.Step, s.Failure
	} else { // the run finished before the stop
		reply.Step = a.host.Node().State().Step
	}
	for _, f := range a.host.Node().Views().Lost() {
		reply.Lost = append(reply.Lost, report.MemberStatus{Node: f.ID, Addr: f.Addr, Incarnation: f.Incarnation})
	}
	if exit := a.host.Exit(); exit.Err != nil {
		reply.Error = strings.TrimSuffix(exit.Err.Error()+"; "+reply.Error, "; ")
	} else if !exit.Finished {
		exit.Reason = "stopped"
	}
	a.leaveGossip()
	a.gossip.Close()
	text, linger := fmt.Sprintf("the run was stopped at step %d", reply.Step), stopLinger
	if reply.Error != "" {
		text = "the run was stopped, but this node lacks its newest checkpoint: " + reply.Error
	}
	if a.cfg.Stay {
		text, linger = text+"; this node idles, and resumes it when it is restarted", 0
	}
	a.Report(report.Event{Time: time.Now(), Kind: string(report.EventStopped), Step: reply.Step, Text: text})
	a.report.flushJournal()
	a.setState("stopped", fmt.Sprintf("a restart, which resumes the run at step %d", reply.Step))
	a.server.stopped.Store(&reply)
	if a.server.stopAwaited.Load() { // on a busy machine, the next request can take longer than stopLinger
		notify.Wait(ctx, a.server.stopConfirmed, a.stretch(stopPatience))
	}
	notify.Wait(ctx, nil, linger)
}

// Fetch implements World.
func (a *agent) Fetch(addr string, done func(version, step uint64, err error)) {
	if addr != "" && !a.host.Node().Ended() {
		a.retireEngine() // makes room for the copy
	}
	a.fetching.Store(true)
	a.calls.Go(func() {
		var err error
		if addr != "" {
			err = a.copyCheckpoint(addr)
		}
		var newest checkpoint.Entry
		versions, listErr := a.saver.store.Versions(a.task.Trajectory)
		if len(versions) > 0 {
			newest = a.saver.store.Find(a.task.Trajectory, slices.Max(versions))
		}
		a.fetching.Store(false)
		a.queue.post(func() { done(newest.Transition, newest.Manifest.Step, errors.Join(err, listErr)) })
	})
}

// copyCheckpoint saves the newest checkpoint of the node at addr.
func (a *agent) copyCheckpoint(addr string) error {
	snap, _, err := pull.Newest(a.ctx, a.client, addr, a.task.Trajectory, a.saver.store)
	if err != nil {
		return err
	}
	r := a.saver.retry(checkpoint.WriteOne(a.saver.store, a.saver.keep, snap))
	if r.Err == nil {
		a.queue.post(func() { a.saver.newest, a.saver.saved, a.stopCopy = r.Saved.Path, time.Now(), snap })
	}
	return errors.Join(r.Err, r.PruneErr)
}

// describeCopy makes a result describe the checkpoint that this node has copied at a stop, instead of the older state in its memory.
func (a *agent) describeCopy(r *report.Result) {
	var state step.Meta
	if a.stopCopy == nil || json.Unmarshal(a.stopCopy.Meta, &state) != nil {
		return
	}
	r.Transition, r.Step, r.History, r.Repeats = state.Transition, state.Step, state.History, state.Repeats
	r.ModelSHA256, r.StateSHA256 = "", ""
	if a.hashesQuickly() {
		m := checkpoint.Describe(a.stopCopy)
		r.ModelSHA256, r.StateSHA256 = fmt.Sprintf("%x", m.ModelDigest()), fmt.Sprintf("%x", m.Digest())
	}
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

package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/train/report"
)

// reportEnd reports once that the run is finished, if the node stays up to serve the final state. Otherwise the result of Run reports it.
func (a *agent) reportEnd(now time.Time) {
	n := a.host.Node()
	waitsForOthers := n.Ended() && !n.Saving() && (a.cfg.Stay || n.Views().OthersLack())
	if a.endReported || a.host.Exit() != nil || !waitsForOthers {
		return
	}
	a.endReported = true
	until := "until all other nodes have copied the final state"
	if a.cfg.Stay {
		until = "until it is stopped"
	}
	text := "the run is finished"
	if model, _ := a.digests(); model != "" {
		text += ", the model has SHA-256 " + model
	}
	text += "; this node stays " + until
	a.Report(report.Event{Time: now, Kind: string(report.EventFinished), Step: n.State().Step, Text: text})
}

// end stops a node whose Host has exited and returns how the run ended.
func (a *agent) end(ctx context.Context) (report.Result, error) {
	a.server.exited.Store(true)
	exit := *a.host.Exit()
	if err, ok := errors.AsType[*replica.ExpelledError](exit.Err); ok {
		exit.Err = a.reportExpelled(err)
	}
	if exit.Finished && exit.Err == nil {
		exit.Err = checkSkipped(a.host.Node().State())
	}
	exit.Err = a.planRestart(ctx, exit.Err)
	a.updateStatus(time.Now()) // the last one, for those who watch
	r := a.result(exit)
	a.lastPeers = a.gossip.Others()
	a.finalBackfill(r.Step)
	a.epochs.catchUp(step.CompleteEpochs(a.host.Node().State()))
	a.epochs.settle(backfillTimeout) // Config.Epoch may ask other nodes
	a.stop()
	a.stopSiblings()
	if r.Finished && exit.Err == nil {
		a.beginScoring()
		a.serveScorers()
	}
	a.report.periods(time.Now(), r.Periods)
	a.report.history(time.Now(), a.task, r.History)
	end := journal.Record{T: "end", Node: a.self.ID, Transition: r.Transition, Step: r.Step, Text: r.Reason + r.Error}
	if r.Finished {
		s := a.host.Node().State()
		r.SavedEpoch, r.RestoredBase, r.Base = s.SavedEpoch(), s.BaseIsBest, s.Base
		end.Model, r.Assessment = r.ModelSHA256, a.assessment(ctx)
		if s.HasBest {
			end.Epoch, end.RestoredBase = r.SavedEpoch, r.RestoredBase
		}
	}
	end.Time = time.Now()
	a.report.journal.Write(end)
	a.describeCopy(&r)
	if !a.startsAgain {
		a.report.parent.send(report.Line{Result: &r})
	}
	return r, exit.Err
}

// reportExpelled reports why this node was expelled. Final in the result is set if the node will not rejoin.
func (a *agent) reportExpelled(err *replica.ExpelledError) error {
	e := *err
	if a.device != nil {
		e.Evidence += "; it has computed on " + a.device.Name()
	}
	e.Final = !replica.Returns(err, a.returns)
	text := e.Error()
	if !e.Final {
		text += fmt.Sprintf("; copying the state and rejoining (%d of %d)", a.returns+1, view.MaxReturns)
	}
	a.Report(report.Event{Time: time.Now(), Kind: string(report.EventExpelled), Step: a.host.Node().State().Step, Node: e.Node, Text: text})
	return &e
}

func (a *agent) result(exit replica.Exit) report.Result {
	s := a.host.Node().State()
	r := report.Result{
		Node: a.self.ID, Finished: exit.Finished, Reason: exit.Reason, Transition: s.Transition, Step: s.Step,
		Checkpoint: a.saver.newest, Scalars: a.task.Scalars(), History: s.History, Repeats: s.Repeats,
		Phases: phaseMeans(a.phaseTotals()), ClassNames: a.task.ClassNames(), Speedup: a.host.Node().Speedup(),
		PositiveClass: a.task.PositiveText(), Standby: a.host.Node().OnStandby() && exit.Reason == "left",
		Periods: s.Periods,
	}
	if snapshot := step.Snapshot(a.task, s); s.Lost() == nil {
		r.ModelSHA256, r.StateSHA256 = a.digests()
		*bridge.Of(&r) = snapshot
	}
	if exit.Err != nil {
		r.Error = exit.Err.Error()
	}
	return r
}

// stop shuts down whatever start and listen have started, even if they failed. A hung system call can't be interrupted, so stop waits at
// most replica.HangLimit for each part.
func (a *agent) stop() {
	a.cfg.Past.node.Store(nil)
	if a.gossip != nil {
		a.leaveGossip()
	}
	a.cancel()
	if a.group != nil {
		a.group.Close(allreduce.Broken, "", replica.ErrGone.Error())
		a.group.Wait() // until the other members have the closing note
	}
	a.await("calls of other nodes", func() {
		if a.server.rpc != nil {
			a.server.rpc.Close()
			a.client.Close()
		}
		a.calls.Wait()
	})
	if a.gossip != nil {
		a.gossip.Close()
	}
	if a.pool != nil {
		a.await("the computation", a.pool.Close)
		a.saver.stop()
	}
	a.queue.close()
}

// await calls wait, and returns when it does or after replica.HangLimit.
func (a *agent) await(what string, wait func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		wait()
	}()
	select {
	case <-done:
	case <-time.After(replica.HangLimit):
		a.log.Error("shutdown timed out waiting for "+what+": a data read or a disk is not responding", "waited", replica.HangLimit)
	}
}

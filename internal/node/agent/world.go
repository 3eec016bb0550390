package agent

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// The methods of replica.World, which the Host calls from the loop. Slow work runs on another goroutine and posts its result to the queue.
var _ replica.World = (*agent)(nil)

// Now implements World.
func (a *agent) Now() time.Time { return time.Now() }

// Signs implements World. After start, any goroutine may call it.
func (a *agent) Signs() replica.Signs {
	s := replica.Signs{
		Work:  a.engine.WorkDone() + a.client.BulkBytes(),
		Doing: cmp.Or(a.offering(), a.peers.waiting(), a.engine.WaitingFor()),
		Disk:  a.saver.disk.Load(), DataLeft: a.dataLeft(),
	}
	if a.task.MayWaitForData() {
		s.Shard, s.BrokenData = a.engine.AwaitedShard(), a.task.Supply.Cache.Activity().Unserved
	}
	if err := a.reads.failure(); err != nil {
		s.Shard, s.Unreadable = cmp.Or(s.Shard, "the samples of "+diag.DataName(a.task.Train.Info().Name)), err
	}
	if s.Shard != "" {
		s.Doing = "it is waiting for " + s.Shard
		s.Retrying = s.Unreadable != nil || a.peers.isStuck() || a.task.Supply.Cache.Activity().Waiting != ""
	}
	if a.fetching.Load() {
		s.Disk += a.client.BulkBytes()
	}
	return s
}

// Soon implements World.
func (a *agent) Soon(do func()) { a.queue.post(do) }

// Announce implements World.
func (a *agent) Announce(f view.Fact) { a.gossip.Update(f) }

// Save implements World.
func (a *agent) Save(s *checkpoint.Snapshot, done func(checkpoint.Result)) {
	a.saver.save(s, func(r checkpoint.Result) {
		if r.Err == nil && !s.Intermediate && r.Saved.Digest == [32]byte{} {
			a.hashModel(r, done)
		} else {
			done(r)
		}
	})
}

// deliverTimeout is the time in which a message must be received.
const deliverTimeout = 2 * time.Second

// Deliver implements World.
func (a *agent) Deliver(addr string, e wire.Envelope, failed func(error)) {
	a.calls.Go(func() {
		ctx, cancel := context.WithTimeout(a.ctx, a.stretch(deliverTimeout))
		defer cancel()
		if _, err := a.client.Deliver(ctx, addr, e); err != nil && a.ctx.Err() == nil {
			a.log.Debug("a message was not delivered", "to", addr, "error", err)
			a.queue.post(func() { failed(err) })
		}
	})
}

// Upload implements World.
func (a *agent) Upload(addr string, e wire.Envelope, timeout time.Duration, done func(error)) {
	a.calls.Go(func() {
		ctx, cancel := context.WithTimeout(a.ctx, timeout)
		defer cancel()
		_, err := a.client.Deliver(ctx, addr, e)
		a.queue.post(func() { done(err) })
	})
}

// Ping implements World.
func (a *agent) Ping(addr string, incarnation uint64, timeout time.Duration, done func([]byte, error)) {
	ctx, cancel := context.WithTimeout(a.ctx, max(timeout, a.cfg.patience))
	call(a, done, func() ([]byte, error) {
		defer cancel()
		return a.client.Ping(ctx, addr, incarnation)
	})
}

// Describe implements World.
func (a *agent) Describe(addr string, done func([]byte, error)) {
	call(a, done, func() ([]byte, error) { return a.client.Describe(a.ctx, addr) })
}

// Follow implements World.
func (a *agent) Follow(addr string, r wire.FollowRequest, silence time.Duration, done func(wire.Piece, error)) func() {
	ctx, cancel := context.WithCancel(a.ctx)
	call(a, done, func() (wire.Piece, error) {
		defer cancel()
		return a.client.Follow(ctx, addr, r, silence)
	})
	return cancel
}

// call runs f on a goroutine and passes its result to done, on the loop.
func call[T any](a *agent, done func(T, error), f func() (T, error)) {
	a.calls.Go(func() {
		answer, err := f()
		a.queue.post(func() { done(answer, err) })
	})
}

const (
	setupTimeout = 3 * time.Second        // in which the members of a view must connect to each other
	linger       = 100 * time.Millisecond // in which a member must send its closing notes
)

// OpenGroup implements World.
func (a *agent) OpenGroup(cfg allreduce.GroupConfig, addrs []string, h replica.GroupHandlers) replica.Link {
	cfg.Preferred = a.cfg.AllReduce
	a.checkSchedule(cfg.Config)
	var g *rpc.Group
	g = rpc.StartGroup(a.server.rpc, rpc.GroupConfig{
		Group: cfg, Addrs: addrs, SetupTimeout: a.stretch(setupTimeout), Linger: a.stretch(linger), TLS: a.cfg.TLS,
		Done: func(seq uint64, headers [][]byte, total uint64, _ []float32) {
			a.queue.post(func() { h.Done(seq, headers, total) })
		},
		Down: func(note allreduce.ClosingNote) {
			a.queue.post(func() {
				if a.group == g {
					a.group = nil
				}
				h.Down(note)
			})
		},
	})
	a.group = g
	return g
}

// Compute implements World.
func (a *agent) Compute(t *step.Attempt, r shard.Range, params []float32, ready func(lo, hi int), done func(step.Contribution, error)) func() {
	ctx, cancel := context.WithCancel(a.ctx)
	uncached := 0
	if a.task.ReadsRemoteShards() {
		uncached = a.uncachedUnits()
		a.prepareShards(t.Shards)
	}
	alone := t.Alone
	ended := func(c step.Contribution, err error) {
		if a.cfg.brake != nil && !t.ValidatesBase() && c.Exchange == nil {
			a.cfg.brake(ctx, t.Step)
		}
		cancel()
		c.Uncached = uncached
		if computed := func() { done(c, err) }; alone {
			a.finish(computed)
		} else {
			a.queue.post(computed)
		}
	}
	a.pool.Compute(ctx, t, r, params, ready, ended)
	return cancel
}

// Record implements World.
func (a *agent) Record(e report.Event) { a.report.record(e) }

// Report implements World.
func (a *agent) Report(e report.Event) {
	a.report.event(e)
	switch e.EventKind() {
	case report.EventCopied, report.EventRollback:
		a.freeMemory()
	case report.EventWaiting:
		a.diagnoseNetwork()
	case report.EventStandbySync:
		a.freeMemory()
		a.catchUpOnStandby(e.Time)
	case report.EventView, report.EventLost, report.EventJoined, report.EventLeft, report.EventStandbyLost:
		if now := time.Now(); a.statusDue(now) { // whoever acts on the new view must not get the members of the old one
			a.updateStatus(now)
		}
		a.sendProgress(e.Time)
	}
}

// Committed implements World.
func (a *agent) Committed(c replica.Committed) {
	now := time.Now()
	a.trained = true
	a.report.committed(now, c)
	a.noteProgress(c)
	if a.base.missing {
		a.copyBase()
	}
	if c.Kind == step.Update {
		a.noteSchedule()
		a.losses.committed(c.Step-c.Steps, c.Step)
		a.report.activity.share = float64(c.Range.Len()) / float64(step.UpdateUnits(a.task, c.Step-c.Steps))
		if f := a.cfg.Flip; f.ActiveIn(a.returns) && !f.InGradients() && c.Step >= f.Step && !a.faultInjected.Swap(true) {
			f.Apply(a.host.Node().State())
		}
	}
	a.report.periods(now, a.host.Node().State().Periods)
	a.logBatch(c)
	if c.Epoch != nil && (c.Kind == step.Evaluate || !a.task.Validates()) {
		a.sendBatchLogs()
		within := step.EpochsWithin(a.host.Node().State().History)
		for i, e := range within {
			a.reportEpoch(now, c.Generation, e, len(within)-i)
		}
		a.reportEpoch(now, c.Generation, *c.Epoch, 0)
	}
	isWithinValidation := c.Kind == step.Evaluate && a.host.Node().State().IsValidating()
	// An evaluation ends an epoch, and the progress already refers to the next epoch.
	if c.Kind != step.Update && !isWithinValidation {
		a.sendProgress(now)
	}
}

// noteSchedule records the schedule of the update that was just committed. That of a validation says little, since its
// vector is empty.
func (a *agent) noteSchedule() {
	if a.group != nil {
		a.schedule = a.group.Algorithm()
	}
}

// catchUpOnStandby reports the new epochs of a copied state, and schedules a backfill of its losses.
func (a *agent) catchUpOnStandby(now time.Time) {
	s := a.host.Node().State()
	a.report.periods(now, s.Periods)
	for _, e := range step.CompleteEpochs(s) {
		if !a.report.epochs[e.Epoch] {
			a.report.epochTime = epochTime{} // other nodes ended it
			a.reportEpoch(now, 0, e, 0)
		}
	}
	a.losses.miss(s.Step)
}

// reportEpoch reports a completed epoch. later is the number of later epochs that ended in the same round.
func (a *agent) reportEpoch(now time.Time, generation uint64, e report.Epoch, later int) {
	a.report.epoch(now, a.task, e, later)
	values := journal.EpochValues(a.task.Scalars(), e)
	_, steps := step.Progress(a.task, a.host.Node().State())
	a.report.parent.send(report.Line{Epoch: &report.EpochEnd{
		Node: a.self.ID, Epoch: e.Epoch, Epochs: a.task.Epochs(), Step: e.Step, Steps: steps,
		Values: values, LR: e.LR, Tokens: a.task.PredictsTokens(),
		Period: periodOf(a.task, e.Epoch),
	}})
	text := epochName(a.task, e.Epoch) + ":" + valuesText(values)
	a.Record(report.Event{Time: now, Kind: string(report.EventEpoch), Generation: generation, Step: e.Step, Text: text})
}

// valuesText formats losses and metrics for an event, each after a space.
func valuesText(values []report.Value) (text string) {
	for _, v := range values {
		text += fmt.Sprintf(" %s %.4f", v.Name, float64(v.Value))
	}
	return text
}

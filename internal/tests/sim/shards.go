package sim

import (
	"context"
	"errors"
	"sort"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
)

// In a workload with shards, the data is remote. A process must load a shard before it computes from it, which takes
// time and is impossible while the shard is missing. It borrows the microbatches of other nodes' shards.

// shardStore is the source of the shards, and a record of who has read them.
type shardStore struct {
	missingUntil map[int]time.Duration // by shard
	readers      map[shardKey]*process
	loans        int // microbatches that were lent
	refusals     int // microbatches that no node has lent
}

// shardKey identifies a shard while the shares of a view stay the same.
type shardKey struct {
	assignment
	shard int
}

// assignment identifies the shares of the members of a view.
type assignment struct {
	view  view.Name
	moves int // how often the pace has changed them
}

// shardCache is what a process knows of the shards.
type shardCache struct {
	assignment assignment
	loadedAt   map[int]time.Duration // by shard, when its download ends
	awaited    string                // see replica.Signs.Shard
	refused    map[int]bool          // shards of which no node has lent a microbatch to the running computation

	uncached   int                                 // see step.Contribution.Uncached
	failsUntil time.Duration                       // when the process can read the source again
	penalty    func(own shard.Range) time.Duration // a further wait in each attempt; may be nil
	lending    bool                                // its reads are for another node
}

const (
	maxShardLoad = 200 * time.Millisecond
	shardPoll    = 50 * time.Millisecond
)

// loseShard makes a random shard unavailable for some time.
func (c *Cluster) loseShard() {
	c.loseShardFor(c.rnd.IntN(c.workload.Task.Plan.MaxMicrobatches()), c.cutDuration())
}

// loseShardFor makes a shard unavailable to all processes, also to those that have loaded it.
func (c *Cluster) loseShardFor(k int, d time.Duration) {
	c.trace.logf(c.now, "data", "shard %d is unavailable for %s", k, d)
	c.shards.missingUntil[k] = c.now + d
}

// fillCache changes for how many shards the cache of a random process has room.
func (c *Cluster) fillCache() {
	if running := c.running(); len(running) > 0 {
		p := running[c.rnd.IntN(len(running))]
		p.shards.uncached = c.rnd.IntN(step.MostUnits(p.task) + 1)
		p.logf("its cache lacks room for %d units", p.shards.uncached)
	}
}

// loseSource makes the reads of a random process fail for some time. It forgets what it has loaded.
func (c *Cluster) loseSource() {
	if running := c.running(); len(running) > 0 {
		p := running[c.rnd.IntN(len(running))]
		p.shards.failsUntil = c.now + c.cutDuration()
		clear(p.shards.loadedAt)
		p.logf("it cannot read the source until %s", p.shards.failsUntil)
	}
}

// canLoad reports whether the process can read the source, or reach another one that can.
func (p *process) canLoad() bool {
	return p.c.anyRunning(func(o *process) bool {
		reads := p.c.healed || p.c.now >= o.shards.failsUntil
		return reads && (o == p || !o.frozen && p.c.connected(p.id, o.id))
	})
}

// dropUncached forgets the shards that the cache has no room for, so that each attempt loads them again.
func (p *process) dropUncached(own shard.Range) {
	room := step.ShardsOf(p.task, shard.Range{Hi: step.MostUnits(p.task) - p.shards.uncached}).Len()
	for k := own.Lo + room; k < own.Hi && !p.c.healed; k++ {
		delete(p.shards.loadedAt, k)
	}
}

// awaitShards calls do when the process has its shards of an attempt, unless the computation is over by then.
func (p *process) awaitShards(a *step.Attempt, over *bool, do func(waited time.Duration)) {
	began := p.c.now
	p.dropUncached(a.Shards)
	if p.shards.penalty != nil && a.Shards.Len() > 0 {
		p.shards.loadedAt[a.Shards.Lo] = began + p.shards.penalty(a.Shards)
	}
	var poll func()
	poll = func() {
		if *over {
			return
		}
		if p.shards.awaited = p.missingShard(a.Shards); p.shards.awaited == "" {
			do(p.c.now - began)
		} else {
			p.after(shardPoll, poll)
		}
	}
	poll()
}

// missingShard starts the downloads of some shards, and names one that the process cannot read yet, or returns "".
func (p *process) missingShard(own shard.Range) (name string) {
	for k := own.Lo; k < own.Hi; k++ {
		if _, started := p.shards.loadedAt[k]; !started {
			if !p.canLoad() {
				return p.task.DescribeShard(k)
			}
			p.shards.loadedAt[k] = p.c.now + p.c.between(0, maxShardLoad)
		}
		if p.c.now < max(p.shards.loadedAt[k], p.c.shards.missingUntil[k]) {
			name = p.task.DescribeShard(k)
		}
	}
	return name
}

// borrow implements step.Borrow. It takes no time, and tries only once.
func (p *process) borrow(ctx context.Context, k int, r step.LoanRequest, accept func([]byte) error) (lent bool) {
	for _, l := range p.host.Node().Lenders() {
		lender := p.c.listenerAt(l.Addr)
		if k < l.Shards.Lo || k >= l.Shards.Hi || lender == nil || lender.frozen || !p.c.connected(p.id, lender.id) {
			continue
		}
		lender.shards.lending = true
		encoded, err := lender.task.Lend(ctx, lender.host.Node().Shards(), r)
		lender.shards.lending = false
		if errors.Is(err, step.ErrNotOwned) {
			continue
		}
		if err == nil {
			err = accept(encoded)
		}
		if err != nil {
			p.c.checks.fail("protocol", "%s cannot borrow %+v from %s: %v", p.name(), r, lender.name(), err)
		}
		p.c.shards.loans++
		return true
	}
	p.logf("no node lends %+v", r)
	p.c.shards.refusals++
	p.shards.refused[k] = true
	return false
}

// readsShard checks that no two members read the same shard, and a node on standby none, unless a loan was refused.
func (k *checks) readsShard(p *process, shard int) {
	if p.shards.refused[shard] || p.shards.lending {
		return
	}
	if p.rehearsing {
		k.fail("shards", "%s reads shard %d on standby", p.name(), shard)
	}
	key, readers := shardKey{p.shards.assignment, shard}, k.c.shards.readers
	if first := readers[key]; first != nil && first != p {
		k.fail("shards", "%s reads shard %d, which %s has read with the same shares", p.name(), shard, first.name())
	}
	readers[key] = p
}

// trainingShard returns the shard of a training sample.
func trainingShard(t *step.Task, i int) int {
	var at uint64
	if t.HasPeriods() {
		at = periodWith(t, i).First
	}
	return sort.Search(t.Plan.MaxMicrobatches(), func(k int) bool {
		_, end := t.Plan.ShardAt(at, k)
		return i < end
	})
}

// validationShard returns the shard that lies as far into the training set as a sample's microbatch into the
// validation set.
func validationShard(t *step.Task, i int) int {
	return i / t.EvalPlan.Micro * t.Plan.MaxMicrobatches() / t.EvalPlan.Microbatches()
}

// borrowedIDs returns the samples of a rotated share, which its process has not read itself. The judge compares them
// with the loaded ones.
func (p *process) borrowedIDs(a *step.Attempt, r shard.Range) (ids []uint64) {
	t := p.task
	if a.Kind == step.Evaluate && t.HasPeriods() {
		return scoredIDs(t, t.Plan.PeriodOf(a.Step), r)
	}
	if a.Kind == step.Evaluate {
		return p.c.workload.validation[min(r.Lo*t.EvalPlan.Micro, t.EvalPlan.N):min(r.Hi*t.EvalPlan.Micro, t.EvalPlan.N)]
	}
	shards := step.ShardsOf(t, r)
	for at := a.Step; at < a.Step+step.UpdateSteps(t, a.Step); at++ {
		for k := shards.Lo; k < min(shards.Hi, t.Plan.Microbatches(at)); k++ {
			for _, i := range t.Plan.Samples(at, k, nil) {
				ids = append(ids, t.Train.ID(i))
			}
		}
	}
	return ids
}

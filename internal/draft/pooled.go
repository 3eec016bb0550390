package draft

import (
	"cmp"

	"github.com/dlnode/dlnode/job"
)

// A Cluster describes the machines for which a user's step is planned.
type Cluster struct {
	Machines int  // at least 1; more than that may change the model
	Pools    bool // each of several Machines takes a whole batch
	Nodes    int  // with one machine: the nodes whose gain the plan forecasts, if there are several
	Link     Link // 0 for the default
}

func (c Cluster) link() Link { return cmp.Or(c.Link, Gigabit) }

// A scope says which sync sections a pooled job may have.
type scope struct {
	mayQuantize bool
	mayRound    bool
	epochSteps  int // the user's batches in an epoch; needed only for rounds, like epochs
	epochs      int
	fedBytes    int64 // of a batch of the feed; 0 for stored data
}

// scopeOfLayers returns the scope of a job that has the user's batch.
func scopeOfLayers(j *job.Job, w Work, sampleValues int) scope {
	steps := cmp.Or(j.StepsPerEpoch, (w.trainingSamples(j)+j.Batch.Global-1)/j.Batch.Global)
	may := scope{mayQuantize: true, mayRound: allowsRounds(j, w), epochSteps: steps, epochs: j.Epochs}
	if j.Feed != nil && j.Feed.Training {
		may.fedBytes = 4 * int64(j.Batch.Global) * int64(sampleValues)
	}
	return may
}

// mostRoundBytes bounds the fed batches of a round. A lone node holds them all, and those of the next round.
const mostRoundBytes = 1 << 30

// planPooled returns the plan in which each machine takes a whole batch of the user. Of exact steps, quantized steps
// and rounds, it has the one that reaches a score soonest. Each needs more samples than the one before. So it
// quantizes only as far as the link demands, and has rounds only if the gradient fills the link even in 4 bits.
func planPooled(s userStep, may scope, machines int, link Link) BatchPlan {
	exact := layout{machines: machines, link: link, batch: job.Batch{Global: machines * s.batch, Microbatch: s.batch}}
	epochSteps := (may.epochSteps + machines - 1) / machines
	steps := float64(epochSteps * may.epochs)

	chosen, gain := exact, s.pooledGain(exact, steps)
	consider := func(l layout) {
		if other := s.pooledGain(l, steps); other.Factor > gain.Factor {
			chosen, gain = l, other
		}
	}
	if may.mayQuantize {
		consider(exact.quantized(job.LeastBits))
	}
	// Steps in between would make the plan change with small changes of a batch, as with the lengths of texts.
	if chosen != exact {
		consider(exact.quantized(job.MostBits))
	}
	length := min(epochSteps, longestRoundOn(link)) // a pooled round ends with its epoch
	if may.fedBytes > 0 {
		length = int(min(int64(length), mostRoundBytes/may.fedBytes/int64(machines)))
	}
	if may.mayQuantize && may.mayRound && length >= fewestLocalSteps && s.fillsLink(exact.quantized(job.LeastBits)) {
		consider(exact.synced(length, machines))
	}
	batch := job.Batch{Global: s.batch, Microbatch: s.batch, Pooled: machines}
	return BatchPlan{Batch: batch, Sync: chosen.sync(), Nodes: machines, Gain: gain}
}

// forecastNodes adds the gains of the cluster's nodes to a plan that keeps the user's batch.
func (p *BatchPlan) forecastNodes(s userStep, may scope, c Cluster) {
	p.Gain = s.dividedGain(p.Batch, c.Nodes, c.link())
	p.PooledGain = planPooled(s, may, c.Nodes, c.link()).Gain.Factor
}

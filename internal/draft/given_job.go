package draft

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// Each microbatch costs a pass over the whole gradient, and its products are less efficient with fewer rows.
const (
	leastMicrobatchFLOPs = 30e6 // below which a second node gains nothing
	leastFLOPsPerParam   = 90   // of a microbatch; a dense layer has 6 for each sample
	usualMicrobatch      = 32
	efficientMicrobatch  = 8
	heavyMicrobatchFLOPs = 500e6 // from which a microbatch is efficient with any number of samples
	severalUnits         = 4     // for which a microbatch may be smaller than efficientMicrobatch
	manyUnits            = 8     // for which it may be smaller than usualMicrobatch
)

// A gradient that exceeds the caches costs more. On two cores, the step of a CNN with 19 million parameters took a
// third longer in four microbatches than in two.
const (
	cachedParams               = 4 << 20
	leastFLOPsPerUncachedParam = 1000 // for more than two microbatches
)

// A BatchPlan has the batch and sync sections for a job that someone else has written.
type BatchPlan struct {
	Batch job.Batch
	Sync  *job.Sync // nil for exact steps
	Nodes int       // the number of nodes for which a step has work
	Limit string    // why it has work for no more; only in a plan for one machine
	Notes []string  // what the plan changes, and its forecast

	Gain       Gain    // of a pooled plan, or of Cluster.Nodes; otherwise zero
	PooledGain float64 // what a pooled plan for Cluster.Nodes would gain instead
}

// PlanBatch plans the job of a task. For one machine, it only chooses the microbatch, unless the job file has one, so
// that the result changes by no more than rounding. For several, it pools the job's batches, or plans as for a first
// job. A job with a program keeps its batch, and gets only the forecast for Cluster.Nodes.
func PlanBatch(ctx context.Context, t *task.Task, c Cluster) (BatchPlan, error) {
	if t.Job.Program != nil {
		return forecastProgram(t, c)
	}
	j := withoutValidation(t)
	normalizes := slices.ContainsFunc(t.BatchNorms(), func(l task.BatchNorm) bool { return !l.Synchronized })
	if c.Machines == 1 && c.Nodes <= 1 {
		return planForOne(t, normalizes), nil
	}
	w, err := measureWork(ctx, t, j.Batch.Microbatch)
	if err != nil {
		return BatchPlan{}, err
	}
	step, may := stepOfLayers(t, w), scopeOfLayers(j, w, t.Model.InputLen()+t.Model.TargetLen())
	switch {
	case c.Machines == 1:
		p := planForOne(t, normalizes)
		p.forecastNodes(step, may, c)
		return p, nil
	case c.Pools:
		may.mayQuantize = w.Exchanges == 0
		return planPooled(step, may, c.Machines, c.link()), nil
	}
	return planForMachines(Request{Machines: c.Machines, Link: c.Link}, j, w, normalizes), nil
}

func planForOne(t *task.Task, normalizes bool) BatchPlan {
	j := withoutValidation(t)
	var limit string
	switch {
	case slices.Contains(j.Given(), "batch.microbatch") || j.Sync != nil || keepsMicrobatch(j):
		limit = fmt.Sprintf("the job has microbatches of %d", j.Batch.Microbatch)
	case normalizes:
		j.Batch.Microbatch = j.Batch.Global
		limit = "batch normalization needs the whole batch on one node, unless it is synchronized"
	default:
		j.Batch.Microbatch, limit = splitBatch(j.Batch.Global, t)
	}
	return BatchPlan{Batch: j.Batch, Sync: j.Sync, Nodes: j.Units(), Limit: limit}
}

// splitBatch halves a batch while that costs one machine little. It returns the microbatch, and why it is no smaller.
// The result depends on the model, but not on the samples.
func splitBatch(global int, t *task.Task) (microbatch int, limit string) {
	sampleFLOPs := forwardFLOPs(t.Model) + float64(2*forwardFLOPs(t.Trained))
	params := float64(t.Trained.NumDenseParams())
	least := max(leastMicrobatchFLOPs, leastFLOPsPerParam*params)
	for b := (job.Batch{Global: global, Microbatch: global}); ; {
		half, units := (b.Microbatch+1)/2, b.Microbatches()
		isEfficient := half >= efficientMicrobatch || float64(half)*sampleFLOPs >= heavyMicrobatchFLOPs
		wantsMore := units < severalUnits || units < manyUnits && isEfficient
		switch {
		case float64(half)*sampleFLOPs < least:
			return b.Microbatch, "the model computes too little to gain from smaller parts of a batch"
		case units > 1 && params > cachedParams && float64(half)*sampleFLOPs < leastFLOPsPerUncachedParam*params:
			return b.Microbatch, "the gradient of each further part of a batch would cost much beside its computation"
		case b.Microbatch == 1, b.Microbatch <= usualMicrobatch && !wantsMore:
			return b.Microbatch, fmt.Sprintf("the batch has only %d samples", global)
		}
		b.Microbatch = half
	}
}

func planForMachines(r Request, j *job.Job, w Work, normalizes bool) BatchPlan {
	l := r.plan(j, w)
	p := BatchPlan{Batch: l.batch, Sync: l.sync(), Nodes: l.units()}
	changes := fmt.Sprintf("For %d machines, the batch has %d samples", r.Machines, l.batch.Global)
	if l.batch.Global != j.Batch.Global {
		changes += fmt.Sprintf(" instead of %d", j.Batch.Global)
	}
	changes += fmt.Sprintf(", in microbatches of %d", l.batch.Microbatch)
	if normalizes {
		changes += ". Batch normalization uses the statistics of each microbatch"
	}
	if l.localSteps == 1 {
		changes += ". Gradients are quantized to 4 bits (sync)"
	} else if l.localSteps > 1 {
		changes += fmt.Sprintf(". Each takes up to %d local steps before their updates are averaged (sync)", l.localSteps)
	}
	p.Notes = []string{changes + ".", newForecast(j, w, l).String() + "."}
	if text := l.fleets(); text != "" {
		p.Notes = append(p.Notes, text)
	}
	return p
}

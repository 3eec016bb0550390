package draft

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// The constants of the forecast are rough fits to the scale model (bench/cluster) and to bench/pretrained/machines.py.
const (
	joinSeconds    = 5    // to form a cluster and load the model, apart from copying it
	weightBits     = 32   // in that copy
	latencySeconds = 1e-3 // of an exchange
	serialSteps    = 25   // that a run needs with any batch, as in McCandlish et al. 2018 (arXiv 1812.06162)
	roundSamples   = 0.12 // the share of extra samples that rounds need, divided by the logarithm of their length
	int8Speedup    = 2    // over machineFLOPs; the layout ignores it, since longer rounds would cost more samples
	dealtWaiting   = 0.3  // the share of the waiting time that remains if the longest samples are assigned first
	rampSteps      = 16   // as in package step, a round has at most one step for so many earlier ones

	worthMachines = 1.2 // the smallest speedup that counts as a gain
)

// A forecast compares a job on the assumed machines with the job for one of them. Its times are in seconds.
type forecast struct {
	layout
	alone     float64 // to train on one machine
	start     float64
	overheads []overhead // of the cluster, including the start
}

type overhead struct {
	cause   string
	seconds float64
}

// newForecast returns the forecast for a layout of a job. aloneFLOPs is Work.FLOPs with the best microbatch for one machine.
func newForecast(j *job.Job, w Work, aloneFLOPs float64, l layout) forecast {
	samples := float64(j.Epochs) * float64(cmp.Or(j.StepsPerEpoch*j.Batch.Global, w.trainingSamples(j)))
	steps := math.Ceil(samples / float64(l.batch.Global))
	features := float64(w.trainingSamples(j)) * w.BackboneFLOPs
	speed := machineFLOPs
	if j.Precision == nn.Int8 {
		speed *= int8Speedup
	}
	f := forecast{layout: l, alone: (float64(samples*aloneFLOPs) + float64(features)) / speed}
	f.start = joinSeconds + l.link.seconds(weightBits*float64(w.BaseParams))

	perFLOP := samples / float64(l.workers) / speed
	computing, exchanges := float64(w.FLOPs*perFLOP), l.exchanges(steps)
	exchanging := float64(exchanges * (latencySeconds + w.exchange(l.link, l.bits(j))))
	// Dealing leaves about the wait of one step in a round.
	waiting := computing * w.waiting(l.workers, l.samples()) * exchanges / steps
	if l.dealt {
		waiting *= dealtWaiting
		exchanging = max(float64(exchanges*latencySeconds), exchanging-float64(computing/2)) // it begins with the backward pass
	}
	extra := serialSteps * float64(max(0, l.batch.Global-j.Batch.Global)) / samples
	if j.StepsPerEpoch > 0 { // the run keeps its steps
		extra = float64(l.batch.Global)/float64(j.Batch.Global) - 1
	} else if l.localSteps > 1 {
		extra += float64(roundSamples * math.Log(float64(l.localSteps)))
	}
	f.overheads = []overhead{
		{"starting the cluster and copying the model", f.start},
		{"the network", exchanging},
		{"waiting for the machine with the longest samples", waiting},
		{"the extra samples that a larger batch needs for the same loss", extra * (computing + exchanging + waiting)},
		{"the shared prefix, which each machine computes", (w.FLOPs - aloneFLOPs) * perFLOP},
	}
	return f
}

// exchanges returns the number of exchanges in a run of some steps.
func (l layout) exchanges(steps float64) (n float64) {
	full := float64(max(1, l.localSteps))
	done := 0.
	for ; done < min(steps, rampSteps*full); n++ {
		done += min(full, max(fewestLocalSteps, math.Floor(done/rampSteps)))
	}
	return n + max(0, steps-done)/full
}

func (f forecast) speedup() float64 {
	seconds := f.alone / float64(f.workers)
	for _, o := range f.overheads {
		seconds += o.seconds
	}
	return f.alone / seconds
}

func (f forecast) String() string {
	cluster := fmt.Sprintf("%d machines on %v", f.machines, f.link)
	if f.workers < f.machines {
		cluster += fmt.Sprintf(" (there is work for only %d)", f.workers)
	}
	alone := "One fast 8-core machine needs about " + RoundedUp(time.Duration(min(f.alone, 1e9))*time.Second)
	if f.alone < 60 {
		alone = "One fast 8-core machine needs less than a minute"
	}
	largest := slices.MaxFunc(f.overheads, func(a, b overhead) int { return cmp.Compare(a.seconds, b.seconds) })
	switch {
	case f.speedup() >= worthMachines:
		return fmt.Sprintf("Expect a speedup of about %.1f from %s; the largest overhead is %s. %s", f.speedup(), cluster, largest.cause, alone)
	case f.workers == 1:
		return fmt.Sprintf("Expect no gain from %s. %s", cluster, alone)
	case f.alone < worthMachines*(f.start+f.alone/float64(f.workers)): // the start alone takes the gain
		return fmt.Sprintf("This job is too short to gain from %s, which first have to start and copy the model. %s", cluster, alone)
	}
	return fmt.Sprintf("Expect no gain from %s; the largest overhead is %s. %s", cluster, largest.cause, alone)
}

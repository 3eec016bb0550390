package draft

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// The assumed machines. A job must never depend on measured speeds, because the model is a function of the job.
const (
	machineFLOPs = 400e9 // per second
	int8Speedup  = 2     // over machineFLOPs
	tableShare   = 0.6   // of machineFLOPs that the narrow layers of a table's model reach, with the loading of rows
	packingRate  = 500e6 // parameters per second that an exchange encodes, sums and applies
)

// What a machine sends for a parameter.
const (
	exactBits     = 62 // without sync
	quantizedBits = 6
	summedBits    = 14 // for the sum of several quantized units, or an adapter in rounds with its second moment
)

// The other constants of the forecast are rough fits to the scale model (bench/cluster) with ideal
// cores, and to bench/pretrained/machines.py.
const (
	joinSeconds    = 5    // to form a cluster and load the model, apart from copying it
	weightBits     = 32   // in that copy
	latencySeconds = 1e-3 // of an exchange
	serialSteps    = 25   // that a run needs with any batch, as in McCandlish et al. 2018 (arXiv 1812.06162)
	roundSamples   = 0.12 // the share of extra samples that rounds need, divided by the logarithm of their length
	dealtWaiting   = 0.3  // the share of the waiting time that remains if the longest samples are assigned first
	rampSteps      = 16   // as in package step, a round has at most one step for so many earlier ones

	// The share of extra samples that quantized steps need on a table without IDs (bench/tables/README.md).
	quantizedTableSamples = 0.3

	lockstepSeconds = 0.2e-3 // of each of Work.Exchanges, without the time of its bytes

	// Every machine receives, adds up and updates the rows of sparse tables that all machines have used.
	rowRate = 180e6       // parameters per second
	rowLink = 6 * Gigabit // the most at which a machine takes them in

	worthMachines = 1.2 // the smallest speedup that counts as a gain
)

// A forecast compares a layout on the assumed machines with the job's own batch on one of them. Times are in seconds.
type forecast struct {
	layout
	alone     float64    // to train on one machine
	start     float64    // of the cluster
	overheads []overhead // of the cluster, after its start
}

type overhead struct {
	cause   string
	seconds float64
}

func totalOf(overheads []overhead) (seconds float64) {
	for _, o := range overheads {
		seconds += o.seconds
	}
	return seconds
}

func largestOf(overheads []overhead) overhead {
	return slices.MaxFunc(overheads, func(a, b overhead) int { return cmp.Compare(a.seconds, b.seconds) })
}

// newForecast returns the forecast for a job in a layout.
func newForecast(j *job.Job, w Work, l layout) forecast {
	samples := float64(j.Epochs) * float64(cmp.Or(j.StepsPerEpoch*j.Batch.Global, w.trainingSamples(j)))
	steps := math.Ceil(samples / float64(l.batch.Global))
	features := float64(w.trainingSamples(j)) * w.BackboneFLOPs
	speed := machineFLOPs
	if j.Precision == nn.Int8 {
		speed *= int8Speedup
	}
	if w.IsTable {
		speed *= tableShare
	}
	aloneFLOPs, clusterFLOPs := w.perSample(j.Batch.Microbatch), w.perSample(l.batch.Microbatch)
	f := forecast{layout: l, alone: (float64(samples*aloneFLOPs) + float64(features)) / speed}
	f.start = joinSeconds + l.link.seconds(weightBits*float64(w.BaseParams))

	perFLOP := samples / float64(l.workers()) / speed
	computing, exchanges := float64(clusterFLOPs*perFLOP), l.exchanges(steps)
	exchanging := float64(exchanges * (latencySeconds + l.exchange(j, w)))
	// Dealing leaves about the wait of one step in a round.
	waiting := float64(w.FLOPs*perFLOP) * l.waiting(w) * exchanges / steps
	if l.units() > l.workers() {
		waiting = max(float64(waiting*dealtWaiting), float64(computing*l.remainder()))
	}
	extra := serialSteps * float64(max(0, l.batch.Global-j.Batch.Global)) / samples
	if j.StepsPerEpoch > 0 { // the run keeps its steps
		extra = max(0, float64(l.batch.Global)/float64(j.Batch.Global)-1)
	} else if l.localSteps > 1 {
		extra += float64(roundSamples * fmath.Log(float64(l.localSteps)))
	}
	imprecise := 0.
	if w.IsTable && w.RowParams == 0 && l.localSteps > 0 {
		imprecise = quantizedTableSamples
	}
	inLockstep := float64(steps * l.lockstep(w))
	stepping := computing + exchanging + inLockstep + waiting
	f.overheads = []overhead{
		{"the network", exchanging},
		{"the exchanges for batch normalization", inLockstep},
		{"waiting for the machine with the most work", waiting},
		{"the extra samples that larger updates need for the same loss", extra * stepping},
		{"the extra samples that quantized gradients need for the same loss", imprecise * stepping},
		{"the shared prefix, which each machine computes", (clusterFLOPs - aloneFLOPs) * perFLOP},
	}
	return f
}

// exchange returns the seconds in which the machines exchange the parameters of a job once.
func (l layout) exchange(j *job.Job, w Work) float64 {
	bits := quantizedBits
	switch {
	case l.localSteps == 0:
		bits = exactBits
	case l.units() > l.workers(), l.localSteps > 1 && j.Lora != nil:
		bits = summedBits
	}
	params, inRows := float64(w.Params), float64(w.RowParams*float64(l.batch.Global))
	dense := params/packingRate + l.link.seconds(float64(bits+l.extraBits)*params)
	return dense + inRows/rowRate + min(l.link, rowLink).seconds(float64(bits)*inRows)
}

// lockstep returns the seconds of Work.Exchanges in a step. Each machine receives the parts of all the others.
func (l layout) lockstep(w Work) float64 {
	if l.workers() == 1 {
		return 0
	}
	foreignUnits := l.units() - l.units()/l.workers()
	bits := float64(w.PartBits*float64(foreignUnits)) + w.SummedBits
	return float64(float64(w.Exchanges)*lockstepSeconds) + l.link.seconds(bits)
}

// waiting returns how much longer than the average the machine with the longest samples takes for a step, as a share
// of the average. The expected maximum of normal values is Blom's approximation.
func (l layout) waiting(w Work) float64 {
	n := float64(l.workers())
	quantile := math.Round(1000*math.Erfinv((n-1)/(n+0.25))) / 1000 // its last bits depend on the processor
	return w.Spread * math.Sqrt2 * quantile / math.Sqrt(float64(l.batch.Global)/n)
}

// remainder returns how many more units than the average the busiest machine has, as a share of the average.
func (l layout) remainder() float64 {
	average := float64(l.units()) / float64(l.workers())
	return math.Ceil(average)/average - 1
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

// training returns the seconds of the cluster after its start.
func (f forecast) training() float64 {
	seconds := f.alone / float64(f.workers())
	for _, o := range f.overheads {
		seconds += o.seconds
	}
	return seconds
}

func (f forecast) speedup() float64 { return f.alone / (f.start + f.training()) }

// limit names the largest overhead.
func (f forecast) limit() string {
	all := append([]overhead{{"starting the cluster and copying the model", f.start}}, f.overheads...)
	return largestOf(all).cause
}

func (f forecast) String() string {
	cluster := fmt.Sprintf("%d machines on %v", f.machines, f.link)
	if f.workers() < f.machines {
		cluster += fmt.Sprintf(" (there is work for only %d)", f.workers())
	}
	alone := "One fast 8-core machine needs about " + RoundedUp(time.Duration(min(f.alone, 1e9))*time.Second)
	if f.alone < 60 {
		alone = "One fast 8-core machine needs less than a minute"
	}
	switch {
	case f.speedup() >= worthMachines:
		const text = "Expect a speedup of about %.1f from %s; the largest overhead is %s. %s"
		return fmt.Sprintf(text, f.speedup(), cluster, f.limit(), alone)
	case f.workers() == 1:
		return fmt.Sprintf("Expect no gain from %s. %s", cluster, alone)
	case f.alone < worthMachines*(f.start+f.alone/float64(f.workers())): // the start alone takes the gain
		const text = "This job is too short to gain from %s, which first have to start and copy the model. %s"
		return fmt.Sprintf(text, cluster, alone)
	}
	return fmt.Sprintf("Expect no gain from %s; the largest overhead is %s. %s", cluster, f.limit(), alone)
}

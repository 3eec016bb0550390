package draft

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/job"
)

// This file estimates what a cluster gains on the train step of a user, whether that consists of layers or is a
// program. The constants are rough fits to the scale model (bench/cluster) on eight Zen 5 cores. Like those of the
// forecast, they are never measured, because the model is a function of the job.
//
// Products are converted explicitly, so that no compiler fuses them with a sum.
const (
	currentFLOPs  = 2e12    // per second, in matrix products
	valueFLOPs    = 160     // that take as long as the passes over an output value of a layer
	fusedShare    = 0.25    // of a program's work outside of products, which remains after fusion
	updateSeconds = 0.3e-9  // for the optimizer's update of a parameter
	codingSeconds = 0.5e-9  // to round, pack and unpack one
	overlapShare  = 1.0 / 3 // of the passes, which follow the average element of the gradient and hide its transfer
	idleSamples   = 4       // the threads of a machine lose the time of so many samples in each step

	// What a machine of a large group sends for a parameter.
	exactWireBits     = 64
	quantizedWireBits = 8.5 // with job.LeastBits
	wireBitsPerBit    = 2   // for each further one, which both the contribution and the mean have

	// For the same score, pooled batches need more samples than one machine: this share, times the logarithm of their
	// number. Quantization and rounds multiply the samples again.
	pooledSamples    = 0.12
	quantizedSamples = 0.1 // the extra share with job.LeastBits, which each further bit halves
	samplesInRounds  = 1.6
)

// A Gain is the speedup that some machines are expected to have over one of them, in the time to a score.
type Gain struct {
	Factor float64
	Bound  string // what keeps it from being larger, as a noun phrase
}

// A userStep describes the train step for one of the user's batches. Times are seconds on one machine.
type userStep struct {
	Work              // only its fields about exchanges and the spread count
	batch     int     // samples
	gradient  float64 // elements
	passes    float64 // forward and backward
	undivided float64 // the part of passes that the microbatches of one batch cannot share

	// earlySums has the lengths of the exchanges within a pooled step, such as the gradient of a GAN's discriminator.
	// They are no part of gradient, since they are always exact, and no pass hides them.
	earlySums []int
}

// stepOfLayers returns the step of a task whose work is w.
func stepOfLayers(t *task.Task, w Work) userStep {
	batch := t.Job.Batch.Global
	flops := w.perSample(batch) + w.BackboneFLOPs
	for _, layer := range t.Trained.Summary() {
		values := 1.0
		for _, length := range layer.Output {
			values *= float64(length)
		}
		flops += float64(valueFLOPs * values)
	}
	gradient := float64(w.Params) + float64(w.RowParams*float64(batch))
	return userStep{Work: w, batch: batch, gradient: gradient, passes: float64(batch) * flops / currentFLOPs}
}

// stepOfProgram returns the train step of a file, given as traced.Divided returns it.
func stepOfProgram(file *program.File, step *traced.Step) userStep {
	s, report := userStep{batch: step.BatchSize}, step.Report()
	for _, variable := range file.State {
		if variable.Role == program.Trainable {
			s.gradient += float64(variable.Shape.Len())
		}
	}
	const perSecond = currentFLOPs / 2 // the unit of a report is a multiplication and an addition
	if o := report.Obstacle; o != nil {
		s.undivided = o.Work / perSecond
	}
	others := float64(fusedShare * (report.DividedWork - report.DividedProducts))
	s.passes = (report.DividedProducts+others)/perSecond + s.undivided
	for _, round := range report.Rounds[:len(report.Rounds)-1] {
		s.Exchanges++
		s.PartBits += float64(16*round.SumBytes + 8*round.GatherBytes/step.Microbatches()) // sums are in float64
	}
	return s
}

// withSumsOf returns the step with what the batches sum in its pooled form.
func (s userStep) withSumsOf(pooled *traced.Step) userStep {
	rounds := pooled.Report().Rounds
	s.gradient = float64(rounds[len(rounds)-1].SumBytes / 4)
	for _, round := range rounds[:len(rounds)-1] {
		s.earlySums = append(s.earlySums, round.SumBytes/4)
	}
	return s
}

func (s userStep) update() float64 {
	elements := s.gradient
	for _, length := range s.earlySums {
		elements += float64(length)
	}
	return float64(elements * updateSeconds)
}

// earlyExchanges returns the time for which the machines of a pooled step wait for earlySums.
func (s userStep) earlyExchanges(l layout) float64 {
	var w Work
	for _, length := range s.earlySums {
		w.addExchange(length)
	}
	return l.lockstep(w)
}

// alone returns the time of the step on one machine.
func (s userStep) alone() float64 { return s.passes + s.update() }

// transfer returns the time for which the all-reduce of the gradient occupies a link.
func (s userStep) transfer(l layout) float64 {
	n, bits := float64(l.workers()), quantizedWireBits+float64(wireBitsPerBit*l.extraBits)
	if l.localSteps == 0 {
		bits = exactWireBits
	}
	return l.link.seconds(bits * s.gradient * (n - 1) / n)
}

// fillsLink reports whether the transfer takes much longer than all else in a step.
func (s userStep) fillsLink(l layout) bool { return s.transfer(l) > 2*(s.alone()+latencySeconds) }

// allReduce returns the time that the all-reduce of the gradient adds to a step, if it overlaps for some time.
func (s userStep) allReduce(l layout, overlap float64) float64 {
	if l.workers() == 1 {
		return 0
	}
	return latencySeconds + float64(s.gradient*codingSeconds) + max(0, s.transfer(l)-overlap)
}

// gainOf returns the gain of a step that replaces some time of one machine. It takes the useful time, which is an even
// share of the passes, and the overheads.
func gainOf(alone, useful float64, overheads []overhead) Gain {
	const noticeable = 0.2 // of the step
	total := useful + totalOf(overheads)
	gain := Gain{Factor: 1, Bound: "the number of machines"}
	if total > 0 {
		gain.Factor = alone / total
	}
	if o := largestOf(overheads); o.seconds > noticeable*total {
		gain.Bound = o.cause
	}
	return gain
}

const boundByUpdate = "the optimizer's update, which every machine repeats"

func boundByNetwork(link Link) string {
	return fmt.Sprintf("the all-reduce of the gradient on %v", link)
}

// dividedGain returns the gain of exact steps, in which some nodes share the microbatches of one batch. Nodes that
// would slow the others down go on standby, so it is at least 1. The bound is that of all nodes.
func (s userStep) dividedGain(b job.Batch, nodes int, link Link) Gain {
	gain := s.gainOfShares(layout{machines: nodes, link: link, batch: b})
	gain.Factor = max(gain.Factor, 1)
	for fewer := 2; fewer < min(nodes, b.Microbatches()); fewer++ {
		gain.Factor = max(gain.Factor, s.gainOfShares(layout{machines: fewer, link: link, batch: b}).Factor)
	}
	return gain
}

func (s userStep) gainOfShares(l layout) Gain {
	divided := s.passes - s.undivided
	samples := min(s.batch, (l.units()+l.workers()-1)/l.workers()*l.batch.Microbatch) // of the busiest machine
	passes := divided * float64(samples+idleSamples) / float64(s.batch+idleSamples)
	even := divided / float64(l.machines)
	return gainOf(s.alone(), even, []overhead{
		{fmt.Sprintf("the batch of only %d samples", s.batch), passes - even},
		{"an operation that cannot be divided", s.undivided},
		{"the exchanges between microbatches", l.lockstep(s.Work)},
		{boundByNetwork(l.link), s.allReduce(l, float64(overlapShare*passes))},
		{boundByUpdate, s.update()},
	})
}

// pooledGain returns the gain of a run of some steps, in each of which every machine takes a whole batch.
func (s userStep) pooledGain(l layout, steps float64) Gain {
	network := s.allReduce(l, float64(overlapShare*s.passes))
	samples := 1 + float64(pooledSamples*fmath.Log(float64(l.machines))) // relative to one machine
	switch {
	case l.localSteps > 1:
		rounds := l.exchanges(steps) / steps // in a step
		network = float64(rounds * (s.allReduce(l, 0) + s.update()))
		samples = float64(samples * samplesInRounds)
	case l.localSteps == 1:
		samples = float64(samples * (1 + quantizedSamples/float64(int(1)<<l.extraBits)))
	}
	overheads := []overhead{
		{"the uneven lengths of the batches", float64(s.passes * l.waiting(s.Work))},
		{boundByNetwork(l.link), network + s.earlyExchanges(l)},
		{boundByUpdate, s.update()},
	}
	extra := float64((samples - 1) * (s.passes + totalOf(overheads)))
	overheads = append(overheads, overhead{"the extra samples that larger updates need for the same score", extra})
	return gainOf(float64(l.machines)*s.alone(), s.passes, overheads)
}

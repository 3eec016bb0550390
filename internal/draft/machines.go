package draft

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// MaxMachines is the largest number of machines of a Request.
const MaxMachines = 1024

const (
	minStepsPerEpoch = 20  // the batch grows only while an epoch keeps this many steps; beyond that, the microbatch shrinks
	minStepsInRounds = 200 // minimum length of a run with local steps

	// Short rounds need fewer samples, so they are as short as the exchange and the waiting allow.
	fewestLocalSteps = 4
	localSteps       = 25  // the most on 1 Gbit/s or more, and the number if the costs are unknown
	slowLocalSteps   = 100 // the most on slower links
	evenRound        = 32  // steps in which dealing the samples reduces a wait as long as a step to about 1 %

	// Shares of the computing time.
	exchangeShare = 1. / 16 // for the end of a round
	waitingShare  = 1. / 10 // for waiting for the machine with the most tokens, in a step without sync
	exactShare    = 1. / 8  // for both, below which a job needs no sync
	dealtShare    = 1. / 2  // adapters need rounds if an exchange in every step takes more than this share of the computing time
)

// The assumed machines. A job must never depend on measured speeds, because the model is a function of the job.
const (
	machineFLOPs = 400e9 // per second
	packingRate  = 500e6 // parameters per second that an exchange encodes, sums and applies

	// What a machine sends for a parameter.
	exactBits     = 62 // without sync
	quantizedBits = 6
	adapterBits   = 14 // sums of several microbatches; in rounds, the row sums of the second moment, a large part of a narrow matrix
)

// Work describes what a job computes. Fields are 0 if they are unknown.
type Work struct {
	Samples       int     // in the dataset
	Params        int     // that nodes exchange
	BaseParams    int     // that a joining node copies
	FLOPs         float64 // to train on an average sample
	Spread        float64 // the standard deviation of that among the samples, divided by it
	BackboneFLOPs float64 // for the cached features of an average sample
	Shared        bool    // the samples of a microbatch share much of their work
}

// trainingSamples returns the number of samples that a job does not hold out.
func (w Work) trainingSamples(j *job.Job) int {
	if w.Samples == 0 || j.Validation == nil {
		return w.Samples
	}
	return max(1, w.Samples-int(math.Ceil(j.Validation.Split*float64(w.Samples))))
}

// exchange returns the seconds of an exchange with some bits per parameter.
func (w Work) exchange(link Link, bits float64) float64 {
	return float64(w.Params)/packingRate + link.seconds(bits*float64(w.Params))
}

// waiting returns how much longer than the average the slowest of some machines takes for some samples each, as a share of the average.
// The expected maximum of normal values is Blom's approximation.
func (w Work) waiting(machines, samples int) float64 {
	n := float64(machines)
	return w.Spread * math.Sqrt2 * math.Erfinv((n-1)/(n+0.25)) / math.Sqrt(float64(samples))
}

// A layout says how a job uses a cluster.
type layout struct {
	machines   int
	link       Link
	workers    int // the machines that have work
	batch      job.Batch
	localSteps int  // 0 without sync
	dealt      bool // a machine has several microbatches, which are reassigned in each step; with sync, each is a virtual worker
}

// samples returns the number of samples of a worker in a step.
func (l layout) samples() int { return l.batch.Global / l.workers }

// bits returns what a machine sends for a parameter of a job.
func (l layout) bits(j *job.Job) float64 {
	switch {
	case l.localSteps == 0:
		return exactBits
	case l.dealt, l.localSteps > 1 && j.Lora != nil:
		return adapterBits
	}
	return quantizedBits
}

// exchangeSteps returns the time of an exchange in units of the computing time of a step. w.FLOPs must be known.
func (l layout) exchangeSteps(j *job.Job, w Work) float64 {
	return w.exchange(l.link, l.bits(j)) / (float64(l.samples()) * w.FLOPs / machineFLOPs)
}

// roundLength returns the number of local steps that suits the link and the samples.
func (l layout) roundLength(j *job.Job, w Work) int {
	l.localSteps = min(max(localSteps, int(localSteps*Gigabit/l.link)), slowLocalSteps)
	if w.FLOPs == 0 {
		return l.localSteps
	}
	even := min(w.waiting(l.workers, l.samples())*evenRound, localSteps)
	steps := max(fewestLocalSteps, l.exchangeSteps(j, w)/exchangeShare, even)
	return int(math.Ceil(min(steps, float64(l.localSteps))))
}

// splitBatch returns the layout without sync for a job with some training samples, or 0 if their number is unknown.
func (r Request) splitBatch(j *job.Job, samples int) layout {
	l := layout{machines: r.Machines, link: cmp.Or(r.Link, Gigabit), workers: r.Machines}
	largest := math.MaxInt // global batch
	if samples > 0 {
		l.workers = min(l.workers, samples)
		largest = min(samples, max(j.Batch.Global, samples/minStepsPerEpoch))
	}
	if keepsMicrobatch(j) { // fewer machines have work instead
		l.workers = max(1, min(l.workers, largest/j.Batch.Microbatch))
	} else if r.Settings[BatchSize] != "" {
		l.workers = min(l.workers, j.Batch.Global)
		l.batch = job.Batch{Global: j.Batch.Global, Microbatch: min(j.Batch.Microbatch, j.Batch.Global/l.workers)}
		return l
	}
	each := max(1, (j.Batch.Microbatches()+l.workers/2)/l.workers) // microbatches of a virtual worker
	micro := max(1, min(j.Batch.Microbatch, largest/(l.workers*each)))
	l.batch = job.Batch{Global: l.workers * each * micro, Microbatch: micro}
	return l
}

func keepsMicrobatch(j *job.Job) bool { return recipe.NeedsMicrobatch(recipe.OfLoss(j.Loss)) }

// deal returns the layout in which each machine has at least two microbatches of a job with adapters, and reports whether it suits the job
// and the link. Unlike with rounds, any number of machines then gains, whatever their speeds.
func (r Request) deal(j *job.Job, w Work) (l layout, ok bool) {
	if j.Lora == nil || w.Shared || keepsMicrobatch(j) {
		return l, false
	}
	l = layout{machines: r.Machines, link: cmp.Or(r.Link, Gigabit), batch: j.Batch, dealt: true}
	units := 2 * r.Machines
	if samples := w.trainingSamples(j); samples > 0 {
		units = min(units, max(j.Batch.Global, samples/minStepsPerEpoch), samples)
	}
	if r.Settings[BatchSize] == "" {
		l.batch.Global = max(l.batch.Global, units)
	}
	l.batch.Microbatch = max(1, min(l.batch.Microbatch, l.batch.Global/units))
	l.workers = min(r.Machines, l.batch.Microbatches(), units)
	if w.FLOPs > 0 && l.exchangeSteps(j, w) <= exactShare {
		return l, true
	}
	l.localSteps = 1
	return l, w.FLOPs == 0 && l.link >= Gigabit || w.FLOPs > 0 && l.exchangeSteps(j, w) <= dealtShare
}

// plan returns the layout of a job for the machines.
func (r Request) plan(j *job.Job, w Work) layout {
	dealt, suits := r.deal(j, w)
	if suits {
		return dealt
	}
	samples := w.trainingSamples(j)
	l := r.splitBatch(j, samples)
	steps, epochs := cmp.Or(j.StepsPerEpoch, (samples+l.batch.Global-1)/l.batch.Global), j.Epochs
	if stop := j.EarlyStopping; stop != nil {
		epochs = min(epochs, stop.Patience+1)
	}
	kind, length := j.Optimizer.Kind(), min(l.roundLength(j, w), max(localSteps, 2*steps))
	inRounds := steps*epochs >= minStepsInRounds && 2*steps >= length && (kind == "adam" || kind == "adamw")
	// The gradient of a head or of adapters is small, and a head's time is that of loading cached features.
	small := j.Pretrained != nil && (j.TrainableFrom != "" || j.Lora != nil && !inRounds && l.link >= Gigabit && !dealt.dealt)
	cheap := w.FLOPs > 0 && l.exchangeSteps(j, w)+w.waiting(l.workers, l.samples()) <= exactShare
	switch {
	case small || cheap || keepsMicrobatch(j) && l.workers == 1:
		uneven := w.waiting(l.workers, 1) > waitingShare
		if uneven && l.batch.Microbatch%2 == 0 && !w.Shared && !keepsMicrobatch(j) { // nodes balance their tokens by whole microbatches
			l.batch.Microbatch /= 2
		}
	case inRounds:
		l.localSteps = length
	case dealt.dealt:
		return dealt
	default:
		l.localSteps = 1
	}
	return l
}

// checkedPlan is like plan, but fails if the user's batch size does not suit the layout.
func (r Request) checkedPlan(j *job.Job, w Work) (layout, error) {
	l := r.plan(j, w)
	if l.localSteps > 0 && !l.dealt && l.batch.Global%l.workers != 0 {
		return l, SettingError{fmt.Errorf("--%s: %d is not allowed (want a multiple of %d, the number of machines with work)", BatchSize, l.batch.Global, l.workers)}
	}
	return l, nil
}

// layOut sets the layout and the learning rate of f for the machines. j is f with the settings.
func (r Request) layOut(f *firstJob, j *job.Job, w Work) error {
	l, err := r.checkedPlan(j, w)
	m := f.Plan.Method
	f.Layout, f.Lowered = &l, l.localSteps > 1 && r.Settings[LearningRate] == "" && cmp.Or(m.RateInRounds, m.Rate) != m.Rate
	return err
}

// withSettings applies the settings to the text of a job, and parses it.
func (r Request) withSettings(text string) (string, *job.Job, error) {
	text, err := r.Settings.Apply(text)
	if err != nil {
		return "", nil, err
	}
	j, err := job.Parse("the new job", []byte(text))
	return text, j, err
}

// fleets describes which numbers of machines suit a layout with one virtual worker for each machine. It returns "" for
// other layouts.
func (l layout) fleets() string {
	if l.localSteps == 0 || l.dealt || l.workers < 4 {
		return ""
	}
	var even []string
	for n := l.workers; n > 1; n-- {
		if l.workers%n == 0 {
			even = append(even, strconv.Itoa(n))
		}
	}
	return fmt.Sprintf("A virtual worker cannot be split, so the job suits %s equal machines, and %d are no faster than %d.",
		strings.Join(even, " or "), l.workers-1, (l.workers+1)/2)
}

// layout writes the batch and sync sections.
func (b *writer) layout(l layout) {
	unit := "one virtual worker"
	if l.localSteps == 0 || l.dealt {
		unit = "a part of each batch"
	}
	b.line("# For %d machines: each computes %s. Any other number of nodes gives the same model.", l.machines, unit)
	if l.workers < l.machines {
		b.line("# The dataset or the batch is so small that only %d of them have work.", l.workers)
	}
	if text := l.fleets(); text != "" {
		b.line("# %s", text)
	}
	b.line("batch: {global: %d, microbatch: %d}", l.batch.Global, l.batch.Microbatch)
	if l.localSteps == 0 {
		return
	}
	if l.dealt {
		b.line("%s", quantizedSync)
		return
	}
	what := "gradients are quantized to 4 bits and averaged in every step"
	if l.localSteps > 1 {
		what = fmt.Sprintf("steps in a round, between synchronizations; for these samples and %v (--link)", l.link)
	}
	b.line("sync:\n  virtual_workers: %d\n  local_steps: %d # %s", l.workers, l.localSteps, what)
}

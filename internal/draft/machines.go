package draft

import (
	"fmt"
	"math"
	"regexp"

	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// MaxMachines is the largest number of machines that ForMachines accepts.
const MaxMachines = 1024

const (
	minStepsPerEpoch = 20  // the batch grows only while an epoch keeps this many steps; beyond that, the microbatch shrinks
	minStepsInRounds = 200 // minimum length of a run with local steps

	// Short rounds need fewer samples, so they are as short as the exchange and the waiting allow.
	fewestLocalSteps = 4
	localSteps       = 25 // the most, and the number if the costs are unknown
	evenRound        = 32 // steps in which dealing the samples reduces a wait as long as a step to about 1 %

	// Shares of the computing time.
	exchangeShare = 1. / 16 // for the end of a round
	waitingShare  = 1. / 10 // for waiting for the machine with the most tokens, in a step without sync
	exactShare    = 1. / 8  // for both, below which a job needs no sync
)

// The assumed machines, on 1 Gbit/s. A job must never depend on measured speeds, because the model is a function of the job.
const (
	machineFLOPs    = 400e9 // per second
	exactExchange   = 64e-9 // seconds per parameter in a step without sync
	roundedExchange = 8e-9  // and at the end of a round
)

// Work describes what a job computes. Fields are 0 if they are unknown.
type Work struct {
	Samples int     // in the dataset
	Params  int     // that nodes exchange
	FLOPs   float64 // to train on an average sample
	Spread  float64 // the standard deviation of that among the samples, divided by it
	Shared  bool    // the samples of a microbatch share much of their work
}

// exchange returns the time of an exchange, with the given seconds per parameter, in units of the time of a sample.
func (w Work) exchange(each float64) float64 {
	return each * float64(w.Params) / (w.FLOPs / machineFLOPs)
}

// waiting returns how much longer than the average the slowest of some machines takes for one sample each, as a share of the average. For
// n samples it is 1/√n of that. The expected maximum of normal values is Blom's approximation.
func (w Work) waiting(machines int) float64 {
	n := float64(machines)
	return w.Spread * math.Sqrt2 * math.Erfinv((n-1)/(n+0.25))
}

// roundLength returns the number of local steps for virtual workers with some samples in each.
func (w Work) roundLength(workers, samples int) int {
	if w.FLOPs == 0 {
		return localSteps
	}
	n := float64(samples)
	steps := max(fewestLocalSteps, w.exchange(roundedExchange)/exchangeShare/n, w.waiting(workers)/math.Sqrt(n)*evenRound)
	return int(math.Ceil(min(steps, localSteps)))
}

// exactIsCheap reports whether machines with some samples each lose little time in steps without sync.
func (w Work) exactIsCheap(machines, samples int) bool {
	n := float64(samples)
	return w.FLOPs > 0 && w.exchange(exactExchange)/n+w.waiting(machines)/math.Sqrt(n) <= exactShare
}

// plan returns the batch section of a job for several machines, how many of them have work, and the number of local steps, which is 0
// for a job without sync.
func plan(j *job.Job, w Work, machines int) (batch job.Batch, workers, local int) {
	samples, workers, largest := w.Samples, machines, math.MaxInt // largest bounds the global batch
	if samples > 0 {
		if j.Validation != nil {
			samples = max(1, samples-int(math.Ceil(j.Validation.Split*float64(samples))))
		}
		workers = min(workers, samples)
		largest = min(samples, max(j.Batch.Global, samples/minStepsPerEpoch))
	}
	whole := recipe.NeedsMicrobatch(recipe.OfLoss(j.Loss))
	if whole { // fewer machines have work instead
		workers = max(1, min(workers, largest/j.Batch.Microbatch))
	}
	each := max(1, (j.Batch.Microbatches()+workers/2)/workers) // microbatches of a virtual worker
	micro := max(1, min(j.Batch.Microbatch, largest/(workers*each)))
	batch = job.Batch{Global: workers * each * micro, Microbatch: micro}

	steps, epochs := j.StepsPerEpoch, j.Epochs
	if steps == 0 {
		steps = (samples + batch.Global - 1) / batch.Global
	}
	if stop := j.EarlyStopping; stop != nil {
		epochs = min(epochs, stop.Patience+1)
	}
	kind, length := j.Optimizer.Kind(), w.roundLength(workers, each*micro)
	inRounds := steps*epochs >= minStepsInRounds && 2*steps >= length && (kind == "adam" || kind == "adamw")
	// The gradient of a head or of adapters is small, and a head's time is that of loading cached features.
	small := j.Pretrained != nil && (j.TrainableFrom != "" || j.Lora != nil && !inRounds)
	switch {
	case small || whole && workers == 1 || w.exactIsCheap(workers, each*micro):
		if w.waiting(workers) > waitingShare && micro%2 == 0 && !w.Shared && !whole { // nodes balance their tokens by whole microbatches
			batch.Microbatch /= 2
		}
		return batch, workers, 0
	case inRounds:
		return batch, workers, length
	}
	return batch, workers, 1
}

// batchField and syncField match a field of a job's text, with its indented lines and the comments above it.
var (
	batchField = regexp.MustCompile(`(?m)(^#.*\n)*^batch:.*\n( .*\n)*`)
	syncField  = regexp.MustCompile(`(?m)(^#.*\n)*^sync:.*\n( .*\n)*`)
)

// ForMachines rewrites the batch and sync sections of a job file for a number of machines, 1 to MaxMachines. For one machine the
// text is unchanged.
func ForMachines(text string, w Work, machines int) (string, error) {
	if machines == 1 {
		return text, nil
	}
	j, err := job.Parse("the new job", []byte(text))
	if err != nil {
		return "", err
	}
	batch, workers, local := plan(j, w, machines)
	b, unit := &writer{}, "one virtual worker"
	if local == 0 {
		unit = "a part of each batch"
	}
	b.line("# For %d machines: each computes %s. Any other number of nodes gives the same model.", machines, unit)
	if workers < machines {
		b.line("# The dataset is so small that only %d of them have work.", workers)
	}
	b.line("batch: {global: %d, microbatch: %d}", batch.Global, batch.Microbatch)
	if local > 0 {
		b.sync(job.Sync{VirtualWorkers: workers, LocalSteps: local})
	}

	text = syncField.ReplaceAllLiteralString(text, "")
	if !batchField.MatchString(text) {
		return "", fmt.Errorf("the job %s has no line that starts with \"batch:\"", j.Name)
	}
	return batchField.ReplaceAllLiteralString(text, b.String()), nil
}

func (b *writer) sync(sync job.Sync) {
	what := "gradients are quantized to 4 bits and averaged in every step"
	if sync.LocalSteps > 1 {
		what = "steps between synchronizations, for 1 Gbit/s; on slower links use 25 to 100"
	}
	b.line("sync:\n  virtual_workers: %d\n  local_steps: %d # %s", sync.VirtualWorkers, sync.LocalSteps, what)
}

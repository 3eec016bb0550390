package draft

import (
	"fmt"
	"math"
	"regexp"

	"github.com/dlnode/dlnode/job"
)

// MaxMachines is the largest number of machines that ForMachines accepts.
const MaxMachines = 1024

const (
	minStepsPerEpoch = 20  // the batch grows only while an epoch keeps this many steps; beyond that, the microbatch shrinks
	localSteps       = 25  // used if the run is long enough, and an epoch has at least half as many
	minStepsInRounds = 200 // minimum length of a run with local steps
)

// plan returns the batch and sync sections of a job for several machines. samples is the dataset size, or 0 if unknown.
func plan(j *job.Job, samples, machines int) (job.Batch, job.Sync) {
	workers, largest := machines, math.MaxInt // largest bounds the global batch
	if samples > 0 {
		if j.Validation != nil {
			samples = max(1, samples-int(math.Ceil(j.Validation.Split*float64(samples))))
		}
		workers = min(workers, samples)
		largest = min(samples, max(j.Batch.Global, samples/minStepsPerEpoch))
	}
	each := max(1, (j.Batch.Microbatches()+workers/2)/workers) // microbatches of a virtual worker
	micro := max(1, min(j.Batch.Microbatch, largest/(workers*each)))
	batch := job.Batch{Global: workers * each * micro, Microbatch: micro}

	steps, epochs := j.StepsPerEpoch, j.Epochs
	if steps == 0 {
		steps = (samples + batch.Global - 1) / batch.Global
	}
	if stop := j.EarlyStopping; stop != nil {
		epochs = min(epochs, stop.Patience+1)
	}
	sync := job.Sync{VirtualWorkers: workers, LocalSteps: 1}
	if kind := j.Optimizer.Kind(); steps*epochs >= minStepsInRounds && 2*steps >= localSteps && (kind == "adam" || kind == "adamw") {
		sync.LocalSteps = localSteps
	}
	return batch, sync
}

// batchField and syncField match a field of a job's text, with its indented lines and the comments above it.
var (
	batchField = regexp.MustCompile(`(?m)(^#.*\n)*^batch:.*\n( .*\n)*`)
	syncField  = regexp.MustCompile(`(?m)(^#.*\n)*^sync:.*\n( .*\n)*`)
)

// ForMachines rewrites the batch and sync sections of a job file for a number of machines, 1 to MaxMachines. For one machine the
// text is unchanged. samples is the dataset size, or 0 if unknown.
func ForMachines(text string, samples, machines int) (string, error) {
	if machines == 1 {
		return text, nil
	}
	j, err := job.Parse("the new job", []byte(text))
	if err != nil {
		return "", err
	}
	batch, sync := plan(j, samples, machines)
	b := &writer{}
	exact := j.Pretrained != nil && (j.Lora != nil || j.TrainableFrom != "") // the gradient of adapters or of a head is small
	unit := "one virtual worker"
	if exact {
		unit = "a part of each batch"
	}
	b.line("# For %d machines: each computes %s. Any other number of nodes gives the same model.", machines, unit)
	if sync.VirtualWorkers < machines {
		b.line("# The dataset is so small that only %d of them have work.", sync.VirtualWorkers)
	}
	b.line("batch: {global: %d, microbatch: %d}", batch.Global, batch.Microbatch)
	if !exact {
		b.sync(sync)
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
		what = "steps between synchronizations; fewer steps need more bandwidth but may give a lower loss"
	}
	b.line("sync:\n  virtual_workers: %d\n  local_steps: %d # %s", sync.VirtualWorkers, sync.LocalSteps, what)
}

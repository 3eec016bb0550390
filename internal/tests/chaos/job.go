package chaos

import (
	"fmt"
	"math"
	"time"
)

// Job is the trained job. Its steps are short, so that faults cost time of the cluster and not of the model.
type Job struct {
	Data     string // section of the job file
	Samples  int    // trained on in an epoch
	Epochs   int
	Features int
	IsLog    bool // see Log

	LocalSteps   int  // of sync; 0 is a job without
	Synchronized bool // the model has a synchronized batch normalization, and so its steps have exchanges
	IsPooled     bool // each microbatch is the batch of a step, and an update pools their quantized gradients
}

// MNIST is the job on handwritten digits.
func MNIST() Job { return Job{Data: "mnist", Samples: 54000} }

// Synthetic is a job on synthetic samples of the same shape.
func Synthetic() Job {
	return Job{Data: "{synthetic: {samples: 20000, features: 784, classes: 10}}", Samples: 18000, Features: 784}
}

// Log is a job with shards and a sparse table, on clicks in a bucket. Each epoch is a day, which is learned once.
func Log() Job { return Job{IsLog: true, Samples: dayRows} }

// The table of a Log.
const (
	dayRows   = 6144
	groupRows = 512
	logBatch  = 96
)

const logJob = `name: chaos
seed: 1
data:
  csv:
    path: s3://logs/clicks
    partitions: true
    in_place: true
    periods: {by: [dt], rows: %d}
    target: y
    ids: [user]
    id_bins: 4096
    ignore: [dt, n]
    missing: median
model:
  - embedding: {input_dim: 4096, output_dim: 8, sparse: true, inputs: ids}
  - flatten: {name: vectors}
  - concat: {inputs: [vectors, table]}
  - dense: {units: 256, activation: relu}
  - dropout: {rate: 0.2}
  - dense: {units: 64, activation: relu}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
optimizer: {adam: {learning_rate: 0.001}}
sparse_optimizer: {adagrad: {learning_rate: 0.1}}
batch: {global: %d, microbatch: %d}
shuffle: shards
checkpoint: {every_steps: 100, keep: 3}
`

const (
	globalBatch    = 384
	microbatch     = 32
	virtualWorkers = 6
)

// Micro returns the number of units of work in a full step: microbatches, or virtual workers.
func (j Job) Micro() int {
	if j.LocalSteps > 0 {
		return virtualWorkers
	}
	return globalBatch / microbatch
}

// Steps returns the number of steps in an epoch.
func (j Job) Steps() int {
	if j.IsLog {
		return dayRows / logBatch
	}
	return (j.Samples + j.batch() - 1) / j.batch()
}

// batch returns the samples of a full step, unless the job is a log.
func (j Job) batch() int {
	if j.IsPooled {
		return microbatch
	}
	return globalBatch
}

// epochsFor returns a number of epochs that lasts longer than d at a rate of steps per second.
func (j Job) epochsFor(d time.Duration, rate float64) int {
	return 1 + int(math.Ceil(rate*d.Seconds()/float64(j.Steps())))
}

func (j Job) yaml() string {
	if j.IsLog {
		return fmt.Sprintf(logJob, dayRows, logBatch, logBatch/j.Micro())
	}
	flatten := "  - flatten\n"
	if j.Features > 0 {
		flatten = ""
	}
	norm := ""
	if j.Synchronized {
		norm = "  - batch_normalization: {synchronized: true}\n"
	}
	sync, pooled := "", ""
	if j.IsPooled {
		sync, pooled = "definitions: keras\nsync: {local_steps: 1}\n", fmt.Sprint(", pooled: ", j.Micro())
	}
	if j.LocalSteps > 0 {
		sync = fmt.Sprintf("sync: {virtual_workers: %d, local_steps: %d}\n", virtualWorkers, j.LocalSteps)
	}
	return fmt.Sprintf(`name: chaos
seed: 1
data: %s
model:
%s  - dense: {units: 64, activation: relu}
%s  - dropout: {rate: 0.2}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.001}
batch: {global: %d, microbatch: %d%s}
epochs: %d
validation: {split: 0.1}
checkpoint: {every_steps: 100, keep: 3}
`, j.Data, flatten, norm, j.batch(), microbatch, pooled, j.Epochs) + sync
}

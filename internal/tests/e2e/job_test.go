//go:build unix

package e2e

import (
	"fmt"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/realdata"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// job is a training job with what the tests must know of it.
type job struct {
	name    string
	yaml    string
	file    string // that has yaml; "": each fleet writes its own
	samples int    // trained on in an epoch
	micro   int    // microbatches in a full step
	cache   string // of data sets; "": each fleet has its own
}

// network is a job on synthetic data. Its size decides how long a step takes.
type network struct {
	samples, features, units, epochs int
	global, micro                    int
	every                            int // steps between checkpoints
}

// job makes the job file.
func (n network) job(name string) job {
	text := fmt.Sprintf(`name: %s
data: {synthetic: {samples: %d, features: %d, classes: 10}}
model:
  - dense: {units: %d, activation: relu}
  - dropout: {rate: 0.2}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
batch: {global: %d, microbatch: %d}
epochs: %d
validation: {split: 0.1}
checkpoint: {every_steps: %d}
`, name, n.samples, n.features, n.units, n.global, n.micro, n.epochs, n.every)
	return job{name: name, yaml: text, samples: n.samples - n.samples/10, micro: (n.global + n.micro - 1) / n.micro}
}

// small trains for about a second on four nodes, in steps of twelve microbatches.
func small() job {
	return network{samples: 4000, features: 256, units: 256, epochs: 10, global: 96, micro: 8, every: 50}.job("small")
}

// brief is a job of half a second.
func brief() job {
	return network{samples: 1000, features: 64, units: 64, epochs: 5, global: 96, micro: 8, every: 50}.job("brief")
}

// endless is a job that lasts longer than any test.
func endless() job {
	return network{samples: 4000, features: 256, units: 256, epochs: 10000, global: 96, micro: 8, every: 50}.job("endless")
}

// theJob is the example mnist-mlp-wide with -full, and small without.
func theJob(t *testing.T) job {
	t.Helper()
	if !*full || !realdata.Has(realdata.MNIST) {
		return small()
	}
	return job{
		name:    "mnist-mlp-wide",
		yaml:    readFile(t, "../../../examples/mnist-mlp-wide.yaml"),
		samples: 54000,
		micro:   12,
		cache:   realdata.MNISTCache(t),
	}
}

// oracles holds an *oracle for each job file.
var oracles sync.Map

type oracle struct {
	sync.Mutex
	rig.Outcome // zero until it is computed
}

// oracle returns the outcome of the job on one process alone in an empty directory. It is computed once.
func (j job) oracle(t *testing.T) rig.Outcome {
	t.Helper()
	known, _ := oracles.LoadOrStore(j.yaml, &oracle{})
	o := known.(*oracle)
	o.Lock()
	defer o.Unlock()
	if o.Model == "" {
		o.Outcome = newFleet(t, j).start("alone", rig.Node{}).outcome()
		t.Logf("%s on one process alone: %+v", j.name, o.Outcome)
	}
	return o.Outcome
}

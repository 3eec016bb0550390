package testjobs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/job"
)

// The sizes of a [Traced] job. Both splits end with a short batch, and that of training has one sample.
const (
	TracedSamples, TracedBatch                 = 25, 8
	TracedValidationSamples, TracedTestedBatch = 13, 10
)

// Traced describes a small job with a program.
type Traced struct {
	Coupled  bool // its steps have exchanges, with sums and gathers
	Fed      bool // all batches come from a feed, and most of them bring their steps
	Calls    bool // as in job.Feed; it needs Fed
	Pooled   int  // as in job.Batch; a Coupled step then has two gradients, and one exchange
	Features int  // of a sample; 0 means a few
	Epochs   int
	More     string // further lines of the job file

	// Spike is 0, or the factor of every fifth gradient. The elements of all gradients are then clipped.
	Spike float64

	// Edit may change the program before it is encoded.
	Edit func(*program.File)
}

func (tr Traced) features() int { return cmp.Or(tr.Features, fedFeatures) }

// File returns the program of the job.
func (tr Traced) File() *program.File {
	file := &program.File{Version: program.Version, State: tr.Variables()}
	for _, size := range []int{TracedBatch, TracedSamples % TracedBatch} {
		file.Steps = append(file.Steps, tr.Step(program.Train, size))
	}
	for _, size := range []int{TracedTestedBatch, TracedValidationSamples % TracedTestedBatch} {
		file.Steps = append(file.Steps, tr.Step(program.Test, size))
	}
	if tr.Edit != nil {
		tr.Edit(file)
	}
	return file
}

// Samples returns the inputs and the labels of the stored training samples, followed by those of validation.
func (tr Traced) Samples() (x, labels []float32) {
	return tr.drawSamples(rand.New(rand.NewPCG(0, 0)), TracedSamples+TracedValidationSamples)
}

func (tr Traced) drawSamples(r *rand.Rand, n int) (x, labels []float32) {
	few, labels := fedSamples(r, n)
	for sample := range slices.Chunk(few, fedFeatures) {
		for k := range tr.features() {
			x = append(x, sample[k%fedFeatures])
		}
	}
	return x, labels
}

// Write stores the job file, the samples and the initial state in a directory, and returns the path of the job file.
// All variables begin as zeros.
func (tr Traced) Write(dir string) (path string, err error) {
	steps, err := traced.Encode(tr.File())
	if err != nil {
		return "", err
	}
	validation, feed := "validation: validation,", ""
	if tr.Fed {
		validation, feed = "", "feed: {training: true, validation: true, largest_batch: 20}"
	}
	if tr.Calls {
		feed = "feed: {training: true, validation: true, largest_batch: 20, calls: true}"
	}
	batch := fmt.Sprintf("{global: %d, microbatch: 3}", TracedBatch)
	if tr.Pooled > 0 {
		batch = fmt.Sprintf("{global: %d, pooled: %d}\ndefinitions: keras", TracedBatch, tr.Pooled)
	}
	text := fmt.Sprintf(`
name: traced
data: {arrays: {path: training, %s inputs: [{name: x}, {name: label}]}}
%s
program: {steps: %s, validation_batch: %d, learning_rate: 0.5}
weights: {from: start.safetensors}
batch: %s
epochs: %d
checkpoint: {every_steps: 5}
%s`, validation, feed, steps, TracedTestedBatch, batch, tr.Epochs, tr.More)

	x, labels := tr.Samples()
	path, cut := filepath.Join(dir, "traced.yaml"), TracedSamples*tr.features()
	return path, errors.Join(
		writeArray(filepath.Join(dir, "training", "x.npy"), x[:cut], tr.features()),
		writeArray(filepath.Join(dir, "training", "label.npy"), labels[:TracedSamples], 1),
		writeArray(filepath.Join(dir, "validation", "x.npy"), x[cut:], tr.features()),
		writeArray(filepath.Join(dir, "validation", "label.npy"), labels[TracedSamples:], 1),
		tr.writeZeros(filepath.Join(dir, "start.safetensors")),
		os.WriteFile(path, []byte(text), 0o600))
}

func (tr Traced) writeZeros(path string) error {
	entry := func(name string, shape ...int) safetensors.Entry {
		return safetensors.Entry{Name: name, DType: floats.F32, Shape: shape}
	}
	prefix, size := safetensors.Prefix([]safetensors.Entry{
		entry("model/trainable_0", tr.features(), fedClasses),
		entry("model/weight_0", tr.features()),
		entry("optimizer/state/optimizer_0", tr.features(), fedClasses),
		entry("optimizer/state/optimizer_1", 1),
		entry("optimizer/state/optimizer_2", binary.Size(int64(0))),
		entry("optimizer/state/seed_0", binary.Size([3]uint64{})),
		entry("optimizer/state/metric_0", 1),
		entry("optimizer/state/metric_1", binary.Size(int32(0))),
	}, nil)
	return os.WriteFile(path, append(prefix, make([]byte, int(size)-len(prefix))...), 0o600)
}

// Open is like Write, and returns the job, its dataset, and the path of its initial state.
func (tr Traced) Open(dir string) (j *job.Job, data dataset.Dataset, start string, err error) {
	path, err := tr.Write(dir)
	if err != nil {
		return nil, nil, "", err
	}
	if j, err = job.Load(path); err != nil {
		return nil, nil, "", err
	}
	data, _, err = dataset.Open(context.Background(), j.Data.(dataset.Spec), dataset.Env{Dir: dir})
	return j, data, filepath.Join(dir, "start.safetensors"), err
}

// Batches returns the encoded batches of a whole run with a feed. They are like those of [Fed.Batches].
func (tr Traced) Batches() ([][]byte, error) {
	planned := tr.labels()
	r, file := rand.New(rand.NewPCG(5, 5)), tr.File()
	var hash batches.Hash
	all := make([][]byte, len(planned))
	for i, label := range planned {
		kind := kindOf(label)
		if label.Samples > 0 && file.Step(kind, label.Samples) == nil {
			further := program.File{Version: file.Version, State: file.State}
			further.Steps = []program.Step{tr.Step(kind, label.Samples)}
			var err error
			if label.Program, err = traced.Encode(&further); err != nil {
				return nil, err
			}
		}
		x, labels := tr.drawSamples(r, label.Samples)
		all[i], hash = batches.Encode(hash, label, x, labels)
	}
	return all, nil
}

// labels returns those of the batches of a whole run with a feed.
func (tr Traced) labels() (all []batches.Label) {
	for _, b := range (Fed{Training: true, Validation: true, Epochs: tr.Epochs, Seed: 5}).draw() {
		all = append(all, b.Label)
	}
	return all
}

func kindOf(l batches.Label) program.Kind {
	if l.Has(batches.Validates) {
		return program.Test
	}
	return program.Train
}

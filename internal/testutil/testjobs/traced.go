package testjobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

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

	// Storage is that of the weights and the velocity. If it is set, the integers are packed.
	Storage program.Storage

	// Evaluates says that every second call has only a validation, and the others only training. It needs Calls.
	Evaluates bool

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
	var entries []safetensors.Entry
	for _, v := range tr.Variables() {
		name, shape := "optimizer/state/", v.Shape.Dims
		if v.Role == program.Trainable || v.Role == program.Weight {
			name = "model/"
		}
		switch {
		case v.Storage.IsHalf():
			shape = program.Words(v.Shape).Dims
		case v.Storage == program.Packed:
			shape = []int{v.Shape.Bytes() / 4}
		case v.Shape.Type != program.Float32 || len(shape) == 0:
			shape = []int{traced.StoredLen(v.Shape)}
		}
		name += strings.ReplaceAll(v.Name, "/", "_")
		entries = append(entries, safetensors.Entry{Name: name, DType: floats.F32, Shape: shape})
	}
	prefix, size := safetensors.Prefix(entries, nil)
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
	evaluates := true
	for _, b := range (Fed{Training: true, Validation: true, Epochs: tr.Epochs, Seed: 5}).draw() {
		endsEpoch := b.Has(batches.Validates) && b.Has(batches.IsLast)
		if tr.Calls && !b.Has(batches.Validates) {
			b.Samples = min(b.Samples, TracedBatch)
		}
		switch {
		case !tr.Evaluates, evaluates == b.Has(batches.Validates):
			all = append(all, b.Label)
		case endsEpoch:
			all = append(all, batches.Label{Flags: b.Flags})
		}
		evaluates = evaluates != endsEpoch
	}
	return all
}

func kindOf(l batches.Label) program.Kind {
	if l.Has(batches.Validates) {
		return program.Test
	}
	return program.Train
}

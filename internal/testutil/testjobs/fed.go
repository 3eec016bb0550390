package testjobs

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/job"
)

// The shapes of the samples of a [Fed] job.
const (
	fedFeatures = 5
	fedClasses  = 3
	fedExample  = 12 // samples that are stored

	fedMicrobatch  = 2
	fedPooledBatch = 12
)

// Fed describes a small job with a feed, and its batches.
type Fed struct {
	Training, Validation bool   // as in job.Feed
	Synchronized         bool   // the model has exchanges
	Pooled               int    // as in job.Batch
	LocalSteps           int    // as in job.Sync; it needs Pooled
	More                 string // further lines of the job file
	Epochs               int
	Seed                 uint64 // of the batches
}

// Text returns the job file. Its data is in the directory "example" beside it.
func (f Fed) Text() string {
	batch := fmt.Sprintf("{global: 8, microbatch: %d}", fedMicrobatch)
	switch {
	case f.LocalSteps > 0:
		const text = "{global: %d, pooled: %d}\nsync: {virtual_workers: %[2]d, local_steps: %d}"
		batch = fmt.Sprintf(text, fedPooledBatch, f.Pooled, f.LocalSteps)
	case f.Pooled > 0:
		batch = fmt.Sprintf("{global: %d, pooled: %d, rate_factor: 2, rate_warmup: 3}", fedPooledBatch, f.Pooled)
	}
	return fmt.Sprintf(`
name: fed
definitions: keras
data: {arrays: {path: example, inputs: [{name: x}], targets: [{name: y, classes: %d}]}}
feed: {training: %t, validation: %t, largest_batch: 20}
model:
  - dense: {units: 8, activation: relu}
  - batch_normalization: {synchronized: %t}
  - dropout: 0.2
  - dense: {units: %[1]d, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {adam: {learning_rate: 0.05}}
batch: %[6]s
epochs: %[5]d
checkpoint: {every_steps: 25}
%[7]s`, fedClasses, f.Training, f.Validation, f.Synchronized, f.Epochs, batch, f.More)
}

// Open stores the example in a directory, and returns the job and its dataset.
func (f Fed) Open(dir string) (*job.Job, dataset.Dataset, error) {
	x, y := fedSamples(rand.New(rand.NewPCG(0, 0)), fedExample)
	if err := writeArray(filepath.Join(dir, "example", "x.npy"), x, fedFeatures); err != nil {
		return nil, nil, err
	}
	if err := writeArray(filepath.Join(dir, "example", "y.npy"), y, 1); err != nil {
		return nil, nil, err
	}
	j, err := job.Parse("fed.yaml", []byte(f.Text()))
	if err != nil {
		return nil, nil, err
	}
	data, _, err := dataset.Open(context.Background(), j.Data.(dataset.Spec), dataset.Env{Dir: dir})
	return j, data, err
}

func writeArray(path string, values []float32, width int) error {
	const headerBytes = 118 // with the 10 bytes before it, a multiple of 64
	dict := fmt.Sprintf("{'descr': '<f4', 'fortran_order': False, 'shape': (%d, %d), }", len(values)/width, width)
	file := fmt.Appendf([]byte("\x93NUMPY\x01\x00"), "%c\x00%-*s\n", headerBytes, headerBytes-1, dict)
	file, err := binary.Append(file, binary.LittleEndian, values)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(path, file, 0o600)
}

// fedSamples draws samples whose class is the index of the largest of their first features.
func fedSamples(r *rand.Rand, n int) (x, y []float32) {
	for range n {
		class := r.IntN(fedClasses)
		for k := range fedFeatures {
			value := r.Float32()
			if k == class {
				value++
			}
			x = append(x, value)
		}
		y = append(y, float32(class))
	}
	return x, y
}

// A fedBatch is a batch of a [Fed] job before it is encoded.
type fedBatch struct {
	batches.Label
	x, y []float32
}

// draw returns the batches of the whole run. They have 1 to 20 samples, the epochs have different lengths, every
// seventh batch asks for a checkpoint, and the third validation is left out.
func (f Fed) draw() (all []fedBatch) {
	r := rand.New(rand.NewPCG(f.Seed, 1))
	add := func(label batches.Label, isLast bool) {
		if isLast {
			label.Flags |= batches.IsLast
		}
		if len(all)%7 == 6 {
			label.Flags |= batches.Saves
		}
		x, y := fedSamples(r, label.Samples)
		all = append(all, fedBatch{label, x, y})
	}
	for epoch := range f.Epochs {
		for left := 1 + r.IntN(7); f.Training && left > 0; left-- {
			rate := 0.05 / float64(1+epoch)
			add(batches.Label{Flags: batches.HasRate, Samples: 1 + r.IntN(20), Rate: rate}, left == 1)
		}
		switch {
		case !f.Validation:
		case epoch == 2:
			add(batches.Label{Flags: batches.Validates}, true)
		default:
			for left := 1 + r.IntN(3); left > 0; left-- {
				add(batches.Label{Flags: batches.Validates, Samples: 1 + r.IntN(20)}, left == 1)
			}
		}
	}
	return all
}

// TensorFeed returns the batches of the whole run as Python writes them: each microbatch is a part.
func (f Fed) TensorFeed() *TensorFeed {
	feed, partSamples := &TensorFeed{}, fedMicrobatch
	if f.Pooled > 0 {
		partSamples = fedPooledBatch
	}
	var hash batches.Hash
	for _, b := range f.draw() {
		var columns []program.Tensor
		if b.Samples > 0 {
			x, y := program.Float32.Of(b.Samples, fedFeatures), program.Float32.Of(b.Samples)
			columns = []program.Tensor{program.TensorOf(x, b.x...), program.TensorOf(y, b.y...)}
		}
		var encoded []byte
		encoded, hash = batches.EncodeColumns(hash, b.Label, partSamples, columns...)
		feed.batches = append(feed.batches, encoded)
	}
	return feed
}

// Batches returns the same batches in version 1 of the format, which stored runs may have.
func (f Fed) Batches() (all [][]byte) {
	var hash batches.Hash
	for _, b := range f.draw() {
		var encoded []byte
		encoded, hash = batches.Encode(hash, b.Label, b.x, b.y)
		all = append(all, encoded)
	}
	return all
}

// Block returns the file with the batches from first to end-1 of a feed of version 1.
func Block(feed [][]byte, first, end int) []byte {
	block := batches.Header{First: uint64(first), End: uint64(end)}.Encode()
	for _, batch := range feed[first:end] {
		block = append(block, batch...)
	}
	return block
}

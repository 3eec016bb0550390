package testjobs

import (
	"math/rand/v2"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/traced"
)

// A TensorFeed is the feed of a [Traced] or a [Fed] job in version 2 of the format.
type TensorFeed struct {
	Programs map[batches.Hash]string

	batches [][]byte
}

// TensorFeed is like [Traced.Batches]. A batch that brings its step has a third tensor, of another length and type.
func (tr Traced) TensorFeed() (*TensorFeed, error) {
	feed := &TensorFeed{Programs: map[batches.Hash]string{}}
	r, file := rand.New(rand.NewPCG(5, 5)), tr.File()
	var hash batches.Hash
	for _, label := range tr.labels() {
		n, kind := label.Samples, kindOf(label)
		x, classes := tr.drawSamples(r, n)
		tensors := []program.Tensor{program.TensorOf(program.Float32.Of(n, tr.features()), x...)}
		tensors = append(tensors, program.NewTensor(program.Int32.Of(n)))
		for i, class := range classes {
			program.Elements[int32](tensors[1])[i] = int32(class)
		}
		if n > 0 && file.Step(kind, n) == nil {
			shifts := program.NewTensor(program.Float64.Of(2*n + 1))
			for i := range shifts.Len() {
				program.Elements[float64](shifts)[i] = r.NormFloat64() / 100
			}
			further := program.File{Version: file.Version, State: file.State}
			further.Steps = []program.Step{tr.Step(kind, n, shifts.Shape)}
			var err error
			if label.Program, err = traced.Encode(&further); err != nil {
				return nil, err
			}
			tensors = append(tensors, shifts)
			feed.Programs[batches.HashOfProgram(label.Program)] = label.Program
		}
		var encoded []byte
		encoded, hash = batches.EncodeTensors(hash, label, 3, tensors...)
		feed.batches = append(feed.batches, encoded)
	}
	return feed, nil
}

// Len returns the number of batches.
func (f *TensorFeed) Len() int { return len(f.batches) }

// Block returns the file with the batches from first to end-1.
func (f *TensorFeed) Block(first, end int) []byte {
	header := batches.Header{First: uint64(first), End: uint64(end), HasTensors: true}
	return append(header.Encode(), slices.Concat(f.batches[first:end]...)...)
}

// Decode returns all batches, with their programs.
func (f *TensorFeed) Decode(layout *batches.Layout) (*batches.Block, error) {
	block, err := batches.Decode(f.Block(0, f.Len()), layout)
	if err != nil {
		return nil, err
	}
	return block, block.SetPrograms(func(name batches.Hash) (string, error) { return f.Programs[name], nil })
}

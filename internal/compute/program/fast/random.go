package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// A random generates the tiles of a part of a tensor of random bits. The part consists of runs of elements that are
// consecutive in the whole tensor.
type random struct {
	key    view // contiguous
	starts starts
	runs   layout // the index of each run's first element in the whole tensor, for starts of 0
	run    int    // elements
	words  int    // of an element
}

func (g *graph) random(op *program.Op, args []view) view {
	shape, whole := op.Results[0], strided.RowMajor(op.Sizes...)
	r := &random{key: g.dense(args[0]), starts: newStarts(args[1:], whole, shape.Dims), run: 1}
	r.words = shape.Type.Size() / 4
	r.runs = layout{Dims: shape.Dims, Strides: whole.Strides}.Merged()
	if last := len(r.runs.Dims) - 1; last >= 0 && r.runs.Strides[last] == 1 {
		r.run, r.runs = r.runs.Dims[last], r.runs.Permuted(firstAxes(last))
	}
	result := g.newTensor(shape.Type, shape.Len())
	g.add(&node{random: r, args: slices.Concat([]view{r.key}, args[1:]), results: []*tensor{result}})
	return result.as(shape.Dims...)
}

// generate fills the tile that begins at element lo.
func (r *random) generate(w *Workspace, tile []byte, lo int) {
	key := cast[uint64](w.bytes(r.key.of))[r.key.Offset:][:3]
	stream, start := rng.OfKey(uint32(key[0]), uint32(key[0]>>32)), r.starts.position(w)
	for dst := cast[uint32](tile); len(dst) > 0; {
		first := start + r.runs.Position(lo/r.run) + lo%r.run
		n := min(r.run-lo%r.run, len(dst)/r.words)
		kernel.RandomWords(dst[:n*r.words], stream, key[1], key[2], uint64(first)*uint64(r.words))
		dst, lo = dst[n*r.words:], lo+n
	}
}

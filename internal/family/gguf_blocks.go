package family

import (
	"errors"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/safetensors"
)

// blockMatrix is a weight that a run holds in the quantized blocks of its base, with the adapters that training has added. It computes any
// range of its rows in a GGUF file, so an export never decodes a whole matrix:
//
//	row i of the file = row order[i] of (base + scale·up·down + tokens)
type blockMatrix struct {
	base        kernel.Blocks // [rows, width]
	rows, width int
	order       []int
	blockOrder  []int // like order, for the blocks of a row; nil if they keep their places

	rank   int       // 0 without a LoRA adapter
	up     []float32 // [rows, rank]
	down   []float32 // [rank, width], in the order of the file's columns
	scale  float32
	random rng.Stream

	tokens map[int][]float32 // what is added to the rows of trainable tokens
}

// blockMatrixOf returns a row of the table as a blockMatrix. parts are its quantized tensors, each a range of the file's rows.
func (r *Run) blockMatrixOf(t Tensor, parts []checkpoint.Tensor, shape []int, m *Model) (_ *blockMatrix, err error) {
	b := &blockMatrix{base: parts[0].Values().Blocks, rows: shape[0], width: shape[1]}
	b.base.Rows = 0
	for _, p := range parts[1:] {
		b.base.Data = slices.Concat(b.base.Data, p.Values().Blocks.Data)
	}
	if r.Job.Lora != nil {
		b.addAdapters(r, t)
	}
	if !m.gguf.reordersColumns(t) {
		b.order, err = m.gguf.order(t, []int{b.rows, 1}, m.prefix)
		return b, err
	}
	columns, err := m.gguf.order(t, []int{1, b.width}, m.prefix)
	if err != nil {
		return nil, err
	}
	for i := range b.rows {
		b.order = append(b.order, i)
	}
	for block := range slices.Chunk(columns, b.base.Format.Len) { // see ggufFile.quantizedType
		b.blockOrder = append(b.blockOrder, block[0]/len(block))
	}
	published := slices.Clone(b.down)
	for i := range b.down {
		b.down[i] = published[i-i%b.width+columns[i%b.width]]
	}
	return b, nil
}

// addAdapters sets the LoRA adapter and the trained tokens of a row of the table, if it has any.
func (b *blockMatrix) addAdapters(r *Run, t Tensor) {
	c := r.peftConfig(r.Job.Lora)
	if pair := c.adapter(t, r.Weights); pair != nil {
		b.down, b.up, b.rank, b.scale = pair[0].Data, pair[1].Data, pair[0].Shape[0], float32(c.Alpha/float64(c.Rank))

		// With the seed alone, a second round of tuning would repeat the rounding errors of the first, and double them.
		b.random = rng.New(r.Job.Seed, rng.Export, uint64(kernel.CRC32C(0, floats.Values{Float32: b.up}.Bytes())), 0, 0)
	}
	if deltas, ok := checkpoint.Find(r.Weights, path.Dir(t.Ours[0])+"/lora_kernel_tokens"); ok {
		b.tokens = map[int][]float32{}
		for i, id := range r.Job.Lora.TrainableTokenIndices {
			b.tokens[id] = deltas.Data[i*b.width:][:b.width]
		}
	}
}

// reordersColumns reports whether adjust reorders the columns of a published matrix, and not its rows.
func (a *architecture) reordersColumns(t Tensor) bool {
	return a.adjustsInputs != "" && strings.HasSuffix(t.module(), a.adjustsInputs)
}

// order returns the published place of each row or column of a matrix in a GGUF file. shape is [rows, 1] or [1, columns].
func (a *architecture) order(t Tensor, shape []int, prefix string) (places []int, _ error) {
	indices := make([]float32, shape[0]*shape[1])
	for i := range indices {
		indices[i] = float32(i)
	}
	converted, err := a.tensors([]safetensors.Lazy{{Name: t.Name, Shape: shape, Data: func() ([]float32, error) { return indices, nil }}}, prefix)
	if err != nil {
		return nil, err
	}
	adjusted, err := converted[0].Data()
	for _, place := range adjusted {
		places = append(places, int(place))
	}
	return places, err
}

// baseRows returns a copy of the blocks of the file's rows from lo to hi.
func (b *blockMatrix) baseRows(lo, hi int) kernel.Blocks {
	f := b.base.Format
	size := b.width / f.Len * f.Bytes
	data := make([]byte, 0, (hi-lo)*size)
	for _, i := range b.order[lo:hi] {
		row := b.base.Data[i*size:][:size]
		if b.blockOrder == nil {
			data = append(data, row...)
		}
		for _, j := range b.blockOrder {
			data = append(data, row[j*f.Bytes:][:f.Bytes]...)
		}
	}
	return kernel.Blocks{Format: f, Data: data}
}

// merged returns the file's rows from lo to hi in float32, with the bits that nn.Model.MergeAdapter gives.
func (b *blockMatrix) merged(lo, hi int) (floats.Values, error) {
	x, sums := make([]float32, (hi-lo)*b.width), make([]float64, b.width)
	b.baseRows(lo, hi).Decode(x, 0)
	for n, i := range b.order[lo:hi] {
		row := x[n*b.width:][:b.width]
		if b.rank > 0 {
			clear(sums)
			for k, up := range b.up[i*b.rank:][:b.rank] {
				for j, down := range b.down[k*b.width:][:len(sums)] {
					sums[j] += float64(float64(up) * float64(down))
				}
			}
			for j, sum := range sums {
				row[j] = float32(float64(row[j]) + float64(float64(b.scale)*sum))
			}
		}
		for j, delta := range b.tokens[i] {
			row[j] += delta
		}
	}
	return floats.Values{Float32: x}, nil
}

// update sets dst to what the LoRA adapter adds to the file's rows from lo on.
func (b *blockMatrix) update(s *kernel.Scratch, dst []float32, lo int) {
	rows := len(dst) / b.width
	up := make([]float32, 0, rows*b.rank)
	for _, i := range b.order[lo:][:rows] {
		up = append(up, b.up[i*b.rank:][:b.rank]...)
	}
	kernel.Scale(up, up, b.scale)
	kernel.GemmLowRank(s, false, false, rows, b.width, b.rank, up, b.rank, b.down, b.width, dst, b.width, false)
}

// moved returns the file's rows from lo to hi in the base's blocks. An update is usually a few percent of a step of their grid, so the
// nearest code would drop it, whereas stochastic rounding keeps it on average.
func (b *blockMatrix) moved(lo, hi int) (floats.Values, error) {
	const cached = 1 << 16 // elements of the update
	all := floats.Values{Blocks: b.baseRows(lo, hi)}
	if b.rank == 0 {
		return all, nil
	}
	var s kernel.Scratch
	update := make([]float32, max(1, cached/b.width)*b.width)
	for at := 0; at < all.Len(); at += len(update) {
		part := all.Slice(at, at+len(update))
		update = update[:part.Len()]
		b.update(&s, update, lo+at/b.width)
		if kernel.MaxExponent(update) == math.MaxUint8 {
			return all, errors.New("its adapter is not finite")
		}
		part.Blocks.Move(update, b.random, (lo*b.width+at)/b.base.Format.Len)
	}
	return all, nil
}

// fitsGrid reports whether moved can stand for merged. The noise of stochastic rounding grows with the update, and the ends of the grid cut
// off more of it, so the mean update must be less than a step. It is estimated from a few rows. Trainable tokens are trained in full.
func (b *blockMatrix) fitsGrid() bool {
	const sampled = 64 // rows
	if b.rank == 0 || b.tokens != nil {
		return b.tokens == nil
	}
	var s kernel.Scratch
	var updates, steps float64
	update := make([]float32, b.width)
	for i := 0; i < b.rows; i += b.rows/sampled + 1 {
		b.update(&s, update, i)
		for _, d := range update {
			updates += math.Abs(float64(d))
		}
		steps += b.baseRows(i, i+1).MeanStep()
	}
	return updates/float64(b.width) <= steps
}

// useBlocks makes the tensors of a file that the run holds in blocks come from a blockMatrix. With keepTypes, each matrix keeps the type
// that it has in the run if it can. m is the run's model.
func (r *Run) useBlocks(file []gguf.Tensor, m *Model, keepTypes bool) error {
	for _, t := range r.Tensors {
		parts, errParts := t.parts(r.Weights)
		names, errNames := m.gguf.names(t.Name, m.prefix)
		if err := errors.Join(errParts, errNames); err != nil {
			return err
		}
		if len(parts) == 0 || len(names) > 1 {
			continue
		}
		held := parts[0].Values()
		if held.Type() == floats.F32 || slices.ContainsFunc(parts, func(p checkpoint.Tensor) bool { return p.Values().Type() != held.Type() }) {
			continue
		}
		out := &file[slices.IndexFunc(file, func(x gguf.Tensor) bool { return x.Name == names[0] })]
		if !held.Quantized() {
			if keepTypes {
				out.Type = gguf.TypeOf(held)
			}
			continue
		}
		b, err := r.blockMatrixOf(t, parts, out.Shape, m)
		if err != nil {
			return err
		}
		out.Rows = b.merged
		if keepTypes && !out.Exact && b.fitsGrid() {
			out.Rows, out.Type = b.moved, gguf.TypeOf(held)
		}
	}
	return nil
}

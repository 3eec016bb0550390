package nn

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rowset"
)

// The table of a sparse embedding has no part in the gradient vector. It lies at the end of the parameter vector, so
// that all other tensors have the same offsets in both:
//
//	params  [─ kernel ─|bias|─ kernel ─|bias|────────────── table ──────────────]
//	grads   [──────────|────|──────────|────]   and a RowGradient with the rows that the batch has used

// SparseTable is the table of a trainable embedding with [Embedding.Sparse].
type SparseTable struct {
	Tensor
	Index   int // in [Model.Tensors]
	Lookups int // the number of rows that one sample reads, counting repeated ones
}

// RowGradient is the gradient of a [SparseTable]. The gradient of the rows that it does not list is zero.
type RowGradient struct {
	Rows   []uint32  // distinct indices, in the order in which the batch uses them first
	Values []float32 // [len(Rows), output_dim]
}

// SparseTables returns the sparse tables in the order of the layers. The caller must not modify the result.
func (m *Model) SparseTables() []SparseTable { return m.sparseTables }

// NumDenseParams returns the length of the gradient vector: the number of parameters outside the sparse tables.
func (m *Model) NumDenseParams() int { return m.params - m.sparseParams }

// RowGradient returns the gradient of table i of [Model.SparseTables] from the last Backward. It is valid until the
// next Forward.
func (w *Workspace) RowGradient(i int) RowGradient {
	return RowGradient{Rows: w.rowGradients[i].Indices, Values: w.rowGradients[i].Values}
}

var errSharedSparse = errors.New("an embedding with sparse: true cannot be shared or tied (set sparse: false, " +
	"or look up all indices in one layer)")

// makeSparse turns the last tensor into a sparse table, and returns its index in Model.sparseTables.
func (b *builder) makeSparse() int {
	m, last := b.m, len(b.m.tensors)-1
	m.tensors[last].Sparse = true
	m.sparseParams += m.tensors[last].Len
	m.sparseTables = append(m.sparseTables, SparseTable{Index: last, Lookups: b.width * m.texts})
	return len(m.sparseTables) - 1
}

// placeSparseTables sets the offsets of the sparse tables, once all other tensors have theirs.
func (m *Model) placeSparseTables() {
	off := m.NumDenseParams()
	for i := range m.sparseTables {
		table := &m.sparseTables[i]
		m.tensors[table.Index].Off = off
		table.Tensor = m.tensors[table.Index]
		off += table.Len
	}
}

// sparseEmbedding is an embedding that writes its gradient to Workspace.rowGradients.
type sparseEmbedding struct {
	embedding
	number int // of its table in Model.sparseTables

	indices []uint32 // x as integers, with 0 in place of the invalid values
	invalid []int    // the places of those values in x
}

func (e sparseEmbedding) bind(mem *arena, maxBatch int) op {
	lookups := maxBatch * e.steps
	mem.output(lookups * e.d)
	if e.slot >= 0 {
		e.ids = mem.take(lookups)
	}
	mem.wide += int(rowset.Bytes(lookups, 4*e.d) / 8) // the row gradient, which grows on demand
	return &e
}

func (e *sparseEmbedding) forward(w *Workspace, x []float32) []float32 {
	if e.slot >= 0 {
		x = e.pack(w, x)
	}
	e.findIndices(x)
	y := w.output(len(x) * e.d)
	pass(w, len(x), e, y, nil, func(e *sparseEmbedding, p part) {
		table := p.w.m.sparseTables[e.number].of(p.w.params)
		kernel.GatherRows(p.dst[p.lo*e.d:p.hi*e.d], table, e.indices[p.lo:p.hi], e.d)
	})
	for _, i := range e.invalid {
		e.fillInvalid(row(y, i, e.d), x[i])
	}
	return y
}

// findIndices sets indices and invalid.
func (e *sparseEmbedding) findIndices(x []float32) {
	e.indices, e.invalid = slices.Grow(e.indices[:0], len(x))[:len(x)], e.invalid[:0]
	for i, v := range x {
		index, ok := e.index(v)
		if !ok {
			e.invalid = append(e.invalid, i)
		}
		e.indices[i] = uint32(index)
	}
}

// backward sums dy by row in the same order as the dense embedding, so both have bit-identical gradients.
func (e *sparseEmbedding) backward(w *Workspace, dy []float32) []float32 {
	for _, i := range e.invalid {
		clear(row(dy, i, e.d))
	}
	gradient := &w.rowGradients[e.number]
	gradient.Reset()
	gradient.Width = e.d
	positions := gradient.Locate(e.indices)
	kernel.AddToRows(gradient.Values, dy, positions, e.d)
	return nil
}

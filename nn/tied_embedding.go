package nn

import (
	"fmt"
	"slices"
	"strings"
)

// reverse appends an output projection that is tied to an embedding (Press and Wolf 2017): the input is multiplied by the
// transposed table, which gives logits over the vocabulary.
func (b *builder) reverse(l namedLayer) error {
	t, ok := b.tableOf(l)
	if !ok {
		return fmt.Errorf("%s is of kind %s, but reverse: true requires embedding or token_and_position_embedding", l.name, l.spec.Kind())
	}
	if t.Sparse {
		return errSharedSparse
	}
	last, rows := len(b.shape)-1, t.Shape[0]
	if b.shape[last] != t.Shape[1] {
		return fmt.Errorf("got input shape %s, but the last axis must be %d, the embedding dimension of %s", shapeString(b.shape), t.Shape[1], l.name)
	}
	p := tiedProjection{linear: b.linear(t, Tensor{}, t.Shape[1], true), rows: b.width / t.Shape[1], slot: b.m.tableSlot(t), inner: b.inner(), frozen: l.frozen}
	if p.tokens = b.m.tokensOf(t); !l.frozen || p.tokens.ids != nil {
		b.chain.learn()
	}
	return b.push(operation{
		plan: p, name: "shared without an activation", shape: append(slices.Clone(b.shape[:last]), rows),
		reusable: true, ownGradient: true, keepsTime: last > 0, packed: true, flops: 2 * int64(p.rows) * int64(t.Len),
	})
}

// tableOf returns the table of an embedding.
func (b *builder) tableOf(l namedLayer) (Tensor, bool) {
	name := l.name
	switch l.spec.(type) {
	case *Embedding:
	case *TokenAndPositionEmbedding:
		name += "/token_embedding"
	default:
		return Tensor{}, false
	}
	return b.madeTensor(name + "/embeddings"), true
}

// tableSlot returns the index of an embedding's table in Workspace.written. The first call assigns it.
func (m *Model) tableSlot(t Tensor) int {
	i := slices.Index(m.tables, t.Name)
	if i < 0 {
		i = len(m.tables)
		m.tables = append(m.tables, t.Name)
	}
	return i
}

// sizedBy returns the field that sets the number of outputs of a chain that ends with a tied projection: it is a field of the
// embedding, not of the shared layer. It returns "" for other chains.
func (c *chain) sizedBy() string {
	last := len(c.plans) - 1
	if last > 0 {
		if _, ok := c.plans[last].(softmax); ok {
			last--
		}
	}
	if last < 0 {
		return ""
	}
	r, ok := c.plans[last].(tiedProjection)
	if !ok {
		return ""
	}
	layer, size := strings.TrimSuffix(r.kernel.Name, "/embeddings"), "input_dim"
	if whole, ok := strings.CutSuffix(layer, "/token_embedding"); ok {
		layer, size = whole, "vocabulary_size"
	}
	return size + " of " + layer
}

// tiedProjection is y = x·tableᵀ.
//
//	x [n·rows, in]   table [units, in]   y [n·rows, units]
type tiedProjection struct {
	linear
	rows          int
	slot          int // in Workspace.written
	inner, frozen bool
	tokens        tokenAdapter

	x []float32
}

func (r tiedProjection) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * r.rows * r.units)
	return &r
}

func (r *tiedProjection) forward(w *Workspace, x []float32) []float32 {
	r.x = x
	rows := len(x) / r.in
	y := w.output(rows * r.units)
	r.output(w, rows, x, y, r.units, false)
	r.tokens.project(w, x, y, r.units)
	return y
}

// backward: dtable = dyᵀ·x, dx = dy·table. The embedding, whose backward comes later, adds its own gradient to that of the
// table.
func (r *tiedProjection) backward(w *Workspace, dy []float32) []float32 {
	rows := len(dy) / r.units
	if !r.frozen {
		r.weightGradient(w, rows, r.x, dy, r.units, w.written[r.slot])
		w.written[r.slot] = true
	}
	r.tokens.weightGradients(w, &r.linear, r.x, dy)
	if !r.inner {
		return nil
	}
	dx := w.otherGrad(rows * r.in)
	r.inputGradient(w, rows, dy, r.units, dx, false)
	r.tokens.inputGradient(w, dx, dy, r.units)
	return dx
}

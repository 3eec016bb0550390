package nn

import (
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// loraTokens is the name of the tensor of a tokenAdapter. Like those of all adapters, it starts with lora_kernel_.
const loraTokens = "lora_kernel_tokens"

// tokenAdapter adds a trainable delta to the vectors of a few tokens in a frozen table: that of an embedding, or the kernel of an output
// projection. Its loops are scalar, since the table has thousands of times as many tokens. The zero value does nothing.
//
//	delta [len(ids), d]
type tokenAdapter struct {
	ids   []int
	delta Tensor
	d     int
	slot  int // in Workspace.written: an embedding and its tied projection both add to the gradient
}

// adaptTokens returns the token adapter of the current layer, if it is frozen. Its table is [vocabulary, d] or, if transposed, [d, vocabulary].
func (b *builder) adaptTokens(table Tensor, transposed bool) (a tokenAdapter, err error) {
	if b.lora == nil || len(b.lora.TrainableTokenIndices) == 0 || !b.frozen {
		return a, nil
	}
	vocabulary, d := table.Shape[0], table.Shape[1]
	if transposed {
		vocabulary, d = d, vocabulary
	}
	a = tokenAdapter{ids: b.lora.TrainableTokenIndices, d: d}
	if id := slices.Max(a.ids); id >= vocabulary {
		return a, field.Between("lora.trainable_token_indices", id, 0, vocabulary-1)
	}
	b.frozen = false
	a.delta, err = b.tensor(loraTokens, "zeros", len(a.ids), d)
	b.frozen, a.slot = true, b.m.tableSlot(a.delta)
	b.separates(a.delta)
	if b.reused == nil {
		b.m.adapted = append(b.m.adapted, adapted{kernel: table, tokens: a, transposed: transposed})
	}
	return a, err
}

// tokensOf returns the token adapter of a table that an earlier layer has made.
func (m *Model) tokensOf(table Tensor) tokenAdapter {
	for _, t := range m.adapted {
		if t.kernel.Name == table.Name {
			return t.tokens
		}
	}
	return tokenAdapter{}
}

// predictsTokens reports whether a dense layer is the output projection of a language model.
func (b *builder) predictsTokens(d *Dense) bool {
	return d.Activation == "softmax" && slices.ContainsFunc(b.m.vocabularies, func(v vocabulary) bool { return v.rows == d.Units })
}

// of returns the part of the parameters or of the gradient that belongs to the j-th token.
func (a *tokenAdapter) of(vector []float32, j int) []float32 { return row(a.delta.of(vector), j, a.d) }

// beginGradient clears the gradient, unless another operation has already added to it in this backward pass.
func (a *tokenAdapter) beginGradient(w *Workspace) {
	if len(a.ids) > 0 && !w.written[a.slot] {
		w.clearGradients(a.delta)
		w.written[a.slot] = true
	}
}

// embed adds the deltas to the embeddings y [len(x), d] of the tokens x.
func (a *tokenAdapter) embed(w *Workspace, x, y []float32) {
	for j, id := range a.ids {
		for i, v := range x {
			if v == float32(id) {
				addTo(row(y, i, a.d), a.of(w.params, j))
			}
		}
	}
}

// embedBackward is the backward pass of embed.
func (a *tokenAdapter) embedBackward(w *Workspace, x, dy []float32) {
	a.beginGradient(w)
	for j, id := range a.ids {
		for i, v := range x {
			if v == float32(id) {
				addTo(a.of(w.grads, j), row(dy, i, a.d))
			}
		}
	}
}

// project adds x·deltaᵀ to the columns of the tokens in the logits y. x is [rows, d], and y is [rows, vocabulary].
func (a *tokenAdapter) project(w *Workspace, x, y []float32, vocabulary int) {
	for j, id := range a.ids {
		delta := a.of(w.params, j)
		for i := range len(x) / a.d {
			sum := float32(0)
			for k, v := range row(x, i, a.d) {
				sum += float32(v * delta[k])
			}
			y[i*vocabulary+id] += sum
		}
	}
}

// weightGradient adds dyᵀ·x, for the columns of the tokens, to the gradient of the deltas. The shapes are those of project.
func (a *tokenAdapter) weightGradient(w *Workspace, x, dy []float32, vocabulary int) {
	a.beginGradient(w)
	for j, id := range a.ids {
		for i := range len(dy) / vocabulary {
			addMultiple(a.of(w.grads, j), dy[i*vocabulary+id], row(x, i, a.d))
		}
	}
}

// weightGradients adds dyᵀ·x to the gradient of the token deltas, one microbatch at a time.
func (a *tokenAdapter) weightGradients(w *Workspace, l *linear, x, dy []float32) {
	if len(a.ids) == 0 {
		return
	}
	for r := range w.microbatches(l.mask, len(dy)/l.units) {
		a.weightGradient(w, x[r.lo*l.in:], rows(dy, r.lo, r.hi, l.units), l.units)
	}
}

// inputGradient adds dy·delta, for the columns of the tokens, to dx.
func (a *tokenAdapter) inputGradient(w *Workspace, dx, dy []float32, vocabulary int) {
	for j, id := range a.ids {
		for i := range len(dy) / vocabulary {
			addMultiple(row(dx, i, a.d), dy[i*vocabulary+id], a.of(w.params, j))
		}
	}
}

// addMultiple is dst += factor·src.
func addMultiple(dst []float32, factor float32, src []float32) {
	for k, v := range src {
		dst[k] += float32(factor * v)
	}
}

// merge adds the deltas to their table.
func (a *tokenAdapter) merge(params, table []float32, transposed bool) {
	for j, id := range a.ids {
		at, stride := id*a.d, 1
		if transposed {
			at, stride = id, len(table)/a.d
		}
		for k, v := range a.of(params, j) {
			table[at+k*stride] += v
		}
	}
}

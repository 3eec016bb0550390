package nn

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/pages"
)

// A workspace has one allocation, for a capacity in tokens: the rows that a mask of a batch may store (packing.go). Buffers of masked
// values are in proportion to it, and a batch with more tokens makes the workspace allocate again.
//
//	│ buffers of the operations, gradients, loss block │ kept outputs ─►│ transient outputs ─►│ unused by this batch │
//
// If a limit leaves too little room for the outputs of a batch, as many segments as necessary are recomputed (recompute.go). Neither the
// capacity nor the limit changes a bit of a result.

// rowUnit divides every capacity below that of a full batch, and the rows of every loss block but the last.
const rowUnit = 64

// NewLimitedWorkspace is like [Model.NewLossWorkspace], for batches whose [Model.BatchLength] is usually at most length. It uses
// at most maxBytes, unless [Model.WorkspaceBytes] says that it needs more, and recomputes activations if those of a batch don't fit.
func (m *Model) NewLimitedWorkspace(maxBatch, length, maxBytes int) *Workspace {
	w := m.newWorkspace(maxBatch, false, blockedLossOf(m))
	w.maxBytes = maxBytes
	w.planned = w.reserve(w.tokensOf(length)).capacity
	return w
}

// BatchLength returns the mean number of timesteps, rounded up, that a loss workspace stores for a sequence of a batch with labels. It is
// 0 for a model without masks.
func (m *Model) BatchLength(b *Batch) int {
	w := m.newWorkspace(b.N, false, blockedLossOf(m))
	for _, p := range m.masks {
		w.masks = append(w.masks, packing{maskPlan: p.in(w)})
	}
	if w.siamese != nil {
		b = w.siamese.spread(m, b)
	}
	w.findPrefixes(b)
	return (w.tokensIn(b) + b.N - 1) / b.N
}

// WorkspaceBytes returns the least memory that [Model.NewLimitedWorkspace] needs, and the most that it can use.
func (m *Model) WorkspaceBytes(maxBatch, length int) (least, most int) {
	w := m.newWorkspace(maxBatch, false, blockedLossOf(m))
	tokens := w.tokensOf(length)
	_, small := w.measure(tokens, rowUnit)
	_, large := w.measure(tokens, lossRows)
	return small.least, large.most
}

// SelectiveWorkspaceBytes returns the memory limit for [Model.NewLimitedWorkspace] at which the backward pass recomputes only cheap
// operations, and no matrix product of a dense layer or a projection. It lies between the least and the most of [Model.WorkspaceBytes].
func (m *Model) SelectiveWorkspaceBytes(maxBatch, length int) int {
	w := m.newWorkspace(maxBatch, false, blockedLossOf(m))
	_, bytes := w.measure(w.tokensOf(length), lossRows)
	return bytes.selective
}

// Bytes returns the workspace's memory use in bytes for a full batch without padding; masked timesteps need almost none. It excludes
// the packing and band buffers, the buffers of other threads, and the outputs of an inference workspace, which are
// allocated on first use.
func (w *Workspace) Bytes() int {
	blank := w.m.newWorkspace(w.maxBatch/w.m.texts, w.predicts, nil)
	if w.blocked != nil {
		blank.blocked = blockedLossOf(w.m)
	}
	_, bytes := blank.measure(blank.tokensOf(math.MaxInt), w.lossRows)
	return bytes.within(w.maxBytes)
}

// within returns the memory that is used under a limit.
func (f footprint) within(limit int) int { return min(f.most, max(f.least, limit)) }

// tokensOf returns the capacity for batches that store length timesteps per sample.
func (w *Workspace) tokensOf(length int) (tokens int) {
	for _, m := range w.m.masks {
		tokens = max(tokens, w.maxBatch*min(m.steps, max(length, m.in(w).read.hi)))
	}
	return tokens
}

// tokensIn returns the capacity that a batch needs.
func (w *Workspace) tokensIn(b *Batch) (tokens int) {
	slot := 0
	for _, v := range w.m.vocabularies {
		if !v.masked {
			continue
		}
		rows := 0
		for i := range b.N {
			rows += w.masks[slot].storedOf(row(b.X, i, w.m.input)[v.lo:v.hi], float32(v.padding), w.prefixes[i]).len()
		}
		slot, tokens = slot+1, max(tokens, rows)
	}
	return tokens
}

// measure binds the operations without memory, for some tokens and rows of a loss block. It returns the arena, and the bytes of the whole
// workspace.
func (w *Workspace) measure(tokens, lossRows int) (mem arena, bytes footprint) {
	mem = arena{pooled: w.predicts, tokens: (tokens + rowUnit - 1) &^ (rowUnit - 1), lossRows: lossRows}
	w.bind(&mem)
	outputs, others := w.outputFootprint(mem.tokens), w.scoreBytes+4*mem.used+8*mem.wide
	return mem, footprint{others + 4*outputs.least, others + 4*outputs.selective, others + 4*outputs.most}
}

// fitCapacity prepares the workspace for a batch of some tokens. Within a limit, the buffers of a long batch take memory from the outputs.
// The next usual batch in training gets it back.
func (w *Workspace) fitCapacity(tokens int, train bool) {
	switch {
	case tokens > w.capacity:
		w.reserve(tokens)
	case train && tokens <= w.planned && w.planned < w.capacity:
		w.reserve(w.planned)
	}
}

// reserve divides the memory of the workspace for some tokens, and replaces it if it is too small.
func (w *Workspace) reserve(tokens int) *Workspace {
	mem, bytes := w.measure(tokens, lossRows)
	if bytes.selective > w.maxBytes { // smaller loss blocks cost less than recomputed products
		mem, bytes = w.measure(tokens, rowUnit)
	}
	outputs := w.outputFootprint(mem.tokens).most - (bytes.most-bytes.within(w.maxBytes)+3)/4
	if size := mem.used + outputs; w.memory != nil && size <= len(w.memory) {
		clear(w.memory[:mem.used])
	} else {
		pages.Release(w.memory) // at once: the collector doesn't know that most of it may be untouched
		w.memory = pages.Float32s(size)
	}
	w.capacity, w.lossRows, w.store = mem.tokens, mem.lossRows, w.memory[mem.used:]
	w.bind(&arena{buf: w.memory, pooled: w.predicts, tokens: mem.tokens, lossRows: mem.lossRows})
	w.heads = nil
	for i := 0; i < len(w.m.heads) && w.blocked == nil; i++ {
		h := &headOp{head: w.m.heads[i]}
		if w.siamese == nil {
			h.of = w.lossOf(h.head)
		}
		w.heads = append(w.heads, h)
	}
	return w
}

// fillOf returns the share of a full batch that the values of a stage have with some tokens. A mask begins at an embedding of the data,
// so all values of a stage are masked if its output is.
func (w *Workspace) fillOf(s *stage, tokens int) fraction {
	if s.mask < 0 {
		return fraction{}
	}
	return fraction{tokens, w.maxBatch * w.m.masks[s.mask].steps}
}

// fraction is a number up to 1. The zero value is 1.
type fraction struct{ part, whole int }

// of returns the fraction of n, rounded up.
func (f fraction) of(n int) int {
	if f.part >= f.whole {
		return n
	}
	return n/f.whole*f.part + (n%f.whole*f.part+f.whole-1)/f.whole
}

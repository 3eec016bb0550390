package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Embedding maps integer indices, such as token IDs, to dense vectors. It must be the first layer of the model. Its
// tensor is "embeddings" [input_dim, output_dim].
type Embedding struct {
	InputDim              int    `yaml:"input_dim" json:"input_dim"`                           // vocabulary size: the largest index + 1
	OutputDim             int    `yaml:"output_dim" json:"output_dim"`                         // dimension of the embedding vectors
	MaskZero              bool   `yaml:"mask_zero" json:"mask_zero"`                           // whether index 0 is padding to be masked; recurrent layers skip masked timesteps
	PaddingID             int    `yaml:"padding_id,later" json:"padding_id,omitempty"`         // with mask_zero, the padding index to use instead of 0, such as 1 for RoBERTa
	EmbeddingsInitializer string `yaml:"embeddings_initializer" json:"embeddings_initializer"` // initializer of the embedding matrix, one of [Initializers]
	// Whether a training step computes, sends and updates only the rows that its samples use. The other rows keep their
	// weights and their optimizer state. Set it for a large table of IDs.
	Sparse bool `yaml:"sparse,later" json:"sparse,omitempty"`

	Common `yaml:",inline"`
}

// NewEmbedding returns an embedding with Keras' defaults.
func NewEmbedding(inputDim, outputDim int) *Embedding {
	return &Embedding{InputDim: inputDim, OutputDim: outputDim, EmbeddingsInitializer: "uniform", Common: defaultCommon}
}

func (*Embedding) Kind() string { return "embedding" }

// Validate implements [LayerSpec].
func (e *Embedding) Validate() error {
	return errors.Join(
		checkUnits("input_dim", e.InputDim), // float32 represents all integers up to this limit
		checkUnits("output_dim", e.OutputDim),
		checkPaddingID(e.PaddingID, e.MaskZero, e.InputDim),
		checkInitializer("embeddings_initializer", e.EmbeddingsInitializer),
		checkName(e.Name),
	)
}

func checkPaddingID(id int, mask bool, rows int) error {
	if id != 0 && !mask {
		return field.Check(false, "padding_id", id, "0 without mask_zero")
	}
	return field.Check(id >= 0 && id < max(rows, 1), "padding_id", id, "0 to %d", rows-1)
}

func (e *Embedding) add(b *builder) error {
	if b.ragged {
		masking := *e
		masking.MaskZero, masking.PaddingID, e = true, padding, &masking
	}
	lo, ok := b.ofData()
	if len(b.shape) != 1 || !ok {
		return fmt.Errorf("an embedding must be applied directly to the data's integer indices, with one axis and no operation before it; got input shape %s", shapeString(b.shape))
	}
	t, err := b.tensor("embeddings", e.EmbeddingsInitializer, e.InputDim, e.OutputDim)
	if err != nil {
		return err
	}
	t.mayStayNarrow()
	p := embedding{timeAxis: timeAxis{-1, b.width}, size: e.InputDim, d: e.OutputDim, table: t, place: b.m.tableSlot(t), frozen: b.frozen, padding: float32(e.PaddingID)}
	if p.tokens, err = b.adaptTokens(t, false); err != nil {
		return err
	}
	ids := vocabulary{lo: lo, hi: lo + b.width, rows: e.InputDim, masked: e.MaskZero, padding: e.PaddingID}
	if e.MaskZero {
		p.slot = b.newMask(ids)
	}
	b.m.vocabularies = append(b.m.vocabularies, ids)
	var lookup plan = p
	if e.Sparse && !b.frozen {
		lookup = sparseEmbedding{embedding: p, number: b.makeSparse()}
	}
	err = b.push(operation{plan: lookup, name: "embedding", shape: []int{b.width, e.OutputDim}, reusable: true})
	b.mask = p.slot
	return err
}

// embedding is y_t = table[x_t], and a row of NaN for an invalid index. Code that loads data calls [Model.CheckInput] to find such
// indices.
//
//	x [n, t]   table [size, d]   y [n, t·d]
type embedding struct {
	timeAxis // of y; the embedding computes its mask
	size, d  int
	table    Tensor
	place    int // of the table in Workspace.written
	frozen   bool
	padding  float32
	tokens   tokenAdapter

	x    []float32
	ids  []float32 // x, packed
	used []int     // rows of the table that have a gradient
}

func (e embedding) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * e.steps * e.d)
	if e.slot >= 0 {
		e.ids = mem.take(maxBatch * e.steps)
	}
	if !e.frozen {
		e.used = mem.ints(maxBatch * e.steps)
	}
	return &e
}

// pack computes the mask and returns the ids of the stored timesteps.
func (e *embedding) pack(w *Workspace, x []float32) []float32 {
	w.masks[e.slot].set(x, e.padding, w.prefixes)
	for i := range w.n {
		steps, at := e.stored(w, i)
		copy(e.ids[at:], row(x, i, e.steps)[steps.lo:steps.hi])
	}
	return e.ids[:e.rows(w)]
}

func (e *embedding) forward(w *Workspace, x []float32) []float32 {
	if e.slot >= 0 {
		x = e.pack(w, x)
	}
	e.x = x
	y := w.output(len(x) * e.d)
	pass(w, len(x), e, y, nil, func(e *embedding, p part) {
		table := e.table.values(p.w.params)
		for i := p.lo; i < p.hi; i++ {
			e.prefetch(table.Float32, i, 0, e.d)
			switch r, ok := e.index(e.x[i]); {
			case !ok:
				e.fillInvalid(row(p.dst, i, e.d), e.x[i])
			case table.Half.Bits == nil && table.Blocks.Format == nil: // passing the table costs more than a short row
				copy(row(p.dst, i, e.d), row(table.Float32, r, e.d))
			default:
				p.s.Copy(row(p.dst, i, e.d), table, r*e.d)
			}
		}
	})
	e.tokens.embed(w, x, y)
	return y
}

// fillInvalid sets the output for an input value that selects no row: zeros for padding, and otherwise NaN.
func (e *embedding) fillInvalid(y []float32, v float32) {
	if v == padding && e.padding == padding {
		clear(y)
	} else {
		fill(y, float32(math.NaN()))
	}
}

// prefetch prefetches columns lo to hi of the row of table [input_dim, output_dim] for the value that comes eight places after x[i].
func (e *embedding) prefetch(table []float32, i, lo, hi int) {
	const places = 8
	if i+places >= len(e.x) || table == nil {
		return
	}
	if r := int(e.x[i+places]); r >= 0 && r < e.size { // for an invalid value, any row will do
		kernel.PrefetchNow(pages.BytesOf(row(table, r, e.d)[lo:hi]))
	}
}

// index returns the row that an input value selects.
func (e *embedding) index(v float32) (int, bool) {
	if !(v >= 0 && v < float32(e.size)) || float32(int(v)) != v {
		return 0, false
	}
	return int(v), true
}

// backward: row r of the gradient is the sum of dy over the positions where x is r, in order of samples and then of time. It is
// added to the gradient from a tied output projection, if there is one.
func (e *embedding) backward(w *Workspace, dy []float32) []float32 {
	if e.frozen {
		for r := range w.microbatches(e.slot, len(e.x)) {
			e.tokens.embedBackward(w, e.x[r.lo:r.hi], dy[r.lo*e.d:])
		}
		return nil
	}
	grads := e.table.of(w.grads)
	var used []int
	if e.isSparse(w) {
		used = e.clearUsed(grads)
	} else if !w.written[e.place] {
		w.clear(grads)
	}
	const columns = 64 // columns per part; fewer would not be worth a call
	divide(w, w.scratch.Dynamic(kernel.PassCost(len(dy))).Coarse(), (e.d+columns-1)/columns, e, grads, dy, func(e *embedding, p part) {
		lo, hi := p.lo*columns, min(p.hi*columns, e.d)
		for i, v := range e.x {
			e.prefetch(p.dst, i, lo, hi)
			if r, ok := e.index(v); ok {
				addTo(row(p.dst, r, e.d)[lo:hi], row(p.src, i, e.d)[lo:hi])
			}
		}
	})
	if used == nil {
		w.final(e.table)
		return nil
	}
	if end := e.table.Off + e.table.Len; end < w.low {
		w.finalFrom(end)
	}
	w.Sparse(e.table, used)
	w.low = e.table.Off
	return nil
}

// isSparse reports whether the gradient goes to Workspace.Sparse: no other operation adds to it, and most of its rows are zero.
func (e *embedding) isSparse(w *Workspace) bool {
	shared := slices.ContainsFunc(w.m.shared, func(t sharedTensor) bool { return t.table == e.place })
	return w.Sparse != nil && !w.written[e.place] && !shared && 2*len(e.x) <= e.size
}

// clearUsed clears the rows of the gradient that the batch uses, and returns them in ascending order.
func (e *embedding) clearUsed(grads []float32) []int {
	used := e.used[:0]
	for _, v := range e.x {
		if r, ok := e.index(v); ok {
			used = append(used, r)
		}
	}
	slices.Sort(used)
	used = slices.Compact(used)
	for _, r := range used {
		clear(row(grads, r, e.d))
	}
	return used
}

// CheckInput checks that one sample, [InputLen], is a valid input of the model: an embedding requires integers below its
// input_dim. Forward does not check inputs, so the code that loads data must call CheckInput.
func (m *Model) CheckInput(x []float32) error {
	for e := range m.embedded {
		for i, v := range x[e.lo:e.hi] {
			if v == padding && e.padding == padding {
				continue
			}
			if !(v >= 0 && v < float32(e.rows)) || float32(int(v)) != v {
				return fmt.Errorf("value %d is %v, but must be an integer from 0 to %d: the model's embedding has input_dim %d", e.lo+i, v, e.rows-1, e.rows)
			}
		}
	}
	return nil
}

// Paddings returns the padding index of each embedding with mask_zero.
func (m *Model) Paddings() (ids []int) {
	for _, e := range m.vocabularies {
		if e.masked {
			ids = append(ids, e.padding)
		}
	}
	return ids
}

// SkipsPadding reports whether the time of a sample in training depends on its number of [Model.Tokens]. Rounds of local steps
// assign samples by their tokens only if it does, so the answer is part of the numerics version.
func (m *Model) SkipsPadding() bool {
	return slices.ContainsFunc(m.masks, func(p maskPlan) bool { return p.read.len() < p.steps && (!p.returned || blockedLossOf(m) != nil) })
}

// Tokens returns how many values of a sample, [InputLen], are indices that an embedding with mask_zero does not mask.
func (m *Model) Tokens(x []float32) (n int) {
	for e := range m.embedded {
		for _, v := range x[e.lo:e.hi] {
			if e.masked && v != float32(e.padding) {
				n++
			}
		}
	}
	return n
}

// embedded yields the vocabularies for each text of a sample.
func (m *Model) embedded(yield func(vocabulary) bool) {
	for text := range m.texts {
		for _, e := range m.vocabularies {
			e.lo, e.hi = text*m.input+e.lo, text*m.input+e.hi
			if !yield(e) {
				return
			}
		}
	}
}

// vocabulary is the part of a sample that an embedding reads.
type vocabulary struct {
	lo, hi, rows int
	masked       bool // padding is masked
	padding      int
}

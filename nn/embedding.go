package nn

import (
	"errors"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Embedding returns a vector of weights for each whole number of a sample. It has to be the
// first layer. Its tensor is NAME/embeddings [input_dim, output_dim].
type Embedding struct {
	InputDim              int    `yaml:"input_dim" json:"input_dim"`                           // size of the vocabulary: inputs are below it
	OutputDim             int    `yaml:"output_dim" json:"output_dim"`                         // length of a vector
	MaskZero              bool   `yaml:"mask_zero" json:"mask_zero"`                           // 0 is padding, which recurrent layers skip
	PaddingID             int    `yaml:"padding_id,later" json:"padding_id,omitempty"`         // with mask_zero, the number that is padding instead of 0, such as 1 for RoBERTa
	EmbeddingsInitializer string `yaml:"embeddings_initializer" json:"embeddings_initializer"` // one of [Initializers]
	Common                `yaml:",inline"`
}

// NewEmbedding returns an embedding with Keras' defaults.
func NewEmbedding(inputDim, outputDim int) *Embedding {
	return &Embedding{InputDim: inputDim, OutputDim: outputDim, EmbeddingsInitializer: "uniform", Common: learning}
}

func (*Embedding) Kind() string { return "embedding" }

// Validate implements [LayerSpec].
func (e *Embedding) Validate() error {
	return errors.Join(
		checkUnits("input_dim", e.InputDim), // float32 can tell so many whole numbers apart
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
	lo, ok := b.ofData()
	if len(b.shape) != 1 || !ok {
		return fmt.Errorf("got samples of shape %s, want the whole numbers of the data themselves: one axis, and no operation before it", shapeString(b.shape))
	}
	t, err := b.tensor("embeddings", e.EmbeddingsInitializer, e.InputDim, e.OutputDim)
	if err != nil {
		return err
	}
	p := embedding{t: b.width, rows: e.InputDim, d: e.OutputDim, table: t, place: b.m.tableSlot(t), frozen: b.frozen, slot: -1, padding: float32(e.PaddingID)}
	if e.MaskZero {
		p.slot = b.m.masks
		b.m.masks++
	}
	b.m.vocabularies = append(b.m.vocabularies, vocabulary{lo: lo, hi: lo + b.width, rows: e.InputDim, masked: e.MaskZero, padding: e.PaddingID})
	err = b.push(operation{plan: p, name: "embedding", shape: []int{b.width, e.OutputDim}, reusable: true})
	b.mask = p.slot
	return err
}

// embedding is y_t = table[x_t], and a row of NaN for a number that names no row. Code that
// loads data calls [Model.CheckInput] to find such numbers.
//
//	x [n, t]   table [rows, d]   y [n, t·d]
type embedding struct {
	t, rows, d int
	table      Tensor
	place      int // of the table in Workspace.written
	frozen     bool
	slot       int // in Workspace.masks, for the mask that it computes; -1: none
	padding    float32

	x, y []float32
	mask []float32 // [n, t]
}

func (e embedding) bind(mem *arena, maxBatch int) op {
	e.y = mem.take(maxBatch * e.t * e.d)
	if e.slot >= 0 {
		e.mask = mem.take(maxBatch * e.t)
	}
	return &e
}

func (e *embedding) forward(w *Workspace, x []float32) []float32 {
	e.x = x
	y := e.y[:len(x)*e.d]
	pass(w, len(x), e, y, nil, func(e *embedding, p part) {
		table := e.table.of(p.w.params)
		for i := p.lo; i < p.hi; i++ {
			e.prefetch(table, i, 0, e.d)
			if r, ok := e.index(e.x[i]); ok {
				copy(row(p.dst, i, e.d), row(table, r, e.d))
			} else {
				fill(row(p.dst, i, e.d), float32(math.NaN()))
			}
		}
	})
	if e.slot < 0 {
		return y
	}
	mask := e.mask[:len(x)]
	w.masks[e.slot] = mask
	for i, v := range x {
		mask[i] = 1
		if v == e.padding {
			mask[i] = 0
		}
	}
	return y
}

// prefetch prefetches columns lo to hi of the row of table [input_dim, output_dim] for the value that comes eight places after x[i].
func (e *embedding) prefetch(table []float32, i, lo, hi int) {
	const places = 8
	if i+places >= len(e.x) {
		return
	}
	if r, ok := e.index(e.x[i+places]); ok {
		kernel.PrefetchNow(pages.BytesOf(row(table, r, e.d)[lo:hi]))
	}
}

// index returns the row that a value names.
func (e *embedding) index(v float32) (int, bool) {
	if !(v >= 0 && v < float32(e.rows)) || float32(int(v)) != v {
		return 0, false
	}
	return int(v), true
}

// backward: row r of the gradient is the sum of dy over the places where x is r, sample by
// sample and in the order of time, after what a reversed embedding has made of it.
func (e *embedding) backward(w *Workspace, dy []float32) []float32 {
	if e.frozen {
		return nil
	}
	grads := e.table.of(w.grads)
	if !w.written[e.place] {
		w.clear(grads)
	}
	const columns = 64 // that threads share at a time: fewer would be too short for a call
	divide(w, w.scratch.Finely(kernel.PassCost(len(dy))).Coarse(), (e.d+columns-1)/columns, e, grads, dy, func(e *embedding, p part) {
		lo, hi := p.lo*columns, min(p.hi*columns, e.d)
		for i, v := range e.x {
			e.prefetch(p.dst, i, lo, hi)
			if r, ok := e.index(v); ok {
				addTo(row(p.dst, r, e.d)[lo:hi], row(p.src, i, e.d)[lo:hi])
			}
		}
	})
	w.final(e.table)
	return nil
}

// CheckInput checks the values of one sample, [InputLen], against what the model can use: an
// embedding wants whole numbers below its input_dim. Forward doesn't check them: the code
// that loads data has to call this.
func (m *Model) CheckInput(x []float32) error {
	for _, e := range m.vocabularies {
		for i, v := range x[e.lo:e.hi] {
			if !(v >= 0 && v < float32(e.rows)) || float32(int(v)) != v {
				return fmt.Errorf("value %d is %v, want a whole number from 0 to %d: the model begins with an embedding of input_dim %d", e.lo+i, v, e.rows-1, e.rows)
			}
		}
	}
	return nil
}

// Paddings returns the numbers that stand for padding in samples: that of each embedding with mask_zero.
func (m *Model) Paddings() (ids []int) {
	for _, e := range m.vocabularies {
		if e.masked {
			ids = append(ids, e.padding)
		}
	}
	return ids
}

// vocabulary is the part of a sample that an embedding reads.
type vocabulary struct {
	lo, hi, rows int
	masked       bool // padding is left out
	padding      int
}

package nn

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// PositionEmbedding adds a learned position embedding to each timestep of a sequence. Keras Hub's layer returns only
// the embeddings, not the sum. Its tensor is "embeddings" [sequence_length, features].
type PositionEmbedding struct {
	SequenceLength int    `yaml:"sequence_length" json:"sequence_length"` // maximum sequence length
	Initializer    string `yaml:"initializer" json:"initializer"`         // initializer of the embeddings, one of [Initializers]
	Common         `yaml:",inline"`

	offset int // see TokenAndPositionEmbedding.PositionOffset
}

// SinePositionEncoding adds a sinusoidal position encoding to each timestep of a sequence (Vaswani et al. 2017). The
// wavelengths range from 2π to MaxWavelength·2π. Keras Hub's layer returns only the encoding, not the sum.
type SinePositionEncoding struct {
	MaxWavelength float64 `yaml:"max_wavelength" json:"max_wavelength"` // maximum angular wavelength of the sines and cosines, in timesteps per radian
	Place         `yaml:",inline"`
}

// TokenAndPositionEmbedding combines an [Embedding] layer and a [PositionEmbedding] layer. Its sublayers
// "token_embedding" and "position_embedding" each have the tensor "embeddings".
type TokenAndPositionEmbedding struct {
	VocabularySize        int    `yaml:"vocabulary_size" json:"vocabulary_size"`               // vocabulary size: the largest token ID + 1
	SequenceLength        int    `yaml:"sequence_length" json:"sequence_length"`               // maximum sequence length
	EmbeddingDim          int    `yaml:"embedding_dim" json:"embedding_dim"`                   // dimension of the embedding vectors
	EmbeddingsInitializer string `yaml:"embeddings_initializer" json:"embeddings_initializer"` // initializer of both embeddings, one of [Initializers]
	MaskZero              bool   `yaml:"mask_zero" json:"mask_zero"`                           // whether token 0 is padding to be masked, as in [Embedding]
	PaddingID             int    `yaml:"padding_id,later" json:"padding_id,omitempty"`         // with mask_zero, the padding token to use instead of 0
	// The number of segment embeddings (token types), such as 2 for BERT; 0 means none. A token of segment s is input as its ID plus
	// s·vocabulary_size. The embeddings are stored in NAME/token_embedding/segment_embeddings.
	NumSegments int `yaml:"num_segments,later,omitempty" json:"num_segments,omitempty"`
	// The number of unused position embeddings before that of the first timestep, such as 2 for RoBERTa.
	PositionOffset int `yaml:"position_offset,later,omitempty" json:"position_offset,omitempty"`
	Common         `yaml:",inline"`
}

// NewPositionEmbedding returns a position embedding with Keras Hub's defaults.
func NewPositionEmbedding(steps int) *PositionEmbedding {
	return &PositionEmbedding{SequenceLength: steps, Initializer: "glorot_uniform", Common: defaultCommon}
}

// NewTokenAndPositionEmbedding returns an embedding with Keras Hub's defaults.
func NewTokenAndPositionEmbedding(vocabulary, steps, dim int) *TokenAndPositionEmbedding {
	return &TokenAndPositionEmbedding{
		VocabularySize: vocabulary, SequenceLength: steps, EmbeddingDim: dim, EmbeddingsInitializer: "uniform", Common: defaultCommon,
	}
}

func (*PositionEmbedding) Kind() string         { return "position_embedding" }
func (*SinePositionEncoding) Kind() string      { return "sine_position_encoding" }
func (*TokenAndPositionEmbedding) Kind() string { return "token_and_position_embedding" }

// Validate implements [LayerSpec].
func (p *PositionEmbedding) Validate() error {
	return errors.Join(checkUnits("sequence_length", p.SequenceLength), checkInitializer("initializer", p.Initializer), checkName(p.Name))
}

// Validate implements [LayerSpec].
func (p *SinePositionEncoding) Validate() error {
	return field.Check(p.MaxWavelength >= 1 && p.MaxWavelength <= 1e12, "max_wavelength", p.MaxWavelength, "a number from 1 to 1e12")
}

// Validate implements [LayerSpec].
func (e *TokenAndPositionEmbedding) Validate() error {
	return errors.Join(
		checkUnits("vocabulary_size", e.VocabularySize),
		checkUnits("sequence_length", e.SequenceLength),
		checkUnits("embedding_dim", e.EmbeddingDim),
		field.Between("num_segments", e.NumSegments, 0, maxUnits/max(1, e.VocabularySize)),
		field.Between("position_offset", e.PositionOffset, 0, maxUnits),
		checkPaddingID(e.PaddingID, e.MaskZero, e.VocabularySize),
		checkInitializer("embeddings_initializer", e.EmbeddingsInitializer),
		checkName(e.Name),
	)
}

func (p *PositionEmbedding) add(b *builder) error {
	if len(b.shape) != 2 {
		return b.wantSequence()
	}
	if n := b.positions(); n > p.SequenceLength {
		return fmt.Errorf("input sequences of %d timesteps are longer than sequence_length (%d)", n, p.SequenceLength)
	}
	inner := b.inner()
	t, err := b.tensor("embeddings", p.Initializer, p.offset+p.SequenceLength, b.shape[1])
	if err != nil {
		return err
	}
	o := positions{timeAxis: timeAxis{b.mask, b.shape[0]}, d: b.shape[1], inPlace: b.reusable, table: t, offset: p.offset, inner: inner, frozen: b.frozen}
	return b.push(operation{plan: o, name: p.Kind(), reusable: true, packed: true, flops: int64(b.width)})
}

func (p *SinePositionEncoding) add(b *builder) error {
	if len(b.shape) != 2 {
		return b.wantSequence()
	}
	o := positions{timeAxis: timeAxis{b.mask, b.shape[0]}, d: b.shape[1], inPlace: b.reusable, wavelength: p.MaxWavelength, maxSize: b.positions(), inner: true}
	return b.push(operation{plan: o, name: p.Kind(), reusable: true, packed: true, flops: int64(b.width)})
}

func (e *TokenAndPositionEmbedding) add(b *builder) error {
	tokens := NewEmbedding(e.VocabularySize, e.EmbeddingDim)
	tokens.EmbeddingsInitializer, tokens.MaskZero, tokens.PaddingID = e.EmbeddingsInitializer, e.MaskZero, e.PaddingID
	first := LayerSpec(tokens)
	if e.NumSegments > 0 {
		first = &segmentEmbedding{tokens, e.NumSegments}
	}
	if err := b.inside("token_embedding", first); err != nil {
		return err
	}
	places := NewPositionEmbedding(e.SequenceLength)
	places.Initializer, places.offset = e.EmbeddingsInitializer, e.PositionOffset
	return b.inside("position_embedding", places)
}

// positions is y_t = x_t + table_t. The samples of a Decoder are single timesteps.
//
//	x, y [n, steps·d]   table [at least steps, d]
type positions struct {
	timeAxis
	d             int
	inPlace       bool   // y takes the place of x
	table         Tensor // Len 0: sines and cosines
	offset        int    // rows of the table before that of position 0
	inner, frozen bool

	wavelength float64 // of sines and cosines
	maxSize    int     // number of positions in their table

	waves []float32
}

func (p positions) bind(mem *arena, maxBatch int) op {
	if !p.inPlace {
		mem.output(maxBatch * p.steps * p.d)
	}
	if p.wavelength > 0 {
		p.waves = mem.take(p.maxSize * p.d)
		kernel.SineTable(p.waves, p.d, p.wavelength)
	}
	return &p
}

func (p *positions) forward(w *Workspace, x []float32) []float32 {
	y := x
	if !p.inPlace {
		y = w.output(len(x))
		w.copy(y, x)
	}
	table := p.waves
	if p.table.Len > 0 {
		table = p.table.of(w.params)
	}
	if w.decoding != nil {
		for i, position := range w.decoding.positions {
			addTo(row(y, i, p.d), row(table, p.offset+position, p.d))
		}
		return y
	}
	table = table[p.offset*p.d:][:p.steps*p.d]
	if p.slot >= 0 {
		pass(w, w.n, p, y, table, func(o *positions, p part) {
			for i := p.lo; i < p.hi; i++ {
				steps, _ := o.stored(p.w, i)
				addTo(o.sample(p.w, p.dst, i, o.d), p.src[steps.lo*o.d:])
			}
		})
		return y
	}
	pass(w, len(y)/len(table), p, y, table, func(_ *positions, p part) { kernel.AddBias(p.rows(p.dst, len(p.src)), p.src) })
	return y
}

// backward: the gradient of a position is the sum over all samples. Unused positions get 0.
func (p *positions) backward(w *Workspace, dy []float32) []float32 {
	if p.table.Len > 0 && !p.frozen {
		grads, used := p.table.of(w.grads), p.steps*p.d
		clear(grads[:p.offset*p.d])
		grads = grads[p.offset*p.d:]
		if len(dy) == w.n*used {
			w.scratch.SumRows(grads[:used], dy, false)
			clear(grads[used:])
		} else {
			p.sumPacked(w, grads, dy)
		}
		w.final(p.table)
	}
	if !p.inner {
		return nil
	}
	return dy
}

// sumPacked sets the gradient of the table from a packed dy.
func (p *positions) sumPacked(w *Workspace, grads, dy []float32) {
	clear(grads)
	for i := range w.n {
		steps, _ := p.stored(w, i)
		addTo(rows(grads, steps.lo, steps.hi, p.d), p.sample(w, dy, i, p.d))
	}
}

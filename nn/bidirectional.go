package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Bidirectional wraps a recurrent layer and processes each sequence in both directions. The forward and backward directions have
// separate weights. If the wrapped layer sets return_sequences, the outputs at padded timesteps are 0.
type Bidirectional struct {
	Layer     LayerSpec `yaml:"layer" json:"layer"`           // the recurrent layer to wrap: an [LSTM], a [GRU] or a [SimpleRNN]
	MergeMode string    `yaml:"merge_mode" json:"merge_mode"` // how the forward and backward outputs are merged: "concat" or "sum"
	Place     `yaml:",inline"`
}

// NewBidirectional returns a bidirectional wrapper of a recurrent layer.
func NewBidirectional(l LayerSpec) *Bidirectional {
	return &Bidirectional{Layer: l, MergeMode: "concat"}
}

func (*Bidirectional) Kind() string { return "bidirectional" }

// Validate implements [LayerSpec].
func (d *Bidirectional) Validate() error {
	if d.Layer == nil {
		return field.Missing("layer", "lstm, gru or simple_rnn")
	}
	_, ok := d.Layer.(recurrentSpec)
	return errors.Join(
		field.Check(ok, "layer", d.Layer.Kind(), "lstm, gru or simple_rnn"),
		field.OneOf("merge_mode", d.MergeMode, "concat", "sum"),
	)
}

// Parts implements [Container].
func (d *Bidirectional) Parts() []Part {
	if d.Layer == nil {
		return nil
	}
	return []Part{{layerField, []LayerSpec{d.Layer}}}
}

func (d *Bidirectional) add(b *builder) error {
	name, inner := b.name, b.parts[0][0]
	var ways []int
	from := b.seal()
	zeroMasked := !numerics.RepeatAtPadding.In(b.numerics)
	for i, way := range []string{"forward_", "backward_"} {
		b.begin(nil, from)
		b.name, b.frozen = name+"/"+way+inner.name, inner.frozen
		if err := b.recurrent(d.Layer.(recurrentSpec), i == 1, zeroMasked); err != nil {
			return err
		}
		ways = append(ways, b.seal())
	}
	if d.MergeMode == "sum" {
		return b.combine(adding, ways)
	}
	return b.join(concatenate, ways)
}

package family

import (
	"fmt"

	"github.com/dlnode/dlnode/nn"
)

// blockName returns the name of the i-th transformer block, from 0.
func blockName(i int) string { return fmt.Sprintf("block_%d", i) }

// block composes a transformer block from primitive layers. Each method appends a layer and returns the name of its output, which later
// layers take as an input. A layer with weights also gets the name of its module in the published block, and adds its tensors to the table.
// Name projections and dense layers as [nn.TransformerDecoder] does, so that the same lora.layers select them.
type block struct {
	n         *network
	spec      *nn.Block
	published string // the prefix of the block's tensors in the published files
	last      string // the output of the last layer
}

// blockInput is the name of a block's input.
const blockInput = "input"

// block appends an empty block to the model.
func (n *network) block(name, published string) *block {
	b := &block{n: n, spec: nn.NewBlock(), published: published, last: blockInput}
	b.spec.Name = name
	n.add(b.spec)
	return b
}

// place returns the name and the inputs of the next layer. The previous layer is the default input.
func (b *block) place(name string, inputs ...string) nn.Place {
	p := nn.Place{Name: name}
	if len(inputs) > 1 || inputs[0] != b.last {
		p.Inputs = nn.NamesOf(inputs...)
	}
	b.last = name
	return p
}

// common is place for a layer with weights.
func (b *block) common(name, x string) nn.Common {
	return nn.Common{Name: name, Inputs: b.place(name, x).Inputs, Trainable: true}
}

// push appends the layer that was placed last.
func (b *block) push(l nn.LayerSpec) string {
	b.spec.Layers = append(b.spec.Layers, l)
	return b.last
}

// rmsNorm normalizes the last axis of x: the features, or each head.
func (b *block) rmsNorm(x, name, module string, epsilon float64) string {
	b.n.tensor(b.published+module+".weight", nil, b.spec.Name+"/"+name+"/scale")
	return b.push(&nn.RMSNormalization{Epsilon: epsilon, Common: b.common(name, x)})
}

// projection is a torch.nn.Linear that splits features into heads, or merges them.
func (b *block) projection(x, name, module string, bias bool, shape ...int) string {
	b.n.linearWith(b.published+module, b.spec.Name+"/"+name, bias)
	l := nn.NewProjection(shape...)
	l.UseBias, l.Common = bias, b.common(name, x)
	return b.push(l)
}

// dense is a torch.nn.Linear with an activation.
func (b *block) dense(x, name, module string, bias bool, units int, activation string) string {
	b.n.linearWith(b.published+module, b.spec.Name+"/"+name, bias)
	l := nn.NewDense(units, activation)
	l.UseBias, l.Common = bias, b.common(name, x)
	return b.push(l)
}

func (b *block) rotary(x string, wavelength float64, scaling nn.RotaryScaling) string {
	return b.push(&nn.RotaryEmbedding{MaxWavelength: wavelength, Scaling: scaling, Place: b.place(x+"_rotary", x)})
}

// attention has the dropout rate of the model.
func (b *block) attention(q, k, v string, causal bool) string {
	return b.push(&nn.DotProductAttention{UseCausalMask: causal, Dropout: b.n.dropout, Place: b.place("attention", q, k, v)})
}

func (b *block) multiply(x, y string) string {
	return b.push(&nn.Multiply{Place: b.place(x+"_product", x, y)})
}

// residual adds the output h of a sublayer to its input x, after the dropout of the model.
func (b *block) residual(x, h string) string {
	name := h + "_sum"
	if b.n.dropout > 0 {
		h = b.push(&nn.Dropout{Rate: b.n.dropout, Place: b.place(h+"_dropout", h)})
	}
	return b.push(&nn.Add{Place: b.place(name, x, h)})
}

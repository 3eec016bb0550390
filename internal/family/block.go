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

// The names of a block's inputs.
const (
	blockInput  = "input"
	secondInput = "input_1"
)

// block appends an empty block to the model. It takes the output of the previous layer, or else the given inputs.
func (n *network) block(name, published string, inputs ...string) *block {
	b := &block{n: n, spec: nn.NewBlock(), published: published, last: blockInput}
	b.spec.Name, b.spec.Inputs = name, nn.NamesOf(inputs...)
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

// norm normalizes the last axis of x: the features, or each head.
func (b *block) norm(x, name, module string) string {
	return b.push(b.n.normalization(b.published+module, b.spec.Name+"/"+name, b.common(name, x)))
}

// norms describes all normalization layers of a model.
type norms struct {
	epsilon      float64
	rms          bool // RMS normalization, instead of layer normalization
	zeroCentered bool // see nn.RMSNormalization
	bias         bool // of layer normalization
}

// normalization returns a layer of the model's kind, and adds its tensors to the table. ours is its full name.
func (n *network) normalization(published, ours string, c nn.Common) nn.LayerSpec {
	if n.norms.rms {
		n.tensor(published+".weight", nil, ours+"/scale")
		return &nn.RMSNormalization{Epsilon: n.norms.epsilon, ZeroCentered: n.norms.zeroCentered, Common: c}
	}
	n.tensor(published+".weight", nil, ours+"/gamma")
	if n.norms.bias {
		n.tensor(published+".bias", nil, ours+"/beta")
	}
	return &nn.LayerNormalization{Epsilon: n.norms.epsilon, Center: n.norms.bias, Scale: true, Common: c}
}

// addNorm appends a normalization outside the blocks.
func (n *network) addNorm(published, name string) {
	n.add(n.normalization(published, name, nn.Common{Name: name, Trainable: true}))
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

// gated is a feedforward network whose hidden units are multiplied by gates. The strings gate, up and down name its published modules.
func (b *block) gated(x, gate, up, down string, bias bool, units int, activation string) string {
	gates := b.dense(x, "feedforward_gate_dense", gate, bias, units, activation)
	h := b.dense(x, "feedforward_intermediate_dense", up, bias, units, "linear")
	h = b.push(&nn.Multiply{Place: b.place(gates+"_product", gates, h)})
	return b.dense(h, "feedforward_output_dense", down, bias, b.n.Width, "linear")
}

func (b *block) rotary(x string, r nn.RotaryEmbedding) string {
	r.Place = b.place(x+"_rotary", x)
	return b.push(&r)
}

// rotatedHeads returns the queries, keys and values of Llama's self-attention, with rotary position embeddings.
func (b *block) rotatedHeads(x string, t nn.TransformerBlock, bias bool) (q, k, v string) {
	rope := nn.RotaryEmbedding{MaxWavelength: t.Rotary, Scaling: t.RotaryScaling}
	q = b.rotary(b.projection(x, "query", "self_attn.q_proj", bias, t.NumHeads, t.KeyDim), rope)
	k = b.rotary(b.projection(x, "key", "self_attn.k_proj", bias, t.NumKeyValueHeads, t.KeyDim), rope)
	return q, k, b.projection(x, "value", "self_attn.v_proj", bias, t.NumKeyValueHeads, t.KeyDim)
}

// scale multiplies x by a constant. It adds no layer for the factor 1.
func (b *block) scale(x, name string, factor float64) string {
	if factor == 1 {
		return x
	}
	return b.push(&nn.Rescaling{Scale: nn.Numbers{factor}, Offset: nn.Numbers{0}, Place: b.place(name, x)})
}

func (b *block) activation(x, function string) string {
	return b.push(&nn.Activation{Function: function, Place: b.place(x+"_"+function, x)})
}

// gate multiplies x by an activation function of gates.
func (b *block) gate(x, gates, function string) string {
	gates = b.activation(gates, function)
	return b.push(&nn.Multiply{Place: b.place(x+"_gated", x, gates)})
}

// attention takes queries, keys, values and optionally a position bias. It has the dropout rate of the model.
func (b *block) attention(a nn.DotProductAttention, inputs ...string) string {
	a.Dropout, a.Place = b.n.dropout, b.place("attention", inputs...)
	return b.push(&a)
}

// residual adds the output h of a sublayer to its input x, after the dropout of the model.
func (b *block) residual(x, h string) string {
	name := h + "_sum"
	if b.n.dropout > 0 {
		h = b.push(&nn.Dropout{Rate: b.n.dropout, Place: b.place(h+"_dropout", h)})
	}
	return b.push(&nn.Add{Place: b.place(name, x, h)})
}

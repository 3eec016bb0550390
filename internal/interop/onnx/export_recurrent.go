package onnx

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// mask marks the padded time steps, which may be anywhere in a sequence. Recurrent layers skip them. ONNX operators accept only a
// length per sequence, so the unpadded steps are moved to the front and the outputs are moved back afterwards.
type mask struct {
	steps string // [batch, time], int64: 1 for a real step, 0 for padding
	time  int    // the number of steps

	lengths string // [batch, 1], int64: number of real steps
	order   string // [batch, time, 1], int64: step indices, padding last; "" until a layer needs it
}

func (e *exporter) embedding(l *nn.Embedding, at site) *value {
	ids := e.asIDs(at.in[0])
	out := &value{shape: at.output, last: e.on("Gather", e.constantOf(at, "embeddings"), ids)}
	if l.MaskZero {
		distance := ids // from the padding ID
		if l.PaddingID != 0 {
			distance = e.on("Abs", e.on("Sub", ids, e.ints(l.PaddingID)))
		}
		steps := e.on("Min", distance, e.ints(1))
		out.mask = &mask{steps: steps, time: at.output[0], lengths: e.on("ReduceSum", steps, e.ints(1))}
	}
	return out
}

// orderOf returns mask.order.
func (g *graph) orderOf(m *mask) string {
	if m.order != "" {
		return m.order
	}
	countdown := make([]int, m.time)
	for i := range countdown {
		countdown[i] = m.time - i
	}
	keys := g.on("Add", g.on("Mul", m.steps, g.ints(m.time)), g.ints(countdown...)) // higher for real steps and for earlier ones
	order := g.nodeOf(2, "TopK", []string{keys, g.ints(m.time)})[1]
	m.order = g.on("Unsqueeze", order, g.ints(2))
	return m.order
}

// at gathers the rows of x [batch, time, values] at indices [batch, time, 1].
func (g *graph) at(x, indices string) string {
	return g.node("GatherND", []string{x, indices}, integer("batch_dims", 1))
}

// cell is a recurrent operator with its weights.
type cell struct {
	op            string
	units         int
	sequences     bool // return the output of every step
	zeroAtPadding bool // output 0 at padded steps
	inputs        []string
	attributes    []*attribute
}

func (e *exporter) recurrent(l nn.LayerSpec, at site) (*value, error) {
	c, err := e.cellOf(l, at)
	if err != nil {
		return nil, err
	}
	return e.run(c, at.in[0], false), nil
}

// cellOf converts a recurrent layer.
func (e *exporter) cellOf(l nn.LayerSpec, at site) (cell, error) {
	switch l := l.(type) {
	case *nn.LSTM:
		return e.lstmCell(l, at).activated("sigmoid", l.Activation, l.Activation)
	case *nn.GRU:
		return e.gruCell(l, at).activated("sigmoid", l.Activation)
	}
	simple := l.(*nn.SimpleRNN)
	return e.simpleCell(simple, at).activated(simple.Activation)
}

// cellActivations are the activations that ONNX's recurrent operators have, with the parameters that each consumes.
var cellActivations = map[string]struct {
	name        string
	alpha, beta []float32
}{
	"elu":          {name: "Elu", alpha: []float32{1}},
	"hard_sigmoid": {name: "HardSigmoid", alpha: []float32{1.0 / 6}, beta: []float32{0.5}},
	"leaky_relu":   {name: "LeakyRelu", alpha: []float32{0.2}},
	"linear":       {name: "Affine", alpha: []float32{1}, beta: []float32{0}},
	"relu":         {name: "Relu"},
	"sigmoid":      {name: "Sigmoid"},
	"softplus":     {name: "Softplus"},
	"tanh":         {name: "Tanh"},
}

// activated returns the cell with the activations that its operator lists. The last one is that of the layer.
func (c cell) activated(functions ...string) (cell, error) {
	if cmp.Or(functions[len(functions)-1], "tanh") == "tanh" { // the default of the operators
		return c, nil
	}
	names := &attribute{Name: "activations", Type: onnxpb.AttributeStrings}
	alpha := &attribute{Name: "activation_alpha", Type: onnxpb.AttributeFloats}
	beta := &attribute{Name: "activation_beta", Type: onnxpb.AttributeFloats}
	for _, function := range functions {
		a, ok := cellActivations[function]
		if !ok {
			const text = "a recurrent layer with activation: %s can't be exported (use %s)"
			return c, fmt.Errorf(text, function, field.Either(slices.Sorted(maps.Keys(cellActivations))))
		}
		names.Strings = append(names.Strings, []byte(a.name))
		alpha.Floats = append(alpha.Floats, a.alpha...)
		beta.Floats = append(beta.Floats, a.beta...)
	}
	c.attributes = append(c.attributes, names)
	for _, parameter := range []*attribute{alpha, beta} {
		if len(parameter.Floats) > 0 {
			c.attributes = append(c.attributes, parameter)
		}
	}
	return c, nil
}

// simpleCell converts a SimpleRNN.
func (e *exporter) simpleCell(l *nn.SimpleRNN, at site) cell {
	return cell{op: "RNN", units: l.Units, sequences: l.ReturnSequences, inputs: e.withOneBias(at, l.Units, []int{0})}
}

// lstmCell converts an LSTM. The gate order is i, f, g, o in dlnode and i, o, f, g in ONNX.
func (e *exporter) lstmCell(l *nn.LSTM, at site) cell {
	order := []int{0, 3, 1, 2}
	return cell{op: "LSTM", units: l.Units, sequences: l.ReturnSequences, inputs: e.withOneBias(at, l.Units, order)}
}

// withOneBias adds the weights of a layer that has one bias where ONNX adds two, and returns their names.
func (e *exporter) withOneBias(at site, units int, order []int) []string {
	inputs := []string{e.gates(at, "kernel", order), e.gates(at, "recurrent_kernel", order), ""}
	if b, ok := e.tensor(at, "bias"); ok {
		both := append(reorderGates(b.Data, 1, units, order), make([]float32, len(b.Data))...)
		inputs[2] = e.floats(b.Name, []int{1, len(both)}, both)
	}
	return inputs
}

// gruCell converts a GRU. The gate order is z, r, g in both.
func (e *exporter) gruCell(l *nn.GRU, at site) cell {
	order := []int{0, 1, 2}
	c := cell{op: "GRU", units: l.Units, sequences: l.ReturnSequences, attributes: []*attribute{integer("linear_before_reset", 1)}}
	c.inputs = []string{e.gates(at, "kernel", order), e.gates(at, "recurrent_kernel", order), ""}
	if b, ok := e.tensor(at, "bias"); ok {
		c.inputs[2] = e.floats(b.Name, []int{1, len(b.Data)}, b.Data)
	}
	return c
}

// gates adds a kernel [values, gates·units] in ONNX's layout, [1, gates·units, values] with reordered gates, and returns its name.
func (e *exporter) gates(at site, what string, order []int) string {
	t, _ := e.tensor(at, what)
	values, units := t.Shape[0], t.Shape[1]/len(order)
	return e.floats(t.Name, []int{1, t.Shape[1], values}, reorderGates(t.Data, values, units, order))
}

// reorderGates transposes x [values, gates·units] and reorders the gates.
func reorderGates(x []float32, values, units int, order []int) (out []float32) {
	x = ndarray.Permute(x, []int{values, len(order) * units}, 1, 0)
	for _, gate := range order {
		out = append(out, x[gate*units*values:][:units*values]...)
	}
	return out
}

// run applies a recurrent operator to sequences, backwards if reverse is set.
func (e *exporter) run(c cell, in *value, reverse bool) *value {
	x, m := e.asLast(in), in.mask
	lengths := ""
	if m != nil {
		x = e.at(x, e.orderOf(m))
		atLeastOne := e.on("Max", e.on("Squeeze", m.lengths, e.ints(1)), e.ints(1)) // the operators don't support empty sequences
		lengths = e.cast(atLeastOne, onnxpb.Int32)
	}
	attributes := append(c.attributes, integer("hidden_size", c.units))
	if reverse {
		attributes = append(attributes, str("direction", "reverse"))
	}
	x = e.transpose(x, 1, 0, 2)
	y := e.nodeOf(2, c.op, present(append([]string{x}, append(c.inputs, lengths)...)...), attributes...)
	if !c.sequences {
		last := e.on("Squeeze", y[1], e.ints(0))
		if m != nil {
			last = e.where(last, e.on("Min", m.lengths, e.ints(1)))
		}
		return &value{shape: []int{c.units}, last: last}
	}
	all := e.transpose(e.on("Squeeze", y[0], e.ints(1)), 1, 0, 2)
	if m != nil {
		all = e.scatter(all, m, reverse)
		if c.zeroAtPadding {
			all = e.where(all, e.on("Unsqueeze", m.steps, e.ints(2)))
		}
	}
	return &value{shape: []int{in.shape[0], c.units}, last: all, mask: m}
}

// where returns x where the factor is 1, and 0 where it is 0.
func (g *graph) where(x, factor string) string {
	return g.on("Mul", x, g.cast(factor, onnxpb.Float))
}

// scatter moves the outputs y [batch, time, units] of the real steps back to their positions. A padded step repeats the output of the
// step processed before it, or is 0 if there is none.
func (g *graph) scatter(y string, m *mask, reverse bool) string {
	before := g.on("CumSum", m.steps, g.ints(1)) // real steps up to and including this one
	var index, some string
	if reverse { // use the first real step at or after this one
		index = g.on("Sub", before, m.steps)
		some = g.on("Min", g.on("Sub", m.lengths, index), g.ints(1))
	} else {
		index = g.on("Max", g.on("Sub", before, g.ints(1)), g.ints(0))
		some = g.on("Min", before, g.ints(1))
	}
	last := g.ints(2)
	return g.where(g.at(y, g.on("Unsqueeze", index, last)), g.on("Unsqueeze", some, last))
}

func (e *exporter) bidirectional(l *nn.Bidirectional, at site) (*value, error) {
	var branches []*value
	for i, way := range []string{"/forward_", "/backward_"} {
		one := at
		one.tensors = e.layerPath(at.tensors + way)
		c, err := e.cellOf(l.Layer, one)
		if err != nil {
			return nil, err
		}
		c.zeroAtPadding = e.zeroAtPadding
		branches = append(branches, e.run(c, at.in[0], i == 1))
	}
	if l.MergeMode == "sum" {
		return e.join("Sum", branches, at.output), nil
	}
	return e.concatenate(branches, at.output), nil
}

// layerPath returns the layer path of the first tensor whose name starts with prefix.
func (e *exporter) layerPath(prefix string) string {
	for _, t := range e.weights {
		if strings.HasPrefix(t.Name, prefix) {
			return t.Name[:strings.LastIndexByte(t.Name, '/')]
		}
	}
	return prefix
}

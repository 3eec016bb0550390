package onnx

import (
	"strings"

	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/format/ndarray"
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

// cellOf converts an LSTM or a GRU.
func (e *exporter) cellOf(l nn.LayerSpec, at site) cell {
	if lstm, ok := l.(*nn.LSTM); ok {
		return e.lstmCell(lstm, at)
	}
	return e.gruCell(l.(*nn.GRU), at)
}

// lstmCell converts an LSTM. The gate order is i, f, g, o in dlnode and i, o, f, g in ONNX.
func (e *exporter) lstmCell(l *nn.LSTM, at site) cell {
	order := []int{0, 3, 1, 2}
	c := cell{op: "LSTM", units: l.Units, sequences: l.ReturnSequences}
	c.inputs = []string{e.gates(at, "kernel", order), e.gates(at, "recurrent_kernel", order), ""}
	if b, ok := e.tensor(at, "bias"); ok {
		both := append(reorderGates(b.Data, 1, l.Units, order), make([]float32, 4*l.Units)...) // ONNX adds two biases
		c.inputs[2] = e.floats(b.Name, []int{1, len(both)}, both)
	}
	return c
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

func (e *exporter) bidirectional(l *nn.Bidirectional, at site) *value {
	var branches []*value
	for i, way := range []string{"/forward_", "/backward_"} {
		one := at
		one.tensors = e.layerPath(at.tensors + way)
		c := e.cellOf(l.Layer, one)
		c.zeroAtPadding = e.zeroAtPadding
		branches = append(branches, e.run(c, at.in[0], i == 1))
	}
	if l.MergeMode == "sum" {
		return e.join("Sum", branches, at.output)
	}
	return e.concatenate(branches, at.output)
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

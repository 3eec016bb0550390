package onnx

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// The optional inputs of LSTM and GRU nodes.
const (
	recurrentBias = 3
	lengths       = 4
	initialState  = 5
	peepholes     = 7
)

func isRecurrent(n *onnxpb.NodeProto) bool { return n.OpType == "LSTM" || n.OpType == "GRU" }

// directions returns the number of directions of a recurrent node.
func (n *node) directions() int {
	if n.str("direction", "forward") == "bidirectional" {
		return 2
	}
	return 1
}

// recurrent imports LSTM and GRU. The input is [time, batch, features]. The first output is [time, directions, batch, units], and the
// second is the last state, [directions, batch, units].
func (r *importer) recurrent(n *node) (*term, error) {
	x, err := n.anyValues(0)
	if err != nil {
		return nil, err
	}
	if x.batch != 1 || len(x.dims()) != 2 {
		return nil, errors.New("the model must take sequences of shape [batch, time, features]: in PyTorch, set batch_first=True")
	}
	units, ways := n.integer("hidden_size", 0), n.directions()
	if err := cmp.Or(n.checkCell(), checkShape([]int{4 * ways, units, x.dims()[0]})); err != nil {
		return nil, err
	}
	x = r.arranged(r.view(n, x, x.dims(), 0), plain)
	sequences, state := r.needed[n.Output[0]], len(n.Output) > 1 && r.needed[n.Output[1]]
	if sequences && state && ways > 1 {
		return nil, errors.New("the model may use the outputs or the last state of a bidirectional layer, but not both")
	}
	shape := []int{ways * units}
	if sequences {
		shape = []int{x.shape[0], ways * units}
	}
	l, parts := n.recurrentLayer(units, sequences)
	y := r.as(l, moduleOf(n.Name), plain, shape, x)
	for way, part := range parts {
		if err := r.cellWeights(n, y.layer+part, way, x.shape[1], units); err != nil {
			return nil, err
		}
	}
	if last := y; state {
		if sequences {
			last, y.maker = r.as(nn.NewTokenPooling("last"), moduleOf(n.Name)+".state", plain, shape[1:], y), nil
		}
		last.name = n.Output[1]
		r.terms[last.name] = r.view(n, last, []int{ways, units}, 1)
	}
	if !sequences {
		return &term{}, nil // no node reads it
	}
	return r.view(n, y, []int{x.shape[0], ways, units}, 2), nil
}

// checkCell rejects the settings of a recurrent node that the layers don't have.
func (n *node) checkCell() error {
	standard := map[string][]string{"LSTM": {"Sigmoid", "Tanh", "Tanh"}, "GRU": {"Sigmoid", "Tanh"}}[n.OpType]
	for i, name := range n.attribute("activations").GetStrings() {
		if string(name) != standard[i%len(standard)] {
			return fmt.Errorf("the activations must be %v, got %s", standard, name)
		}
	}
	switch {
	case n.directions() == 1 && n.str("direction", "forward") != "forward":
		return fmt.Errorf("direction must be forward or bidirectional, got %s", n.str("direction", ""))
	case n.integer("layout", 0) != 0 || n.integer("input_forget", 0) != 0 || n.has(peepholes):
		return errors.New("layout, input_forget and peepholes are not supported")
	case n.OpType == "GRU" && n.integer("linear_before_reset", 0) == 0:
		return errors.New("linear_before_reset must be 1: in Keras, set reset_after=True")
	case n.has(lengths):
		return errors.New("sequence_lens is not supported: export the model without packed sequences or masks")
	case n.has(initialState) || n.has(initialState+1):
		return errors.New("the initial state must be zero")
	}
	return nil
}

// recurrentLayer returns the layer of a recurrent node, and what follows the layer's name in the names of each direction's tensors.
func (n *node) recurrentLayer(units int, sequences bool) (l nn.LayerSpec, parts []string) {
	lstm, gru := nn.NewLSTM(units), nn.NewGRU(units)
	lstm.ReturnSequences, lstm.UseBias = sequences, n.has(recurrentBias)
	gru.ReturnSequences, gru.UseBias = sequences, n.has(recurrentBias)
	l = map[string]nn.LayerSpec{"LSTM": lstm, "GRU": gru}[n.OpType]
	if n.directions() == 1 {
		return l, []string{""}
	}
	name := n.r.names.unique(l.Kind()) // the default name depends on the other layers
	lstm.Name, gru.Name = name, name
	return nn.NewBidirectional(l), []string{"/forward_" + name, "/backward_" + name}
}

// cellWeights adds the tensors of one direction. An LSTM has the gates i, o, f, g in ONNX, and i, f, g, o in dlnode.
func (r *importer) cellWeights(n *node, layer string, way, features, units int) error {
	gates := map[string][]int{"LSTM": {0, 2, 3, 1}, "GRU": {0, 1, 2}}[n.OpType]
	width := len(gates) * units
	converted := func(w []float32, rows int) (out []float32) { // [width, rows] to [rows, width]
		for _, gate := range gates {
			out = append(out, w[gate*units*rows:][:units*rows]...)
		}
		return ndarray.Permute(out, []int{width, rows}, 1, 0)
	}
	for i, rows := range []int{features, units} {
		w, err := n.vector(1+i, n.directions()*width*rows)
		if err != nil {
			return err
		}
		r.weight(layer, []string{"kernel", "recurrent_kernel"}[i], converted(w[way*width*rows:], rows), rows, width)
	}
	if !n.has(recurrentBias) {
		return nil
	}
	b, err := n.vector(recurrentBias, n.directions()*2*width)
	if err != nil {
		return err
	}
	b = b[way*2*width:][:2*width]
	if n.OpType == "GRU" {
		r.weight(layer, "bias", b, 2, width)
		return nil
	}
	for i := range width { // ONNX adds two biases
		b[i] += b[width+i]
	}
	r.weight(layer, "bias", converted(b, 1), width)
	return nil
}

// selected returns element i of an ONNX axis of x. It keeps the axis with size 1 if keep is set. The axis must have size 1, or be the
// time axis of a sequence.
func (r *importer) selected(n *node, x *term, axis, i int, keep bool) (*term, error) {
	full := x.full()
	if axis < 0 {
		axis += len(full)
	}
	if axis < 0 || axis >= len(full) || axis == x.batch || i < -full[axis] || i >= full[axis] {
		return nil, fmt.Errorf("index %d of axis %d is outside of the samples, which have shape %v", i, axis, x.dims())
	}
	if steps := full[axis]; steps > 1 {
		mode := map[int]string{0: "first", steps - 1: "last"}[(i+steps)%steps]
		if mode == "" || slices.ContainsFunc(full[:axis], func(d int) bool { return d > 1 }) {
			return nil, fmt.Errorf("unsupported index %d of axis %d for shape %v: only the first or last step of a sequence can be selected", i, axis, x.dims())
		}
		x = r.step(n, r.arranged(r.view(n, x, []int{steps, volume(x.dims()) / steps}, 0), plain), mode)
	}
	full[axis] = 1
	if !keep {
		full = slices.Delete(full, axis, axis+1)
	}
	dims, batch := withoutBatch(full)
	return r.view(n, x, dims, batch), nil
}

// step returns the first or the last step of a sequence. A recurrent layer returns its last step by itself, if no node needs the others.
func (r *importer) step(n *node, x *term, mode string) *term {
	var sequences *bool
	switch l := x.maker.(type) {
	case *nn.LSTM:
		sequences = &l.ReturnSequences
	case *nn.GRU:
		sequences = &l.ReturnSequences
	}
	if sequences == nil || !*sequences || mode != "last" || r.uses[x.name] > 1 {
		return r.signPreserving(nn.NewTokenPooling(mode), moduleOf(n.Name), plain, x.shape[1:], x)
	}
	*sequences = false
	return &term{layer: x.layer, shape: x.shape[1:]}
}

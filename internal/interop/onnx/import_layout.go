package onnx

import "slices"

// A file does not record which input axis holds the channels. It is inferred from the first operator that distinguishes the axes.

// layout is the position of the channel axis of an input.
type layout byte

const (
	unknownLayout layout = iota
	front                // right after the batch, as in PyTorch
	back                 // the last axis, as in Keras
)

// channelsFirst reports whether an input with the given sample dimensions has its channels before the spatial or time axes. An input
// with two dimensions need not be a sequence.
func (r *importer) channelsFirst(input string, axes []int) bool {
	switch r.layoutOf(input, len(axes)) {
	case front:
		return true
	case back:
		return false
	}
	few := func(d int) bool { return 0 < d && d <= 4 } // a plausible channel count for an image
	return len(axes) == 3 && (few(axes[0]) || !few(axes[2]))
}

// layoutOf follows an input through the operators that preserve its axes.
func (r *importer) layoutOf(input string, rank int) layout {
	same := map[string]bool{input: true} // values with the axes of the input
	for _, n := range r.nodes {
		if !slices.ContainsFunc(n.Input, func(in string) bool { return same[in] }) {
			continue
		}
		switch n.OpType {
		case "AveragePool", "BatchNormalization", "Conv", "ConvTranspose", "GlobalAveragePool", "GlobalMaxPool", "MaxPool", "Resize":
			return front
		case "Transpose":
			if slices.Equal(inspect(n).attribute("perm").GetInts(), []int64{0, 2, 3, 1}) {
				return front
			}
			return back
		case "MatMul":
			return back
		case "Concat":
			if axis := inspect(n).integer("axis", 1); axis != 1 {
				return back
			}
			same[n.Output[0]] = true // axis 1 may also be the time axis
		case "Unsqueeze":
			if rank == 3 { // Keras adds an axis to images for upsampling
				return back
			}
		case "Flatten", "Gemm", "ReduceMax", "ReduceMean", "Reshape", "Shape", "Squeeze": // these discard the layout
		default:
			same[n.Output[0]] = true
		}
	}
	return unknownLayout
}

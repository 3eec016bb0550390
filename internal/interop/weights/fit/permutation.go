package fit

import (
	"slices"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/nn"
)

// PyTorch stores images and sequences channels-first. Once they are flattened, their elements are in a different order than in dlnode,
// and so are the weights of the layers that consume them or that produce a vector which is reshaped into an image:
//
//	conv2d ──► flatten ──► batch_normalization ──► dense        dense ──► reshape ──► conv2d_transpose

// permutation holds the PyTorch index of each element of a vector; nil is the identity.
type permutation []int

// network is a model as its summary rows. Inputs have negative row numbers: -1 is the whole sample, -2 its first part.
type network struct {
	rows  []nn.Row
	input []int      // shape of a sample
	parts []nn.Input // named inputs; empty if the model has only one
}

const sample = -1

func (n network) shape(row int) []int {
	switch {
	case row >= 0:
		return n.rows[row].Output
	case row == sample:
		return n.input
	}
	return n.parts[sample-1-row].Shape
}

// named returns the row with a name.
func (n network) named(name string) int {
	if i := slices.IndexFunc(n.rows, func(r nn.Row) bool { return r.Name == name }); i >= 0 {
		return i
	}
	return sample - 1 - slices.IndexFunc(n.parts, func(p nn.Input) bool { return p.Name == name }) // the whole sample if there are no parts
}

// vector returns the permutation of a row whose output is a vector.
func (n network) vector(row int) permutation {
	if len(n.shape(row)) != 1 || row < 0 {
		return nil
	}
	from := n.sources(row)
	switch kind := n.rows[row].Kind; {
	case keepsOrder(kind) && len(from) == 1:
		return n.values(from[0])
	case kind == "concat":
		return n.joined(from)
	case kind == "dense":
		return n.beforeReshape(row)
	}
	return nil
}

// values returns the permutation of a row's flattened output.
func (n network) values(row int) permutation {
	switch shape := n.shape(row); {
	case len(shape) == 3, len(shape) == 2 && n.isConvolutional(row):
		return channelsFirst(shape)
	case len(shape) == 1:
		return n.vector(row)
	}
	return nil
}

// joined returns the permutation of several concatenated vectors.
func (n network) joined(from []int) (all permutation) {
	moved := false
	for _, row := range from {
		p, lo := n.values(row), len(all)
		moved = moved || p != nil
		for i := range n.shape(row)[0] {
			all = append(all, lo+p.of(i))
		}
	}
	if !moved {
		return nil
	}
	return all
}

// beforeReshape returns the permutation of a vector that a later layer reshapes into an image.
func (n network) beforeReshape(row int) permutation {
	for i := row + 1; i < len(n.rows); i++ {
		if !slices.Equal(n.sources(i), []int{row}) {
			continue
		}
		switch shape := n.rows[i].Output; {
		case !keepsOrder(n.rows[i].Kind):
			return nil
		case len(shape) == 3:
			return channelsFirst(shape)
		}
		row = i
	}
	return nil
}

// isConvolutional reports whether a sequence comes from a layer that is channels-first in PyTorch. Recurrent layers are channels-last.
func (n network) isConvolutional(row int) bool {
	for row >= 0 {
		kind, from := n.rows[row].Kind, n.sources(row)
		if slices.Contains([]string{"conv1d", "separable_conv1d", "max_pooling1d", "average_pooling1d", "zero_padding1d", "cropping1d", "up_sampling1d"}, kind) {
			return true
		}
		if !keepsOrder(kind) || len(n.shape(from[0])) != 2 {
			return false
		}
		row = from[0]
	}
	return false
}

// keepsOrder reports whether a layer preserves the order of the elements.
func keepsOrder(kind string) bool {
	return slices.Contains([]string{"activation", "batch_normalization", "dropout", "flatten", "layer_normalization", "leaky_relu", "normalization",
		"prelu", "rescaling", "reshape"}, kind)
}

// sources returns the rows that feed a row.
func (n network) sources(row int) (from []int) {
	for _, name := range n.rows[row].Inputs {
		from = append(from, n.named(name))
	}
	if from != nil {
		return from
	}
	for i := row - 1; i >= 0; i-- { // rows of a container come before its own
		if n.rows[i].Depth <= n.rows[row].Depth {
			return []int{i}
		}
	}
	return []int{sample}
}

// channelsFirst returns the permutation of a flattened image or sequence.
func channelsFirst(shape []int) permutation {
	n, c := ndarray.Size(shape[:len(shape)-1]), shape[len(shape)-1]
	if n == 1 || c == 1 {
		return nil
	}
	p := make(permutation, 0, n*c)
	for i := range n {
		for k := range c {
			p = append(p, k*n+i)
		}
	}
	return p
}

// of returns the PyTorch index of element i.
func (p permutation) of(i int) int {
	if p == nil {
		return i
	}
	return p[i]
}

// apply returns a PyTorch vector in dlnode's order.
func (p permutation) apply(x []float32) []float32 {
	if p == nil {
		return x
	}
	out := make([]float32, len(x))
	for i := range x {
		out[i] = x[p[i]]
	}
	return out
}

package fit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// recipe builds a model tensor from tensors in a file.
type recipe struct {
	parts   []string // last components of their names
	shapes  [][]int  // their expected shapes
	longer  bool     // the first dimension may be larger; extra rows are dropped
	copies  bool     // convert returns its only source
	convert func(x [][]float32) []float32
}

// check returns an error if the file's tensors have the wrong shapes for t.
func (r recipe) check(t nn.Tensor, from []weights.Tensor) error {
	for i, f := range from {
		want := r.shapes[i]
		if r.longer && len(f.Shape) == len(want) && f.Shape[0] > want[0] {
			want = append([]int{f.Shape[0]}, want[1:]...)
		}
		if !slices.Equal(f.Shape, want) {
			return fmt.Errorf("shape mismatch: %s is %v in the file, but %s of shape %v needs %v", f.Name, f.Shape, t.Name, t.Shape, want)
		}
	}
	return nil
}

// one returns a recipe with a single source.
func one(part string, shape []int, convert func(x []float32) []float32) recipe {
	return recipe{parts: []string{part}, shapes: [][]int{shape}, convert: func(x [][]float32) []float32 { return convert(x[0]) }}
}

// recipes returns the ways to build a tensor. The first one whose sources exist is used.
func (l layer) recipes(t nn.Tensor) []recipe {
	all := l.recipesOf(t)
	if len(t.Shape) == 1 && t.Len == len(l.out) {
		for i, r := range all {
			all[i].copies = false
			all[i].convert = func(x [][]float32) []float32 { return l.out.apply(r.convert(x)) }
		}
	}
	return all
}

func (l layer) recipesOf(t nn.Tensor) []recipe {
	what := t.Name[strings.LastIndexByte(t.Name, '/')+1:]
	if strings.HasPrefix(what, "lora_kernel_") { // an adapter, which pretrained files don't have
		return unchanged(t, what)
	}
	if role := l.role(t); role != "" {
		return attentionRecipes(t, role, what)
	}
	gates, units := l.gates(t)
	all := unchanged(t, what)
	switch what {
	case "embeddings":
		if l.isPositions(t) {
			return positionRecipes(t)
		}
		return append(all, unchanged(t, "embedding", "weight")...)
	case "gamma":
		return append(all, unchanged(t, "scale", "weight")...)
	case "alpha": // learned slopes, which have extra axes of size 1 in dlnode
		flat := nn.Tensor{Shape: []int{t.Len}}
		return append(all, unchanged(flat, "weight")...)
	case "beta":
		return append(all, unchanged(t, "bias")...)
	case "moving_mean":
		return append(all, unchanged(t, "running_mean", "mean")...)
	case "moving_variance":
		return append(all, unchanged(t, "running_var", "var")...)
	case "recurrent_kernel":
		return append(all, ofGates("weight_hh", gates, units, t.Shape[0]))
	case "bias":
		if gates > 0 {
			all = append(all, biasOfGates(gates, units))
		}
		return all
	}
	switch {
	case gates > 0:
		return append(all, ofGates("weight_ih", gates, units, t.Shape[0]))
	case strings.Contains(l.kind, "depthwise") && len(t.Shape) == 4:
		return append(append(all, unchanged(t, "kernel", "depthwise_kernel")...), depthwise(t.Shape))
	case len(t.Shape) == 2:
		return append(all, l.matrix(t.Shape))
	case len(t.Shape) > 2:
		return append(all, convolution(t.Shape))
	}
	return all
}

// unchanged returns recipes that copy a tensor of the same shape under one of several names.
func unchanged(t nn.Tensor, names ...string) (all []recipe) {
	for _, name := range names {
		r := one(name, t.Shape, func(x []float32) []float32 { return x })
		r.copies = true
		all = append(all, r)
	}
	return all
}

// gates returns the number of gates and units of a recurrent layer, 0 for others. Its recurrent kernel has shape
// [units, gates·units].
func (l layer) gates(t nn.Tensor) (gates, units int) {
	name := t.Name[:strings.LastIndexByte(t.Name, '/')] + "/recurrent_kernel"
	i := slices.IndexFunc(l.tensors, func(t nn.Tensor) bool { return t.Name == name })
	if i < 0 {
		return 0, 0
	}
	shape := l.tensors[i].Shape
	return shape[1] / shape[0], shape[0]
}

// matrix converts the weight of a dense layer from PyTorch's [out, in] to [in, out].
func (l layer) matrix(ours []int) recipe {
	in, out := ours[0], ours[1]
	return one("weight", []int{out, in}, func(x []float32) []float32 {
		w := make([]float32, 0, in*out)
		for i := range in {
			for k := range out {
				w = append(w, x[l.out.of(k)*in+l.in.of(i)])
			}
		}
		return w
	})
}

// convolution converts a weight from PyTorch's [out, in, height, width] to [height, width, in, out].
func convolution(ours []int) recipe {
	n := len(ours)
	out, in, window := ours[n-1], ours[n-2], ours[:n-2]
	return one("weight", append([]int{out, in}, window...), func(x []float32) []float32 {
		return ndarray.Permute(x, []int{out, in, ndarray.Size(window)}, 2, 1, 0)
	})
}

// depthwise converts the weight of a depthwise convolution from PyTorch's [channels·multiplier, 1, height, width] to [height, width,
// channels, multiplier].
func depthwise(ours []int) recipe {
	h, w, c, m := ours[0], ours[1], ours[2], ours[3]
	return one("weight", []int{c * m, 1, h, w}, func(x []float32) []float32 {
		return ndarray.Permute(x, []int{c, m, h, w}, 2, 3, 0, 1)
	})
}

// ofGates converts gate weights from PyTorch's [gates·units, in] to [in, gates·units].
func ofGates(name string, gates, units, in int) recipe {
	return one(name, []int{gates * units, in}, func(x []float32) []float32 {
		return ndarray.Permute(orderGates(x, gates), []int{gates * units, in}, 1, 0)
	})
}

// biasOfGates converts PyTorch's input and hidden biases. An LSTM uses their sum; a GRU keeps both.
func biasOfGates(gates, units int) recipe {
	shape := []int{gates * units}
	return recipe{parts: []string{"bias_ih", "bias_hh"}, shapes: [][]int{shape, shape}, convert: func(x [][]float32) []float32 {
		a, b := orderGates(x[0], gates), orderGates(x[1], gates)
		if gates == 3 {
			return append(a, b...)
		}
		for i, v := range b {
			a[i] += v
		}
		return a
	}}
}

// orderGates returns the gates in dlnode's order. It is the same for an LSTM; PyTorch's GRU has reset before update.
func orderGates(x []float32, gates int) []float32 {
	if gates != 3 {
		return slices.Clone(x)
	}
	n := len(x) / 3
	return slices.Concat(x[n:2*n], x[:n], x[2*n:])
}

package nn

import (
	"fmt"
	"math"

	"pgregory.net/rapid"
)

// padded reports whether timestep t of sample i is masked.
func (tw *batchTwin) padded(i, t int) bool { return tw.mask != nil && !tw.mask[i][t] }

func (tw *batchTwin) causalConv(l *CausalConv1D, x [][]float64, shape []int) [][]float64 {
	width := shape[1]
	weights, y := tw.cut(l.KernelSize*width), make([][]float64, len(x))
	for i := range x {
		y[i] = make([]float64, len(x[i]))
		for at := range y[i] {
			for back := 0; back < l.KernelSize && back <= at/width; back++ {
				if !tw.padded(i, at/width-back) {
					y[i][at] += weights[(l.KernelSize-1-back)*width+at%width] * x[i][at-back*width]
				}
			}
		}
	}
	return y
}

// deltaRule is the recurrence itself, one timestep and one column of the state at a time.
func (tw *batchTwin) deltaRule(l *GatedDeltaRule, qkv, decay, beta twinOutput) ([][]float64, []int) {
	steps, heads, keys := decay.shape[0], decay.shape[1], l.NumKeyHeads*l.KeyDim
	dim := (qkv.shape[1] - 2*keys) / heads
	dot := func(a, b []float64) (sum float64) {
		for i := range a {
			sum += a[i] * b[i]
		}
		return sum
	}
	y := make([][]float64, len(qkv.y))
	for i := range y {
		y[i] = make([]float64, steps*heads*dim)
		for column := range heads * dim {
			head, state := column/dim, make([]float64, l.KeyDim)
			for t := range steps {
				if tw.padded(i, t) {
					continue
				}
				x, keyHead := row64(qkv.y[i], t, qkv.shape[1]), head*l.NumKeyHeads/heads
				q, k := row64(x, keyHead, l.KeyDim), row64(x[keys:], keyHead, l.KeyDim)
				qLength, kLength := math.Sqrt(dot(q, q)+1e-6), math.Sqrt(dot(k, k)+1e-6)
				tw.kink = min(tw.kink, qLength/100, kLength/100) // the direction of a short vector is as sensitive as a kink
				alpha := math.Exp(-decay.y[i][t*heads+head])
				update := beta.y[i][t*heads+head] * (x[2*keys+column] - alpha*dot(state, k)/kLength)
				for j := range state {
					state[j] = alpha*state[j] + k[j]/kLength*update
				}
				y[i][t*heads*dim+column] = dot(state, q) / qLength / math.Sqrt(float64(l.KeyDim))
			}
		}
	}
	return y, []int{steps, heads, dim}
}

// deltaNet returns the layers of a Gated DeltaNet, whose names end with id. Its output has two features.
func deltaNet(id, keyHeads, keyDim, heads, valueDim, kernelSize int) []LayerSpec {
	name := func(what string) string { return fmt.Sprint(what, id) }
	mix, conv := NewDense(2*keyHeads*keyDim+heads*valueDim, "linear"), NewCausalConv1D(kernelSize)
	step, rate, beta := NewDense(heads, "softplus"), NewLayerScale(), NewDense(heads, "sigmoid")
	conv.Name, rate.Name, beta.Name = name("qkv"), name("decay"), name("beta")
	step.Inputs, beta.Inputs, rate.Logarithmic = Names(name("x")), Names(name("x")), true
	rule := &GatedDeltaRule{keyHeads, keyDim, Place{Inputs: NamesOf(conv.Name, rate.Name, beta.Name)}}
	return []LayerSpec{&Activation{"tanh", Place{Name: name("x")}}, mix, conv, step, rate, beta, rule, &Slice{Start: 1, Size: valueDim - 1}, NewProjection(2)}
}

func drawnDeltaNet(t *rapid.T, id int) []LayerSpec {
	few := rapid.IntRange(1, 2)
	keyHeads := few.Draw(t, "key heads")
	layers := deltaNet(id, keyHeads, 1+few.Draw(t, "key dim"), keyHeads*few.Draw(t, "group"), 1+few.Draw(t, "value dim"), rapid.IntRange(1, 4).Draw(t, "taps"))
	layers[2].(*CausalConv1D).Trainable = rapid.Bool().Draw(t, "convolution learns")
	return layers
}

package nn

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
	"pgregory.net/rapid"
)

// attend is [MultiHeadAttention] by its textbook. sources are the outputs that the layer names.
func (tw *batchTwin) attend(a *MultiHeadAttention, x [][]float64, shape []int, sources []twinOutput) ([][]float64, []int) {
	query := twinOutput{y: x, shape: shape, mask: tw.mask}
	value, key := query, query
	if len(sources) > 1 {
		query, value, key = sources[0], sources[1], sources[len(sources)-1]
	}
	mask := value.mask
	if mask == nil {
		mask = key.mask
	}
	groups := a.groups()
	q := tw.projected(a, query, a.NumHeads, a.KeyDim)
	k := tw.projected(a, key, groups, a.KeyDim)
	v := tw.projected(a, value, groups, a.valueDim())
	if a.Rotary > 0 {
		turned(q, a.NumHeads, a.KeyDim, a.Rotary, a.RotaryScaling)
		turned(k, groups, a.KeyDim, a.Rotary, a.RotaryScaling)
	}
	queries, keys := query.shape[0], key.shape[0]
	drops := tw.weightDrops(a, queries, keys)
	mean := make([][][]float64, len(x)) // [n][queries][heads·value_dim]
	for i := range mean {
		mean[i] = make([][]float64, queries)
		for t := range queries {
			for h := range a.NumHeads {
				g := h / (a.NumHeads / groups)
				weights, sum := make([]float64, keys), 0.0
				for j := range keys {
					if mask != nil && !mask[i][j] || a.UseCausalMask && j > t {
						continue
					}
					dot := 0.0
					for c := range a.KeyDim {
						dot += q[i][t][h*a.KeyDim+c] * k[i][j][g*a.KeyDim+c]
					}
					weights[j] = math.Exp(dot / math.Sqrt(float64(a.KeyDim)))
					sum += weights[j]
				}
				y := make([]float64, a.valueDim())
				for j, w := range weights {
					for c := range y {
						if w > 0 {
							y[c] += w / sum * drops(i, h, t, j) * v[i][j][g*len(y)+c]
						}
					}
				}
				mean[i][t] = append(mean[i][t], y...)
			}
		}
	}
	tw.mask = query.mask
	values := query.shape[1]
	y := make([][]float64, len(x))
	for i, steps := range tw.affine(a.UseBias, mean, a.NumHeads*a.valueDim(), values) {
		y[i] = slices.Concat(steps...)
	}
	return y, []int{queries, values}
}

// projected computes the vectors of all heads for each step.
func (tw *batchTwin) projected(a *MultiHeadAttention, of twinOutput, heads, dim int) [][][]float64 {
	x := make([][][]float64, len(of.y))
	for i, v := range of.y {
		for t := range of.shape[0] {
			x[i] = append(x[i], row64(v, t, of.shape[1]))
		}
	}
	return tw.affine(a.UseBias || a.QKVBias, x, of.shape[1], heads*dim)
}

func (tw *batchTwin) affine(biased bool, x [][][]float64, in, out int) [][][]float64 {
	w, bias := tw.cut(in*out), make([]float64, out)
	if biased {
		bias = tw.cut(out)
	}
	y := make([][][]float64, len(x))
	for i, steps := range x {
		for _, v := range steps {
			r := slices.Clone(bias)
			for k, e := range v {
				for j := range r {
					r[j] += e * w[k*out+j]
				}
			}
			y[i] = append(y[i], r)
		}
	}
	return y
}

// turned applies rotary embeddings: elements c and dim/2+c of a head are a point in a plane.
func turned(x [][][]float64, heads, dim int, wavelength float64, s RotaryScaling) {
	for i := range x {
		for t, v := range x[i] {
			for h := range heads {
				for c := range dim / 2 {
					sin, cos := math.Sincos(float64(t) * scaledFrequency(math.Pow(wavelength, -2*float64(c)/float64(dim)), s))
					a, b := &v[h*dim+c], &v[h*dim+dim/2+c]
					*a, *b = *a*cos-*b*sin, *b*cos+*a*sin
				}
			}
		}
	}
}

// scaledFrequency is the frequency of Llama 3.1's reference implementation.
func scaledFrequency(f float64, s RotaryScaling) float64 {
	wavelength, length := 2*math.Pi/f, float64(s.OriginalLength)
	switch {
	case s.Factor == 0 || wavelength < length/s.HighFrequencyFactor:
		return f
	case length == 0 || wavelength > length/s.LowFrequencyFactor:
		return f / s.Factor
	}
	smooth := (length/wavelength - s.LowFrequencyFactor) / (s.HighFrequencyFactor - s.LowFrequencyFactor)
	return (1-smooth)*f/s.Factor + smooth*f
}

// weightDrops returns the factor that dropout has for a weight.
func (tw *batchTwin) weightDrops(a *MultiHeadAttention, queries, keys int) func(i, h, t, j int) float64 {
	layer := uint64(tw.index) | tw.draws<<32
	tw.draws++
	return func(i, h, t, j int) float64 {
		if !tw.train || a.Dropout == 0 {
			return 1
		}
		s := rng.New(tw.key.Seed, rng.Dropout, tw.key.Step, tw.ids[i], layer)
		if word := (h*queries+t)*((keys+3)/4*4) + j; float64(rng.Unit32(s.Uint32(uint64(word)))) < a.Dropout {
			return 0
		}
		return 1 / (1 - a.Dropout)
	}
}

// drawnAttention draws attention between the steps of the layer before it, or between those of two or three others.
func drawnAttention(t *rapid.T, at int) (layers []LayerSpec) {
	few, yes := rapid.IntRange(1, 2), rapid.Bool()
	a := NewMultiHeadAttention(2*few.Draw(t, "heads"), 2*few.Draw(t, "key_dim"))
	a.NumKeyValueHeads = rapid.SampledFrom([]int{0, 1, 2}).Draw(t, "groups")
	a.ValueDim, a.UseBias, a.UseCausalMask = rapid.IntRange(0, 3).Draw(t, "value_dim"), yes.Draw(t, "bias"), yes.Draw(t, "causal")
	a.Dropout = rapid.SampledFrom([]float64{0, 0.3}).Draw(t, "dropout")
	a.Rotary = rapid.SampledFrom([]float64{0, 100}).Draw(t, "rotary")
	if inputs := rapid.IntRange(1, 3).Draw(t, "inputs"); inputs > 1 {
		var names []string
		for i := range inputs {
			d := drawDense(t, 2, "tanh")
			d.Name = fmt.Sprintf("source%d%d", at, i)
			layers, names = append(layers, d), append(names, d.Name)
		}
		a.Inputs = NamesOf(names...)
	}
	return append(layers, a)
}

package nn

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
	"pgregory.net/rapid"
)

// attend is [DotProductAttention] by its textbook.
func (tw *batchTwin) attend(a *DotProductAttention, query, key, value twinOutput, bias ...twinOutput) ([][]float64, []int) {
	mask := value.mask
	if mask == nil {
		mask = key.mask
	}
	queries, heads, dim := query.shape[0], query.shape[1], query.shape[2]
	keys, groups, valueDim := value.shape[0], value.shape[1], value.shape[2]
	drops := tw.weightDrops(a.Dropout, queries, keys)
	y := make([][]float64, len(query.y))
	for i := range y {
		y[i] = make([]float64, queries*heads*valueDim)
		for r := range queries * heads {
			t, h := r/heads, r%heads
			g := h / (heads / groups)
			weights, sum := make([]float64, keys), 0.0
			for j := range keys {
				if mask != nil && !mask[i][j] || a.UseCausalMask && j > t || a.Window > 0 && max(j-t, t-j) >= a.Window {
					continue
				}
				dot := 0.0
				for c, q := range row64(query.y[i], r, dim) {
					dot += q * row64(key.y[i], j*groups+g, dim)[c]
				}
				weights[j] = math.Exp(dot / math.Sqrt(float64(dim)))
				for _, b := range bias {
					weights[j] *= math.Exp(row64(b.y[i], h, 2*keys-1)[keys-1+j-t])
				}
				sum += weights[j]
			}
			for j, w := range weights {
				for c, v := range row64(value.y[i], j*groups+g, valueDim) {
					if w > 0 {
						y[i][r*valueDim+c] += w / sum * drops(i, h, t, j) * v
					}
				}
			}
		}
	}
	return y, []int{queries, heads, valueDim}
}

// project is a dense layer over the merged axes of each timestep.
func (tw *batchTwin) project(p *Projection, x [][]float64, shape []int) ([][]float64, []int) {
	units, _ := volume(p.OutputShape)
	d := NewDense(units, "linear")
	d.UseBias = p.UseBias
	y, _ := tw.layer(d, x, []int{shape[0], len(x[0]) / shape[0]})
	return y, p.shape(shape[0])
}

// biases looks up the bias of each head and distance. The families' tests compare the buckets with those of transformers.
func (tw *batchTwin) biases(l *RelativePositionBias, samples, steps int) ([][]float64, []int) {
	table := tw.cut(l.NumBuckets * l.NumHeads)
	var y []float64
	for h := range l.NumHeads {
		for _, bucket := range l.Buckets(steps) {
			y = append(y, table[bucket*l.NumHeads+h])
		}
	}
	tw.mask = nil
	return slices.Repeat([][]float64{y}, samples), []int{l.NumHeads, 2*steps - 1}
}

// rotated applies rotary embeddings: elements c and dim/2+c of a head are a point in a plane.
func rotated(l *RotaryEmbedding, x [][]float64, shape []int) [][]float64 {
	heads, dim := shape[1], shape[2]
	y := make([][]float64, len(x))
	for i := range x {
		y[i] = slices.Clone(x[i])
		for r := range shape[0] * heads {
			v := row64(y[i], r, dim)
			for c := range dim / 2 {
				sin, cos := math.Sincos(float64(r/heads) * scaledFrequency(math.Pow(l.MaxWavelength, -2*float64(c)/float64(dim)), l.Scaling))
				if length := l.Scaling.YarnAttention; length > 0 { // with the factor 1; internal/family tests YaRN's frequencies
					sin, cos = length*sin, length*cos
				}
				v[c], v[dim/2+c] = v[c]*cos-v[dim/2+c]*sin, v[dim/2+c]*cos+v[c]*sin
			}
		}
	}
	return y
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
func (tw *batchTwin) weightDrops(rate float64, queries, keys int) func(i, h, t, j int) float64 {
	layer := uint64(tw.index) | tw.draws<<32
	tw.draws++
	return func(i, h, t, j int) float64 {
		if !tw.train || rate == 0 {
			return 1
		}
		s := rng.New(tw.key.Seed, rng.Dropout, tw.key.Step, tw.ids[i], layer)
		if word := (h*queries+t)*((keys+3)/4*4) + j; float64(rng.Unit32(s.Uint32(uint64(word)))) < rate {
			return 0
		}
		return 1 / (1 - rate)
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

// drawnComposedBlock draws self-attention from primitive layers, with a residual connection for 4 features. Only some draws are
// fused: others normalize the heads, rotate an output that the attention also takes, take one output twice, or have a bias.
func drawnComposedBlock(t *rapid.T, decodes bool) *Block {
	yes := rapid.Bool()
	var e expansion
	project := func(name string, heads int) string {
		p := NewProjection(heads, 2)
		p.UseBias, p.Trainable = yes.Draw(t, "bias"), rapid.IntRange(0, 7).Draw(t, "learns") > 0
		return e.add(name, p, wholeSample)
	}
	normalizes, rotates := yes.Draw(t, "normalizes"), yes.Draw(t, "rotates")
	place := func(x string) string {
		if normalizes {
			x = e.add(x+"_norm", &RMSNormalization{Epsilon: 0.1, ZeroCentered: x == "key", Common: defaultCommon})
		}
		if rotates {
			x = e.add(x+"_rotary", &RotaryEmbedding{MaxWavelength: 100})
		}
		return x
	}
	groups := rapid.IntRange(1, 2).Draw(t, "groups")
	q, k, v := place(project("query", 2)), place(project("key", groups)), "key"
	if yes.Draw(t, "values of their own") {
		v = project("value", groups)
	}
	inputs := []string{q, k, v}
	if !decodes && rapid.IntRange(0, 2).Draw(t, "biased") == 0 {
		inputs = append(inputs, e.add("bias", &RelativePositionBias{NumHeads: 2, NumBuckets: 8, MaxDistance: 4, Common: defaultCommon}, wholeSample))
	}
	a := &DotProductAttention{UseCausalMask: decodes || yes.Draw(t, "causal"), Window: rapid.IntRange(0, 3).Draw(t, "window")}
	a.Dropout = rapid.SampledFrom([]float64{0, 0.3}).Draw(t, "dropout")
	e.add("attention", a, inputs...)
	e.add("sum", &Add{}, e.add("output", NewProjection(4)), wholeSample)
	return NewBlock(e...)
}

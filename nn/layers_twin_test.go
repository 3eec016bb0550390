package nn

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// batchTwin is the layers over axes once more: a whole batch at a time, since
// batch normalization looks at one, in float64, by indices and textbooks.
type batchTwin struct {
	key    Key
	ids    []uint64
	train  bool
	params []float64 // those that no layer has taken yet
	kink   float64   // least distance from a place without a derivative

	dropoutPerGate bool

	index, depth int
	draws        uint64
	mask         [][]bool // [n][t]; nil: all is there

	outputs map[string]twinOutput // of layers with a name
}

// twinOutput is what a layer returned, and the parameters that it began with.
type twinOutput struct {
	layer  LayerSpec
	y      [][]float64
	shape  []int
	mask   [][]bool
	params []float64
}

// cut takes the next n parameters.
func (tw *batchTwin) cut(n int) []float64 {
	p := tw.params[:n]
	tw.params = tw.params[n:]
	return p
}

// masks draws the dropout masks of one operation, one for each sample.
func (tw *batchTwin) masks(rate float64, width int) [][]float64 {
	layer := uint64(tw.index) | tw.draws<<32
	tw.draws++
	all := make([][]float64, len(tw.ids))
	for i, id := range tw.ids {
		s := rng.New(tw.key.Seed, rng.Dropout, tw.key.Step, id, layer)
		all[i] = make([]float64, width)
		for j := range all[i] {
			if !tw.train || rate == 0 {
				all[i][j] = 1
			} else if float64(rng.Unit32(s.Uint32(uint64(j)))) >= rate {
				all[i][j] = 1 / (1 - rate)
			}
		}
	}
	return all
}

func (tw *batchTwin) run(layers []LayerSpec, x [][]float64, shape []int) ([][]float64, []int) {
	tw.depth++
	defer func() { tw.depth-- }()
	for i, l := range layers {
		if tw.depth == 1 {
			tw.index, tw.draws = i, 0
		}
		var sources []twinOutput
		for _, name := range placeOf(l).Inputs.List() {
			sources = append(sources, tw.outputs[name])
		}
		if len(sources) > 0 {
			x, shape, tw.mask = sources[0].y, sources[0].shape, sources[0].mask
		}
		at := twinOutput{layer: l, params: tw.params}
		if s, ok := l.(*Shared); ok && s.Reverse {
			x, shape = reversedTwin(x, shape, tw.outputs[s.Layer])
		} else if ok {
			first, rest := tw.outputs[s.Layer], tw.params
			tw.params = first.params
			x, shape = tw.layer(first.layer, x, shape)
			tw.params = rest
		} else if a, ok := l.(*DotProductAttention); ok {
			x, shape = tw.attend(a, sources[0], sources[1], sources[2], sources[3:]...)
		} else if r, ok := l.(*GatedDeltaRule); ok {
			x, shape = tw.deltaRule(r, sources[0], sources[1], sources[2])
		} else if c, ok := l.(composite); ok && len(sources) > 1 {
			x, shape = tw.compose(c, sources)
		} else if joinsInputs(l) {
			x, shape = tw.merge(l, sources)
		} else {
			x, shape = tw.layer(l, x, shape)
		}
		if name := placeOf(l).Name; name != "" {
			if tw.outputs == nil {
				tw.outputs = map[string]twinOutput{}
			}
			at.y, at.shape, at.mask = x, shape, tw.mask
			tw.outputs[name] = at
		}
	}
	return x, shape
}

// merge joins values one by one. The first source has the shape of the result; axes of size 1 of the others are repeated.
func (tw *batchTwin) merge(l LayerSpec, sources []twinOutput) ([][]float64, []int) {
	if _, ok := l.(*Concat); ok {
		var parts [][][]float64
		var shapes [][]int
		for _, s := range sources {
			parts, shapes = append(parts, s.y), append(shapes, s.shape)
		}
		return joined(parts, shapes, false)
	}
	y, shape := make([][]float64, len(sources[0].y)), sources[0].shape
	for i := range y {
		y[i] = slices.Clone(sources[0].y[i])
		for j := range y[i] {
			for _, s := range sources[1:] {
				v, at, rest := s.y[i], 0, j
				for axis, size := len(shape)-1, 1; axis >= 0; axis-- {
					if k := axis - (len(shape) - len(s.shape)); k >= 0 {
						if s.shape[k] > 1 {
							at += rest % shape[axis] * size
						}
						size *= s.shape[k]
					}
					rest /= shape[axis]
				}
				switch l.(type) {
				case *Add, *Average:
					y[i][j] += v[at]
				case *Subtract:
					y[i][j] -= v[at]
				case *Multiply:
					y[i][j] *= v[at]
				case *Maximum:
					tw.kink = min(tw.kink, math.Abs(y[i][j]-v[at]))
					y[i][j] = max(y[i][j], v[at])
				}
			}
			if _, ok := l.(*Average); ok {
				y[i][j] /= float64(len(sources))
			}
			if _, ok := l.(*Multiply); ok && tw.mask != nil && !tw.mask[i][j*shape[0]/len(y[i])] { // all sources are padding there
				y[i][j] = 0
			}
		}
	}
	return y, shape
}

func (tw *batchTwin) layer(l LayerSpec, x [][]float64, shape []int) ([][]float64, []int) {
	each := func(f func(i int, x []float64) []float64) [][]float64 {
		y := make([][]float64, len(x))
		for i := range x {
			y[i] = f(i, x[i])
		}
		return y
	}
	in := shape[len(shape)-1]
	switch l := l.(type) {
	case *Dense:
		w := in * l.Units
		if l.UseBias {
			w += l.Units
		}
		p := tw.cut(w)
		return each(func(_ int, v []float64) (all []float64) {
			for r := range len(v) / in {
				y, _ := dense64(l, p, row64(v, r, in))
				all = append(all, tw.activate(l.Activation, y)...)
			}
			return all
		}), append(slices.Clone(shape[:len(shape)-1]), l.Units)
	case *Activation:
		return each(func(_ int, v []float64) (all []float64) {
			for r := range len(v) / in {
				all = append(all, tw.activate(l.Function, row64(v, r, in))...)
			}
			return all
		}), shape
	case *Flatten:
		tw.mask = nil
		return x, []int{len(x[0])}
	case *Reshape:
		tw.mask = nil
		return x, l.TargetShape
	case *Dropout:
		m := tw.masks(l.Rate, len(x[0]))
		return each(func(i int, v []float64) []float64 {
			y := make([]float64, len(v))
			for j := range v {
				y[j] = v[j] * m[i][j]
			}
			return y
		}), shape
	case *SpatialDropout1D:
		return tw.dropChannels(l.Rate, x, shape[1]), shape
	case *SpatialDropout2D:
		return tw.dropChannels(l.Rate, x, shape[2]), shape
	case *Conv2D:
		return tw.conv(l, x, shape)
	case *DepthwiseConv2D:
		return tw.depthwise(l, x, shape)
	case *SeparableConv2D:
		d := l.depthwise()
		d.Activation = "linear"
		x, shape = tw.depthwise(d, x, shape)
		mix := NewConv2D(l.Filters, Pair{1, 1}, l.Activation)
		mix.UseBias = l.UseBias
		return tw.conv(mix, x, shape)
	case *Conv2DTranspose:
		return tw.transposedConv(l, x, shape)
	case *MaxPooling2D:
		return tw.pool(&l.Pooling, true, x, shape)
	case *AveragePooling2D:
		return tw.pool(&l.Pooling, false, x, shape)
	case *GlobalMaxPooling2D:
		y, s := tw.pool(&Pooling{PoolSize: Pair{shape[0], shape[1]}}, true, x, shape)
		return y, s[2:]
	case *GlobalAveragePooling2D:
		y, s := tw.pool(&Pooling{PoolSize: Pair{shape[0], shape[1]}}, false, x, shape)
		return y, s[2:]
	case *BatchNormalization:
		return tw.batchNorm(l, x, shape[len(shape)-1]), shape
	case *LayerNormalization:
		return tw.layerNorm(l, x, shape[len(shape)-1]), shape
	case *Embedding:
		return tw.embed(l, x, shape)
	case *TokenAndPositionEmbedding:
		return tw.tokens(l, x, shape)
	case *PositionEmbedding:
		return placed(x, tw.cut(l.SequenceLength*in)), shape
	case *SinePositionEncoding:
		return placed(x, waves(shape, l.MaxWavelength)), shape
	case *RMSNormalization:
		return tw.rms(l, x, in), shape
	case *RelativePositionBias:
		return tw.biases(l, len(x), shape[0])
	case *Projection:
		return tw.project(l, x, shape)
	case *CausalConv1D:
		return tw.causalConv(l, x, shape), shape
	case *Slice:
		return each(func(_ int, v []float64) (all []float64) {
			for r := range len(v) / in {
				all = append(all, row64(v, r, in)[l.Start:][:l.Size]...)
			}
			return all
		}), append(slices.Clone(shape[:len(shape)-1]), l.Size)
	case *RotaryEmbedding:
		return rotated(l, x, shape), shape
	case composite:
		return tw.compose(l, []twinOutput{{y: x, shape: shape, mask: tw.mask}})
	case recurrentSpec:
		return tw.recur(l.cell(), false, x, shape)
	case *Bidirectional:
		var parts [2][][]float64
		var out []int
		mask := tw.mask
		for i := range parts {
			tw.mask = mask
			parts[i], out = tw.recur(l.Layer.(recurrentSpec).cell(), i == 1, x, shape)
		}
		for i, steps := range mask {
			for t, there := range steps {
				if !there && len(out) == 2 {
					clear(parts[0][i][t*out[1]:][:out[1]])
					clear(parts[1][i][t*out[1]:][:out[1]])
				}
			}
		}
		return joined(parts[:], [][]int{out, out}, l.MergeMode == "sum")
	case *Residual:
		y, s := tw.run(l.Layers, x, shape)
		other, _ := tw.run(l.Shortcut, x, shape)
		return joined([][][]float64{y, other}, [][]int{s, s}, true)
	case *Concat:
		var parts [][][]float64
		var shapes [][]int
		for _, b := range l.Branches {
			y, s := tw.run(b, x, shape)
			parts, shapes = append(parts, y), append(shapes, s)
		}
		return joined(parts, shapes, false)
	}
	return tw.moved(l, x, shape)
}

func joined(parts [][][]float64, shapes [][]int, add bool) ([][]float64, []int) {
	out := append([]int(nil), shapes[0]...)
	last := len(out) - 1
	y := make([][]float64, len(parts[0]))
	if add {
		for i := range y {
			y[i] = make([]float64, len(parts[0][i]))
			for _, p := range parts {
				for j, v := range p[i] {
					y[i][j] += v
				}
			}
		}
		return y, out
	}
	out[last] = 0
	for _, s := range shapes {
		out[last] += s[last]
	}
	for i := range y {
		for r := 0; r*shapes[0][last] < len(parts[0][i]); r++ {
			for b, p := range parts {
				y[i] = append(y[i], row64(p[i], r, shapes[b][last])...)
			}
		}
	}
	return y, out
}

func (tw *batchTwin) activate(function string, x []float64) []float64 {
	one := twin{kink: tw.kink}
	y := one.activate(function, x)
	tw.kink = one.kink
	return y
}

func (tw *batchTwin) pool(p *Pooling, greatest bool, x [][]float64, shape []int) ([][]float64, []int) {
	s := p.Strides
	if s == (Pair{}) {
		s = p.PoolSize
	}
	oh, ow, under := places(shape, p.PoolSize, s, Pair{1, 1}, p.Padding)
	y := make([][]float64, len(x))
	for i, v := range x {
		for at := range oh * ow * shape[2] {
			var sum, count float64
			best, second := math.Inf(-1), math.Inf(-1)
			under(at/shape[2]/ow, at/shape[2]%ow, func(_, _, py, px int) {
				e := v[(py*shape[1]+px)*shape[2]+at%shape[2]]
				sum, count = sum+e, count+1
				if e > best {
					best, second = e, best
				} else {
					second = max(second, e)
				}
			})
			if greatest {
				if best != second {
					tw.kink = min(tw.kink, best-second)
				} else if best != 0 { // zeros of a relu are no kink: both have slope 0
					tw.kink = 0
				}
				y[i] = append(y[i], best)
			} else {
				y[i] = append(y[i], sum/count)
			}
		}
	}
	return y, []int{oh, ow, shape[2]}
}

func (tw *batchTwin) scales(scale, center bool, c int) (gamma, beta []float64) {
	gamma, beta = make([]float64, c), make([]float64, c)
	for j := range gamma {
		gamma[j] = 1
	}
	if scale {
		gamma = tw.cut(c)
	}
	if center {
		beta = tw.cut(c)
	}
	return gamma, beta
}

func (tw *batchTwin) batchNorm(l *BatchNormalization, x [][]float64, c int) [][]float64 {
	gamma, beta := tw.scales(l.Scale, l.Center, c)
	mean, variance := tw.cut(c), tw.cut(c)
	if tw.train && l.Trainable {
		mean, variance = make([]float64, c), make([]float64, c)
		rows := float64(len(x) * len(x[0]) / c)
		for _, v := range x {
			for j, e := range v {
				mean[j%c] += e / rows
			}
		}
		for _, v := range x {
			for j, e := range v {
				variance[j%c] += (e - mean[j%c]) * (e - mean[j%c]) / rows
			}
		}
	}
	y := make([][]float64, len(x))
	for i, v := range x {
		for j, e := range v {
			k := j % c
			y[i] = append(y[i], gamma[k]*(e-mean[k])/math.Sqrt(math.Abs(variance[k])+l.Epsilon)+beta[k])
		}
	}
	return y
}

func (tw *batchTwin) layerNorm(l *LayerNormalization, x [][]float64, c int) [][]float64 {
	gamma, beta := tw.scales(l.Scale, l.Center, c)
	y := make([][]float64, len(x))
	for i := range x {
		for r := 0; r*c < len(x[i]); r++ {
			v := row64(x[i], r, c)
			var mean, variance float64
			for _, e := range v {
				mean += e / float64(c)
			}
			for _, e := range v {
				variance += (e - mean) * (e - mean) / float64(c)
			}
			for j, e := range v {
				y[i] = append(y[i], gamma[j]*(e-mean)/math.Sqrt(variance+l.Epsilon)+beta[j])
			}
		}
	}
	return y
}

func (tw *batchTwin) embed(l *Embedding, x [][]float64, shape []int) ([][]float64, []int) {
	table := tw.cut(l.InputDim * l.OutputDim)
	y := make([][]float64, len(x))
	for i, v := range x {
		if l.MaskZero {
			tw.mask = append(tw.mask, make([]bool, len(v)))
		}
		for t, id := range v {
			y[i] = append(y[i], row64(table, int(id), l.OutputDim)...)
			if l.MaskZero {
				tw.mask[i][t] = int(id) != l.PaddingID
			}
		}
	}
	return y, []int{shape[0], l.OutputDim}
}

func (tw *batchTwin) recur(l cell, reverse bool, x [][]float64, shape []int) ([][]float64, []int) {
	gates, u, useBias, sequences := l.gates, l.units, l.biasShape != nil, l.sequences
	steps, d := shape[0], shape[1]
	kernel, recurrent := tw.cut(d*gates*u), tw.cut(u*gates*u)
	bias := make([]float64, 6*u)
	if useBias && gates != 3 {
		bias = tw.cut(gates * u)
	} else if useBias {
		bias = tw.cut(6 * u)
	}
	masks := 1
	if tw.dropoutPerGate && l.carry > 0 {
		masks = gates
	}
	in, carry := tw.masks(l.dropout, masks*d), tw.masks(l.carry, masks*u)
	f := func(v float64) float64 { return tw.activate(l.activation, []float64{v})[0] }
	sigma := func(v float64) float64 { return 1 / (1 + math.Exp(-v)) }
	y := make([][]float64, len(x))
	for i := range x {
		h, c := make([]float64, u), make([]float64, u)
		all := make([]float64, steps*u)
		for s := range steps {
			t := s
			if reverse {
				t = steps - 1 - s
			}
			if tw.mask == nil || tw.mask[i][t] {
				a, b := make([]float64, gates*u), make([]float64, gates*u)
				for g := range a {
					a[g] = bias[g]
					if gates == 3 {
						b[g] = bias[3*u+g]
					}
					for j := range d {
						a[g] += x[i][t*d+j] * in[i][g/u%masks*d+j] * kernel[j*gates*u+g]
					}
					for j := range u {
						b[g] += h[j] * carry[i][g/u%masks*u+j] * recurrent[j*gates*u+g]
					}
				}
				for j := range u {
					if gates == 1 {
						h[j] = f(a[j] + b[j])
						continue
					}
					if gates == 4 {
						c[j] = sigma(a[u+j]+b[u+j])*c[j] + sigma(a[j]+b[j])*f(a[2*u+j]+b[2*u+j])
						h[j] = sigma(a[3*u+j]+b[3*u+j]) * f(c[j])
						continue
					}
					z, r := sigma(a[j]+b[j]), sigma(a[u+j]+b[u+j])
					h[j] = z*h[j] + (1-z)*f(a[2*u+j]+r*b[2*u+j])
				}
			}
			copy(all[t*u:], h)
		}
		y[i] = h
		if sequences {
			y[i] = all
		}
	}
	if sequences {
		return y, []int{steps, u}
	}
	tw.mask = nil
	return y, []int{u}
}

// dropChannels multiplies all positions of a sample by one dropout mask.
func (tw *batchTwin) dropChannels(rate float64, x [][]float64, channels int) [][]float64 {
	masks, y := tw.masks(rate, channels), make([][]float64, len(x))
	for i, sample := range x {
		for j, v := range sample {
			y[i] = append(y[i], v*masks[i][j%channels])
		}
	}
	return y
}

// drawnLayers draws the part of a model that comes before flatten, and the shape of its input.
func drawnLayers(t *rapid.T) (layers []LayerSpec, input []int, vocabulary int) {
	size := func(name string) Pair {
		return Pair{rapid.IntRange(1, 3).Draw(t, name), rapid.IntRange(1, 3).Draw(t, name)}
	}
	small := rapid.IntRange(1, 3)
	yes := rapid.Bool()
	rate := rapid.SampledFrom([]float64{0, 0.3})
	dilation := rapid.SampledFrom([]Pair{{1, 1}, {1, 1}, {2, 1}, {1, 3}})
	norm := func() LayerSpec {
		if yes.Draw(t, "batch norm") {
			n := NewBatchNormalization()
			n.Center, n.Scale, n.Epsilon = yes.Draw(t, "center"), yes.Draw(t, "scale"), 0.1
			n.Trainable = rapid.IntRange(0, 3).Draw(t, "frozen") > 0
			return n
		}
		n := NewLayerNormalization()
		n.Center, n.Scale, n.Epsilon = yes.Draw(t, "center"), yes.Draw(t, "scale"), 0.1
		return n
	}
	conv := func(filters int) *Conv2D {
		c := NewConv2D(filters, size("kernel"), rapid.SampledFrom([]string{"linear", "relu", "tanh"}).Draw(t, "activation"))
		c.Padding, c.UseBias, c.DilationRate = "same", yes.Draw(t, "bias"), dilation.Draw(t, "dilation")
		return c
	}
	cell := func(sequences bool) LayerSpec {
		var l LayerSpec
		activation := rapid.SampledFrom([]string{"tanh", "tanh", "sigmoid", "soft_clip"}).Draw(t, "activation")
		switch rapid.SampledFrom([]string{"lstm", "simple_rnn", "gru"}).Draw(t, "cell") {
		case "simple_rnn":
			c := NewSimpleRNN(small.Draw(t, "units"))
			c.Activation, c.UseBias, c.ReturnSequences = activation, yes.Draw(t, "bias"), sequences
			c.Dropout, c.RecurrentDropout = rate.Draw(t, "dropout"), rate.Draw(t, "recurrent")
			l = c
		case "lstm":
			c := NewLSTM(small.Draw(t, "units"))
			c.Activation = activation
			c.UseBias, c.ReturnSequences, c.Dropout, c.RecurrentDropout = yes.Draw(t, "bias"), sequences, rate.Draw(t, "dropout"), rate.Draw(t, "recurrent")
			l = c
		default:
			c := NewGRU(small.Draw(t, "units"))
			c.Activation = activation
			c.UseBias, c.ReturnSequences, c.Dropout, c.RecurrentDropout = yes.Draw(t, "bias"), sequences, rate.Draw(t, "dropout"), rate.Draw(t, "recurrent")
			l = c
		}
		if yes.Draw(t, "both ways") {
			b := NewBidirectional(l)
			b.MergeMode = rapid.SampledFrom([]string{"sum", "concat"}).Draw(t, "merge")
			l = b
		}
		return l
	}
	if rapid.IntRange(0, 9).Draw(t, "table") == 9 {
		layers, input = drawnTable(t)
		return layers, input, 0
	}
	if yes.Draw(t, "sequence") {
		steps, width := rapid.IntRange(1, 5).Draw(t, "time"), 0
		input = []int{steps, 2}
		if yes.Draw(t, "embedding") {
			vocabulary = 4
			width = small.Draw(t, "width")
			layers, input = append(layers, drawnEmbedding(t, vocabulary, steps, width)), []int{steps}
		}
		if yes.Draw(t, "spatial dropout") {
			layers = append(layers, &SpatialDropout1D{Rate: rate.Draw(t, "rate")})
		}
		if yes.Draw(t, "two") {
			layers = append(layers, cell(true))
		}
		for range rapid.IntRange(0, 2).Draw(t, "attention") {
			if yes.Draw(t, "block") {
				layers = append(layers, drawnBlock(t, steps, len(layers))...)
			} else {
				layers = append(layers, drawnAttention(t, len(layers))...)
			}
		}
		if rapid.IntRange(0, 3).Draw(t, "delta net") == 3 {
			layers = append(layers, drawnDeltaNet(t, len(layers))...)
		}
		if vocabulary > 0 && yes.Draw(t, "reversed") {
			layers = append(layers, drawDense(t, width, "tanh"), &Shared{Layer: "words", Reverse: true})
		}
		if yes.Draw(t, "windows") {
			return append(layers, drawnSteps(t)...), input, vocabulary
		}
		return append(layers, cell(yes.Draw(t, "sequences"))), input, vocabulary
	}
	input = []int{rapid.IntRange(1, 4).Draw(t, "h"), rapid.IntRange(1, 4).Draw(t, "w"), rapid.IntRange(1, 2).Draw(t, "c")}
	channels := rapid.IntRange(2, 3).Draw(t, "channels")
	first := conv(channels)
	first.Strides, first.DilationRate = size("strides"), Pair{1, 1}
	if first.KernelSize[0] <= input[0] && first.KernelSize[1] <= input[1] && yes.Draw(t, "valid") {
		first.Padding = "valid"
	}
	if yes.Draw(t, "flat") {
		layers, input = append(layers, NewReshape(input...)), []int{input[0] * input[1] * input[2]}
	}
	layers = append(layers, first)
	for range rapid.IntRange(1, 3).Draw(t, "depth") {
		place := func(what string, inputs ...string) Place {
			return Place{NamesOf(inputs...), fmt.Sprint(what, len(layers))}
		}
		switch rapid.IntRange(0, 16).Draw(t, "layer") {
		case 0:
			layers = append(layers, NewResidual(conv(channels), norm()))
		case 1:
			layers = append(layers, NewConcat([]LayerSpec{conv(1)}, nil, []LayerSpec{norm(), conv(2)}))
			channels += 3
		case 2:
			p := Pooling{PoolSize: size("pool"), Strides: size("strides"), Padding: "same"}
			layers = append(layers, &MaxPooling2D{Pooling: p})
		case 3:
			p := Pooling{PoolSize: size("pool"), Padding: "same"}
			layers = append(layers, &AveragePooling2D{Pooling: p})
		case 4:
			layers = append(layers, &SpatialDropout2D{Rate: rate.Draw(t, "rate")})
		case 5:
			r := NewResidual(conv(2))
			r.Shortcut = []LayerSpec{conv(2)}
			layers, channels = append(layers, r), 2
		case 6: // squeeze and excitation
			a, scale := place("a"), conv(channels)
			squeeze := &GlobalAveragePooling2D{Place: place("b")}
			scale.KernelSize, scale.Name = Pair{1, 1}, place("c").Name
			layers = append(layers, &Activation{"linear", a}, squeeze, NewReshape(1, 1, channels), scale, &Multiply{place("d", a.Name, scale.Name)})
		case 7: // a fork, joined by one of the layers for it
			a, b := conv(channels), conv(channels)
			a.Name, b.Name, b.Inputs = place("a").Name, place("b").Name, NamesOf(place("a").Name)
			both := place("c", a.Name, b.Name)
			layers = append(layers, a, b, rapid.SampledFrom([]LayerSpec{&Add{both}, &Subtract{both}, &Multiply{both}, &Average{both}, &Maximum{both}, &Concat{Place: both}}).Draw(t, "joint"))
			layers = append(layers, NewActivation(rapid.SampledFrom([]string{"linear", "tanh"}).Draw(t, "after the joint")))
			if layers[len(layers)-2].Kind() == "concat" {
				channels *= 2
			}
		case 8: // a layer twice
			a := conv(channels)
			a.Name = place("a").Name
			b := place("b")
			layers = append(layers, a, &Shared{Layer: a.Name, Place: b})
			if yes.Draw(t, "joined") {
				layers = append(layers, &Add{place("c", a.Name, b.Name)})
			}
		case 9:
			c := conv(channels)
			c.Groups, c.Strides = channels, size("strides")
			layers = append(layers, c)
		case 10:
			c := NewDepthwiseConv2D(size("kernel"), rapid.SampledFrom([]string{"linear", "relu"}).Draw(t, "activation"))
			c.Padding, c.UseBias, c.DilationRate, c.Strides = "same", yes.Draw(t, "bias"), dilation.Draw(t, "dilation"), size("strides")
			if channels < 4 {
				c.DepthMultiplier = small.Draw(t, "multiplier")
			}
			layers, channels = append(layers, c), channels*c.DepthMultiplier
		case 11:
			c := NewSeparableConv2D(small.Draw(t, "filters")+1, size("kernel"), rapid.SampledFrom([]string{"linear", "relu"}).Draw(t, "activation"))
			c.Padding, c.UseBias, c.DepthMultiplier = "same", yes.Draw(t, "bias"), small.Draw(t, "multiplier")
			layers, channels = append(layers, c), c.Filters
		case 12:
			c := NewConv2DTranspose(small.Draw(t, "filters")+1, size("kernel"), "linear")
			c.Padding, c.UseBias, c.DilationRate = rapid.SampledFrom(paddings).Draw(t, "padding"), yes.Draw(t, "bias"), dilation.Draw(t, "dilation")
			c.Strides = rapid.SampledFrom([]Pair{{1, 1}, {2, 1}, {1, 3}, {2, 2}}).Draw(t, "strides")
			layers, channels = append(layers, c), c.Filters
		case 13, 14:
			layers = append(layers, drawnMove(t))
		case 15:
			d := drawDense(t, channels, rapid.SampledFrom([]string{"linear", "relu", "softmax"}).Draw(t, "activation"))
			layers, channels = append(layers, d), d.Units
		default:
			layers = append(layers, norm())
		}
	}
	switch rapid.IntRange(0, 3).Draw(t, "end") {
	case 3:
		layers = append(layers, drawnPatches(t)...)
	case 0:
		layers = append(layers, &GlobalMaxPooling2D{})
	case 1:
		layers = append(layers, &GlobalAveragePooling2D{})
	}
	return layers, input, 0
}

// This is TestGradientsMatchFiniteDifferences for layers over axes. Normalizations divide
// by deviations down to sqrt(0.1), one after the other, and sums are longer: 512
// roundings of the greatest value cover it.
func TestLayerGradientsMatchFiniteDifferences(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		layers, input, vocabulary := drawnLayers(t)
		layers = append(layers, NewFlatten(), NewDense(2, "linear"))
		perGate := rapid.Bool().Draw(t, "dropout per gate")
		m, err := Build(Spec{Layers: layers, Loss: meanSquared, Keras: perGate}, input, Target{Len: 2})
		if err != nil && strings.Contains(err.Error(), "definitions: keras does not support this model") {
			perGate = false // Keras treats the mask differently, so the model exists only with the default definitions
			m, err = Build(Spec{Layers: layers, Loss: meanSquared}, input, Target{Len: 2})
		}
		if err != nil {
			t.Fatal(err)
		}
		n := rapid.IntRange(1, 4).Draw(t, "samples")
		b := &Batch{N: n, X: drawFloats(t, "x", n*m.InputLen()), Y: drawFloats(t, "y", 2*n), IDs: rapid.SliceOfN(rapid.Uint64(), n, n).Draw(t, "ids")}
		for i := range b.X {
			if vocabulary > 0 {
				b.X[i] = float32(int((b.X[i] + 1) / 2 * float32(vocabulary)))
			}
		}
		params := drawFloats(t, "params", m.NumParams())
		for _, w := range m.Tensors() {
			for i := w.Off; i < w.Off+w.Len && len(w.Shape) == 1; i++ {
				params[i] = float32(math.Abs(float64(params[i]))) // gamma, variance: above 0
			}
		}
		key := Key{Seed: rapid.Uint64().Draw(t, "seed"), Step: rapid.Uint64().Draw(t, "step")}
		train := rapid.Bool().Draw(t, "train")

		samePredictions(t, m, params, b)
		sameWithRecomputation(t, m, params, b, key, train)
		w := m.NewWorkspace(n)
		out := w.Forward(params, b, key, train)
		grads := make([]float32, m.NumParams())
		fill(grads, float32(math.NaN()))
		next := len(grads)
		w.Backward(params, grads, func(lo, hi int) {
			if hi != next {
				t.Fatalf("window [%d, %d) comes when %d is next", lo, hi, next)
			}
			next = lo
		})
		if next != 0 {
			t.Fatalf("windows reach down to %d", next)
		}

		kink := math.Inf(1)
		run := func(p []float64) (y [][]float64, loss float64) {
			tw := &batchTwin{key: key, ids: b.IDs, train: train, params: p, kink: kink, dropoutPerGate: perGate}
			var x [][]float64
			for i := range n {
				x = append(x, widen(row(b.X, i, m.InputLen())))
			}
			y, _ = tw.run(layers, x, input)
			for i := range y {
				loss += loss64(meanSquared, y[i], widen(row(b.Y, i, 2)))
			}
			kink = tw.kink
			return y, loss
		}
		p := widen(params)
		y, _ := run(p)
		if kink < 1e-3 {
			t.Skip("a relu or a maximum lies too close to its kink")
		}
		const h = 1.0 / (1 << 18)
		slopes := make([]float64, len(p))
		for i, v := range p {
			p[i] = v + h
			_, up := run(p)
			p[i] = v - h
			_, down := run(p)
			p[i] = v
			slopes[i] = (up - down) / (2 * h)
		}
		greatest := 1.0
		for _, s := range slopes {
			greatest = max(greatest, math.Abs(s))
		}
		near := func(what string, got float32, want float64) {
			if e := math.Abs(float64(got) - want); !(e <= 512.0/(1<<24)*greatest) {
				t.Fatalf("%s = %v, the twin says %v", what, got, want)
			}
		}
		for _, w := range m.Tensors() {
			for i := w.Off; i < w.Off+w.Len; i++ {
				switch {
				case w.Use == Weight:
					near(fmt.Sprintf("gradient of %s[%d]", w.Name, i-w.Off), grads[i], slopes[i])
				case w.Use == Frozen && grads[i] != 0:
					t.Fatalf("%s is frozen, its gradient %v", w.Name, grads[i])
				}
			}
		}
		for i := range out {
			near("out", out[i], y[i/2][i%2])
		}
	})
}

// What belongs to one sample is the same in any batch, for layers over axes too,
// but for batch normalization in training.
func TestASampleOfAxesGivesTheSameBitsInEveryBatch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		layers, input, vocabulary := drawnLayers(t)
		layers = append(layers, NewFlatten(), NewDense(2, "linear"))
		m, err := Build(Spec{Layers: layers, Loss: meanSquared}, input, Target{Len: 2})
		if err != nil {
			t.Fatal(err)
		}
		train := true
		for _, w := range m.Tensors() {
			train = train && w.Use != Statistic
		}
		n := rapid.IntRange(1, 9).Draw(t, "samples")
		b := &Batch{N: n, X: drawFloats(t, "x", n*m.InputLen()), Y: drawFloats(t, "y", 2*n), IDs: rapid.SliceOfN(rapid.Uint64(), n, n).Draw(t, "ids")}
		for i := range b.X {
			if vocabulary > 0 {
				b.X[i] = float32(int((b.X[i] + 1) / 2 * float32(vocabulary)))
			}
		}
		params := drawFloats(t, "params", m.NumParams())
		for _, w := range m.Tensors() {
			for i := w.Off; i < w.Off+w.Len && len(w.Shape) == 1; i++ {
				params[i] = float32(math.Abs(float64(params[i])))
			}
		}
		checkAlone(t, m, params, b, Key{1, 2}, train)
	})
}

// The models that are compared are random; some hundred of them contain everything.
func TestEveryLayerLossAndActivationIsComparedWithTheTwin(t *testing.T) {
	seen := map[string]bool{}
	dense := rapid.Custom(drawCase)
	axes := rapid.Custom(func(t *rapid.T) []LayerSpec {
		layers, _, _ := drawnLayers(t)
		return layers
	})
	for i := range 1000 {
		c := dense.Example(i)
		seen[c.spec.Loss] = true
		see(seen, c.spec.Layers)
		see(seen, axes.Example(i))
	}
	for _, name := range slices.Concat(sampleLosses(), Activations(), LayerKinds()) {
		if !seen[name] {
			t.Errorf("no drawn model has %s", name)
		}
	}
}

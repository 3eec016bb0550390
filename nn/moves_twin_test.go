package nn

import (
	"fmt"
	"math"
	"slices"

	"pgregory.net/rapid"
)

// moved is batchTwin.layer for sequences as images of height 1, and for layers that move values or know the function that
// they apply.
func (tw *batchTwin) moved(l LayerSpec, x [][]float64, shape []int) ([][]float64, []int) {
	c := shape[len(shape)-1]
	mask := tw.mask
	// each computes value i of the results of all samples.
	each := func(shape []int, f func(v []float64, i int) float64) ([][]float64, []int) {
		y := make([][]float64, len(x))
		for s, v := range x {
			for i := range volumeOf(shape) {
				y[s] = append(y[s], f(v, i))
			}
		}
		return y, shape
	}
	leaky := func(v, slope float64) float64 {
		tw.kink = min(tw.kink, math.Abs(v))
		return max(v, 0) + slope*min(v, 0)
	}
	switch l := l.(type) {
	case *LeakyReLU:
		return each(shape, func(v []float64, i int) float64 { return leaky(v[i], l.NegativeSlope) })
	case *Rescaling:
		return each(shape, func(v []float64, i int) float64 {
			return v[i]*l.Scale[i%c%len(l.Scale)] + l.Offset[i%c%len(l.Offset)]
		})
	case *Normalization:
		return each(shape, func(v []float64, i int) float64 {
			return (v[i] - l.Mean[i%c%len(l.Mean)]) / math.Sqrt(l.Variance[i%c%len(l.Variance)])
		})
	case *LayerScale:
		gamma := slices.Clone(tw.cut(c))
		for i := 0; i < c && l.Logarithmic; i++ {
			gamma[i] = math.Exp(gamma[i])
		}
		return each(shape, func(v []float64, i int) float64 { return v[i] * gamma[i%c] })
	case *PatchPositionEmbedding:
		return tw.patchPositions(l, x, shape)
	case *PReLU:
		own := slices.Clone(shape)
		for _, axis := range l.SharedAxes {
			own[axis-1] = 1
		}
		alpha := tw.cut(volumeOf(own))
		return each(shape, func(v []float64, i int) float64 { return leaky(v[i], alpha[indexIn(own, placeIn(shape, i))]) })
	}
	tw.mask = nil
	switch l := l.(type) {
	case *NumericEmbedding:
		return each(tw.numericEmbedding(l, c))
	case *Permute:
		out := make([]int, len(shape))
		for i, d := range l.Dims {
			out[i] = shape[d-1]
		}
		return each(out, func(v []float64, i int) float64 {
			from := make([]int, len(shape))
			for k, at := range placeIn(out, i) {
				from[l.Dims[k]-1] = at
			}
			return v[indexIn(shape, from)]
		})
	case *RepeatVector:
		return each([]int{l.N, c}, func(v []float64, i int) float64 { return v[i%c] })
	case *GlobalAveragePooling1D:
		if mask != nil {
			y := make([][]float64, len(x))
			for s, v := range x {
				y[s] = make([]float64, c)
				steps := 0.0
				for t, there := range mask[s] {
					if there {
						steps++
						for j := range c {
							y[s][j] += v[t*c+j]
						}
					}
				}
				for j := range c {
					y[s][j] /= max(steps, 1)
				}
			}
			return y, shape[1:]
		}
		return tw.layer(&GlobalAveragePooling2D{}, x, []int{1, shape[0], c})
	case *TokenPooling:
		return tw.pooledTokens(l.Mode, x, mask, c), shape[1:]
	case *GlobalMaxPooling1D:
		return tw.layer(&GlobalMaxPooling2D{}, x, []int{1, shape[0], c})
	}
	if len(shape) == 2 {
		y, out := tw.layer(overImages(l), x, []int{1, shape[0], c})
		return y, out[1:]
	}
	h, w := shape[0], shape[1]
	// at is the value of channel k in row oy and column ox of an image, and 0 outside.
	at := func(v []float64, oy, ox, k int) float64 {
		if oy < 0 || oy >= h || ox < 0 || ox >= w {
			return 0
		}
		return v[(oy*w+ox)*c+k]
	}
	switch l := l.(type) {
	case *ZeroPadding2D:
		p := l.Padding
		long := w + p[1][0] + p[1][1]
		return each([]int{h + p[0][0] + p[0][1], long, c}, func(v []float64, i int) float64 {
			return at(v, i/c/long-p[0][0], i/c%long-p[1][0], i%c)
		})
	case *Cropping2D:
		p := l.Cropping
		long := w - p[1][0] - p[1][1]
		return each([]int{h - p[0][0] - p[0][1], long, c}, func(v []float64, i int) float64 {
			return at(v, i/c/long+p[0][0], i/c%long+p[1][0], i%c)
		})
	case *UpSampling2D:
		long := w * l.Size[1]
		return each([]int{h * l.Size[0], long, c}, func(v []float64, i int) float64 {
			y, x := i/c/long, i/c%long
			if l.Interpolation == "nearest" {
				return at(v, y/l.Size[0], x/l.Size[1], i%c)
			}
			inside := func(v float64, n int) int { return int(min(max(v, 0), float64(n-1))) }
			cy, cx := (float64(y)+0.5)/float64(l.Size[0])-0.5, (float64(x)+0.5)/float64(l.Size[1])-0.5
			var sum float64
			for _, py := range []float64{math.Floor(cy), math.Floor(cy) + 1} {
				for _, px := range []float64{math.Floor(cx), math.Floor(cx) + 1} {
					sum += (1 - math.Abs(cy-py)) * (1 - math.Abs(cx-px)) * at(v, inside(py, h), inside(px, w), i%c)
				}
			}
			return sum
		})
	}
	panic(fmt.Sprintf("the twin knows no %T", l))
}

// placeIn is the place on each axis of value i of a shape, and indexIn the reverse, where a place on an axis of size 1 is 0.
func placeIn(shape []int, i int) []int {
	at := make([]int, len(shape))
	for k := len(shape) - 1; k >= 0; k-- {
		at[k], i = i%shape[k], i/shape[k]
	}
	return at
}

func indexIn(shape, at []int) (i int) {
	for k, d := range shape {
		i = i*d + min(at[k], d-1)
	}
	return i
}

// overImages returns the layer for images of height 1 that does the same as one for sequences.
func overImages(l LayerSpec) LayerSpec {
	switch l := l.(type) {
	case *Conv1D:
		return l.as2D()
	case *SeparableConv1D:
		return l.as2D()
	case *MaxPooling1D:
		return &MaxPooling2D{Pooling: *l.as2D()}
	case *AveragePooling1D:
		return &AveragePooling2D{Pooling: *l.as2D()}
	case *ZeroPadding1D:
		return &ZeroPadding2D{Padding: Borders{{}, l.Padding}}
	case *Cropping1D:
		return &Cropping2D{Cropping: Borders{{}, l.Cropping}}
	case *UpSampling1D:
		return NewUpSampling2D(Pair{1, l.Size})
	}
	panic(fmt.Sprintf("the twin knows no %T", l))
}

// drawnMove draws a layer that any image can pass and whose number of channels stays.
func drawnMove(t *rapid.T) LayerSpec {
	size := rapid.IntRange(0, 2)
	border := func() Border { return Border{size.Draw(t, "before"), size.Draw(t, "after")} }
	switch rapid.IntRange(0, 8).Draw(t, "move") {
	case 0:
		return &ZeroPadding2D{Padding: Borders{border(), border()}}
	case 1:
		return NewResidual(&ZeroPadding2D{Padding: Borders{{1, 2}, {2, 0}}}, &Cropping2D{Cropping: Borders{{1, 2}, {2, 0}}})
	case 2:
		u := NewUpSampling2D(rapid.SampledFrom([]Pair{{1, 2}, {3, 1}, {2, 2}}).Draw(t, "size"))
		u.Interpolation = rapid.SampledFrom([]string{"nearest", "bilinear"}).Draw(t, "interpolation")
		return u
	case 3:
		return &Permute{Dims: []int{2, 1, 3}}
	case 4:
		dims := rapid.SampledFrom([][2][]int{{{3, 1, 2}, {2, 3, 1}}, {{3, 2, 1}, {3, 2, 1}}, {{1, 3, 2}, {1, 3, 2}}}).Draw(t, "dims")
		return NewResidual(&Permute{Dims: dims[0]}, NewActivation("tanh"), &Permute{Dims: dims[1]})
	case 5:
		p := NewPReLU()
		p.SharedAxes = rapid.SampledFrom([][]int{nil, {1, 2}, {3}, {1}}).Draw(t, "shared")
		return p
	case 6:
		return NewLeakyReLU()
	case 7:
		return &Rescaling{Scale: Numbers{-0.5}, Offset: Numbers{0.25}}
	}
	return &Normalization{Mean: Numbers{0.5}, Variance: Numbers{0.25}}
}

// drawnSteps draws layers for sequences of any length.
func drawnSteps(t *rapid.T) (layers []LayerSpec) {
	small := rapid.IntRange(1, 3)
	for range rapid.IntRange(1, 2).Draw(t, "depth") {
		var l LayerSpec
		switch rapid.IntRange(0, 6).Draw(t, "layer") {
		case 0:
			c := NewConv1D(2*small.Draw(t, "filters"), small.Draw(t, "kernel"), "tanh")
			c.Padding, c.Strides, c.DilationRate = "same", small.Draw(t, "strides"), small.Draw(t, "dilation")
			l = c
		case 1:
			c := NewSeparableConv1D(small.Draw(t, "filters"), small.Draw(t, "kernel"), "linear")
			c.Padding, c.Strides, c.DepthMultiplier = "same", small.Draw(t, "strides"), small.Draw(t, "multiplier")
			l = c
		case 2:
			l = &MaxPooling1D{Pooling1D: Pooling1D{PoolSize: small.Draw(t, "pool"), Strides: rapid.IntRange(0, 2).Draw(t, "strides"), Padding: "same"}}
		case 3:
			l = &AveragePooling1D{Pooling1D: Pooling1D{PoolSize: small.Draw(t, "pool"), Padding: "same"}}
		case 4:
			layers = append(layers, &ZeroPadding1D{Padding: Border{1, small.Draw(t, "after")}})
			l = &Cropping1D{Cropping: Border{1, 1}}
		case 5:
			l = &UpSampling1D{Size: small.Draw(t, "size")}
		case 6:
			l = drawDense(t, 2, "tanh")
		}
		layers = append(layers, l)
	}
	switch rapid.IntRange(0, 4).Draw(t, "end") {
	case 4:
		layers = append(layers, NewTokenPooling(rapid.SampledFrom([]string{"first", "last", "max"}).Draw(t, "mode")))
	case 0:
		layers = append(layers, &GlobalMaxPooling1D{})
	case 1:
		layers = append(layers, &GlobalAveragePooling1D{})
	case 2:
		layers = append(layers, &GlobalAveragePooling1D{}, &RepeatVector{N: small.Draw(t, "n")})
	}
	return layers
}

// pooledTokens is [TokenPooling] for sequences of c features.
func (tw *batchTwin) pooledTokens(mode string, x [][]float64, mask [][]bool, c int) (y [][]float64) {
	for i, v := range x {
		var steps []float64
		for t := range len(v) / c {
			if mask == nil || mask[i][t] {
				steps = append(steps, row64(v, t, c)...)
			}
		}
		switch {
		case steps == nil:
			y = append(y, make([]float64, c))
		case mode == "first":
			y = append(y, steps[:c])
		case mode == "last":
			y = append(y, steps[len(steps)-c:])
		default:
			greatest, _ := tw.layer(&GlobalMaxPooling2D{}, [][]float64{steps}, []int{1, len(steps) / c, c})
			y = append(y, greatest[0])
		}
	}
	return y
}

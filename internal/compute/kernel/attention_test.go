package kernel

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// attentionCase is a sample whose steps attend to each other.
type attentionCase struct {
	Attention
	at          Span
	q, k, v, do []float32 // dense
}

func (a attentionCase) steps() (q, k, v, do Steps) {
	return Steps{a.q, a.Heads * a.Dim}, Steps{a.k, a.Groups * a.Dim}, Steps{a.v, a.Groups * a.ValueDim}, Steps{a.do, a.Heads * a.ValueDim}
}

// run returns the output and the gradients of queries, keys and values.
func (a attentionCase) run() (o, dq, dk, dv []float32) {
	var s Scratch
	q, k, v, do := a.steps()
	o, dq, dk, dv = make([]float32, len(a.do)), make([]float32, len(a.q)), make([]float32, len(a.k)), make([]float32, len(a.v))
	stats, room := make([]float32, a.at.Queries*a.Heads*AttentionStats), make([]float32, a.Room(a.at.Keys))
	a.Forward(&s, a.at, q, k, v, Steps{o, do.Stride}, stats, room)
	for i := range room {
		room[i] = float32(math.NaN())
	}
	a.Backward(&s, a.at, q, k, v, do, Steps{dq, q.Stride}, Steps{dk, k.Stride}, Steps{dv, v.Stride}, stats, room)
	return o, dq, dk, dv
}

// slow is run by the definition, one pair of steps after the other.
func (a attentionCase) slow() (o, dq, dk, dv []float32) {
	o, dq, dk, dv = make([]float32, len(a.do)), make([]float32, len(a.q)), make([]float32, len(a.k)), make([]float32, len(a.v))
	scale, factor := float32(log2e/math.Sqrt(float64(a.Dim))), float32(1/math.Sqrt(float64(a.Dim)))
	for h := range a.Heads {
		g := h / (a.Heads / a.Groups)
		for i := range a.at.Queries {
			q, y := a.q[(i*a.Heads+h)*a.Dim:][:a.Dim], o[(i*a.Heads+h)*a.ValueDim:][:a.ValueDim]
			do, dqi := a.do[(i*a.Heads+h)*a.ValueDim:][:a.ValueDim], dq[(i*a.Heads+h)*a.Dim:][:a.Dim]
			key := func(x []float32, j int) []float32 { return x[(j*a.Groups+g)*a.Dim:][:a.Dim] }
			value := func(x []float32, j int) []float32 { return x[(j*a.Groups+g)*a.ValueDim:][:a.ValueDim] }
			seen := a.at.Keys
			if a.Causal {
				seen = a.at.Past + i + 1
			}
			s, top := make([]float32, seen), float32(-math.MaxFloat32)
			for j := range s {
				s[j] = chain32(q, key(a.k, j))
				if b := a.at.Bias; b.X != nil {
					s[j] += float32(b.X[h*b.Stride+a.at.Keys-1+j-i] * a.root())
				}
				if far := max(a.at.Past+i-j, j-i-a.at.Past); a.at.Mask != nil && a.at.Mask[j] == 0 || a.Window > 0 && far >= a.Window {
					s[j] = float32(math.Inf(-1))
				}
				top = max(top, s[j])
			}
			p := make([]float32, seen)
			for j := range s {
				p[j] = power(float32((s[j] - top) * scale))
			}
			inverse := float32(0)
			if sum := Sum(p); sum > 0 {
				inverse = 1 / sum
			}
			dropped, dp := slices.Clone(p), make([]float32, seen)
			for j := range dp {
				dp[j] = chain32(do, value(a.v, j))
			}
			if d := a.at.Drop; d.Scale != 0 {
				for j := range p {
					keep := float32(0)
					if word := (h*a.at.Queries+i)*((a.at.Keys+3)/4*4) + j; d.Stream.Uint32(uint64(word))>>8 >= d.Threshold {
						keep = d.Scale
					}
					dropped[j], dp[j] = float32(p[j]*keep), float32(dp[j]*keep)
				}
			}
			for c := range y {
				for j := range dropped {
					y[c] = fmath.FMA32(dropped[j], value(a.v, j)[c], y[c])
				}
				y[c] = float32(y[c] * inverse)
			}
			var lanes16 [lanes]float32
			for j := range p {
				p[j] = float32(p[j] * inverse)
				lanes16[j%lanes] = fmath.FMA32(p[j], dp[j], lanes16[j%lanes])
			}
			mean := tree(&lanes16)
			for j := range p {
				ds := float32(float32(p[j]*(dp[j]-mean)) * factor)
				if a.at.Drop.Scale != 0 {
					dropped[j] = 0
					if a.at.Drop.Stream.Uint32(uint64((h*a.at.Queries+i)*((a.at.Keys+3)/4*4)+j))>>8 >= a.at.Drop.Threshold {
						dropped[j] = float32(p[j] * a.at.Drop.Scale)
					}
				} else {
					dropped[j] = p[j]
				}
				for c := range dqi {
					dqi[c] = fmath.FMA32(ds, key(a.k, j)[c], dqi[c])
					key(dk, j)[c] = fmath.FMA32(ds, q[c], key(dk, j)[c])
				}
				for c := range do {
					value(dv, j)[c] = fmath.FMA32(dropped[j], do[c], value(dv, j)[c])
				}
			}
		}
	}
	return o, dq, dk, dv
}

// chain32 is an element of a product of matrices.
func chain32(x, y []float32) (s float32) {
	for i, v := range x {
		s = fmath.FMA32(v, y[i], s)
	}
	return s
}

func someAttention(src *source, a Attention, at Span) attentionCase {
	return attentionCase{
		a, at, src.normal(at.Queries * a.Heads * a.Dim), src.normal(at.Keys * a.Groups * a.Dim),
		src.normal(at.Keys * a.Groups * a.ValueDim), src.normal(at.Queries * a.Heads * a.ValueDim),
	}
}

func TestAttentionMatchesItsLoops(t *testing.T) {
	drop := func(queries, keys int) WeightDrop {
		return WeightDrop{Stream: rng.New(1, rng.Dropout, 2, 3, 4), Threshold: 1 << 22, Scale: 4.0 / 3, Queries: queries, Keys: keys}
	}
	src := source(31)
	var all checks
	for _, c := range []struct {
		a  Attention
		at Span
	}{
		{Attention{1, 1, 1, 1, false, 0}, Span{Queries: 1, Keys: 1}},
		{Attention{2, 2, 4, 4, true, 0}, Span{Queries: 5, Keys: 5}},
		{Attention{2, 1, 32, 16, true, 0}, Span{Queries: 64, Keys: 64}},
		{Attention{4, 2, 5, 7, false, 0}, Span{Queries: 33, Keys: 70}},
		{Attention{2, 2, 8, 8, true, 0}, Span{Queries: 3, Keys: 45, Past: 42}},
		{Attention{1, 1, 3, 33, true, 0}, Span{Queries: 70, Keys: 270, Past: 200}},
		{Attention{1, 1, 64, 64, true, 0}, Span{Queries: 130, Keys: 130}},
		{Attention{2, 2, 8, 8, false, 0}, Span{Queries: 40, Keys: 37, Drop: drop(40, 37)}},
		{Attention{2, 1, 8, 8, true, 0}, Span{Queries: 40, Keys: 40, Drop: drop(40, 40)}},
		{Attention{2, 1, 8, 8, true, 20}, Span{Queries: 100, Keys: 100, Drop: drop(100, 100)}},
		{Attention{2, 1, 8, 8, true, 5}, Span{Queries: 3, Keys: 45, Past: 42}},
		{Attention{1, 1, 4, 4, false, 3}, Span{Queries: 130, Keys: 130, Drop: drop(130, 130)}},
		{Attention{2, 1, 5, 4, false, 30}, Span{Queries: 70, Keys: 70, Bias: Steps{src.normal(2 * 139), 139}}},
	} {
		for _, masked := range []int{0, 3, c.at.Keys} {
			c.at.Mask = nil
			if masked > 0 {
				c.at.Mask = make([]float32, c.at.Keys)
				for j := range c.at.Mask[:c.at.Keys-min(masked, c.at.Keys)] {
					c.at.Mask[j] = float32(min(j, 1)) // the first is padding, too
				}
			}
			x := someAttention(&src, c.a, c.at)
			wantO, wantQ, wantK, wantV := x.slow()
			all = append(all, func(t *testing.T) {
				o, dq, dk, dv := x.run()
				sameBits(t, "output", o, wantO)
				sameBits(t, "gradient of queries", dq, wantQ)
				sameBits(t, "gradient of keys", dk, wantK)
				sameBits(t, "gradient of values", dv, wantV)
			})
		}
	}
	all.run(t)
}

func TestThreadsThatSplitASampleChangeNoBit(t *testing.T) {
	src := source(32)
	mask := slices.Repeat([]float32{1}, 70)
	mask[0], mask[69] = 0, 0
	for _, c := range []struct {
		a  Attention
		at Span
	}{
		{Attention{6, 2, 8, 5, true, 0}, Span{Queries: 100, Keys: 100}},
		{Attention{6, 3, 8, 5, true, 0}, Span{Queries: 40, Keys: 100, Past: 60, First: 1, Groups: 2}},
		{Attention{2, 2, 5, 7, false, 0}, Span{Queries: 33, Keys: 70, Mask: mask}},
		{Attention{2, 1, 4, 4, true, 20}, Span{Queries: 99, Keys: 99, Drop: WeightDrop{Threshold: 1 << 22, Scale: 2, Queries: 99, Keys: 99}}},
		{Attention{2, 1, 1, 1, true, 0}, Span{Queries: 500, Keys: 1500, Past: 1000}}, // more tiles than are kept at a time
	} {
		c.at.Split = true
		x := someAttention(&src, c.a, c.at)
		sameShared(t, c.a, func(s *Scratch) []float32 {
			q, k, v, do := x.steps()
			stats, room := make([]float32, x.at.Queries*x.Heads*AttentionStats), make([]float32, x.Room(x.at.Keys))
			o, dq, dk, dv := slices.Clone(x.do), slices.Clone(x.q), slices.Clone(x.k), slices.Clone(x.v)
			x.Forward(s, x.at, q, k, v, Steps{o, do.Stride}, stats, room)
			x.Backward(s, x.at, q, k, v, do, Steps{dq, q.Stride}, Steps{dk, k.Stride}, Steps{dv, v.Stride}, stats, room)
			return slices.Concat(o, dq, dk, dv)
		})
	}
}

func TestAWindowCostsByItsWidth(t *testing.T) {
	const steps, window = 8192, 64
	for _, causal := range []bool{false, true} {
		a, at, scores := Attention{Causal: causal, Window: window}, Span{Queries: steps, Keys: steps}.measured(), 0
		for i := 0; i < steps; i += a.rows() {
			scores += a.tile(at, i).rows * a.tile(at, i).keys
		}
		if scores > 4*window*steps {
			t.Errorf("causal %t: %d scores for each query, with a window of %d", causal, scores/steps, window)
		}
	}
}

// Parts of a model may not learn, so that nobody wants their gradients.
func TestEachGradientOfAttentionIsComputedAlone(t *testing.T) {
	src := source(35)
	x := someAttention(&src, Attention{2, 1, 5, 3, false, 0}, Span{Queries: 7, Keys: 9})
	_, dq, dk, dv := x.run()
	for wanted := range 8 {
		var s Scratch
		q, k, v, do := x.steps()
		stats, room := make([]float32, x.at.Queries*x.Heads*AttentionStats), make([]float32, x.Room(x.at.Keys))
		x.Forward(&s, x.at, q, k, v, Steps{make([]float32, len(x.do)), do.Stride}, stats, room)
		got := [3]Steps{{nil, q.Stride}, {nil, k.Stride}, {nil, v.Stride}}
		want := [3][]float32{dq, dk, dv}
		for i := range got {
			if wanted>>i&1 == 1 {
				got[i].X = make([]float32, len(want[i]))
			}
		}
		x.Backward(&s, x.at, q, k, v, do, got[0], got[1], got[2], stats, room)
		for i, g := range got {
			if g.X != nil {
				sameBits(t, "gradient", g.X, want[i])
			}
		}
	}
}

func TestRowsOfWeightsHaveTheBitsOfTheirPortableCode(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(32)
		for _, kind := range []func(n int) []float32{src.normal, src.harsh, src.everyKind} {
			for n := 1; n < 70; n++ {
				for slope := range 2 {
					rows, end := 5, padded(n+4*slope)
					stride := end + n%3
					s, d := kind(rows*stride), kind(rows*stride)
					for i := range s { // differences that count
						s[i] = max(-1000, min(s[i], 1000))
					}
					s[n/2] = float32(math.Inf(-1))
					checkRowsOfWeights(t, s, d, rows, stride, n, slope, end)
				}
			}
		}
	})
}

// checkRowsOfWeights runs both functions. A NaN may have any bits, since all results go into products.
func checkRowsOfWeights(t *testing.T, s, d []float32, rows, stride, n, slope, end int) {
	t.Helper()
	type results struct{ p, stats, w, dw []float32 }
	run := func(softmax func(s, stats []float32, rows, stride, seen, slope, end int, scale float32), grad func(s, d, stats []float32, rows, stride, seen, slope, end int, scale, factor float32)) (r results) {
		p, inP := fenced(t, s)
		stats, inStats := fenced(t, make([]float32, 2*rows))
		softmax(p, stats, rows, stride, n, slope, end, 0.3)
		w, inW := fenced(t, s)
		dw, inD := fenced(t, d)
		grad(w, dw, stats, rows, stride, n, slope, end, 0.3, 0.2)
		for _, check := range []func(){inP, inStats, inW, inD} {
			check()
		}
		for _, x := range [][]float32{p, stats, w, dw} {
			for i, v := range x {
				x[i] = quiet32(v)
			}
		}
		return results{p, stats, w, dw}
	}
	got, want := run(softmaxKernel.run, softmaxGradKernel.run), run(softmaxRowsGeneric, softmaxRowsGradGeneric)
	sameBits(t, "p", got.p, want.p)
	sameBits(t, "stats", got.stats, want.stats)
	sameBits(t, "weights", got.w, want.w)
	sameBits(t, "gradients", got.dw, want.dw)
}

func TestPowersOfTwoAreAccurate(t *testing.T) {
	for i := range 1 << 20 {
		x := -float32(i) * 0x1.f8p-14 // down to -126
		if got, want := float64(power(x)), math.Exp2(float64(x)); math.Abs(got-want) > 0x1.8p-23*want {
			t.Fatalf("2^%v = %v, want %v", x, got, want)
		}
	}
	for _, x := range []float32{-127, -1e30, float32(math.Inf(-1))} {
		if got := power(x); math.Float32bits(got) != 0 {
			t.Errorf("2^%v = %v, want +0", x, got)
		}
	}
	if power(0) != 1 {
		t.Errorf("2^0 = %v", power(0))
	}
}

func TestRotaryEmbeddingsTurnAndTurnBack(t *testing.T) {
	const steps, heads, dim = 9, 2, 6
	src := source(33)
	x := src.normal(steps * heads * dim)
	turns := make([]float32, steps*dim)
	RotaryScaling{}.Table(turns, dim, 100)
	y := slices.Clone(x)
	Rotate(Steps{y, heads * dim}, turns, steps, heads, dim, false)
	for i, v := range y {
		at, c := i/(heads*dim), i%dim
		sin, cos := math.Sincos(float64(at) * math.Pow(100, -2*float64(c%(dim/2))/dim))
		want := float64(x[i])*cos - float64(x[i-c+(c+dim/2)%dim])*sin
		if c >= dim/2 {
			want = float64(x[i])*cos + float64(x[i-dim/2])*sin
		}
		if math.Abs(float64(v)-want) > 1e-6 {
			t.Fatalf("element %d = %v, want %v", i, v, want)
		}
	}
	Rotate(Steps{y, heads * dim}, turns, steps, heads, dim, true)
	for i, v := range y {
		if math.Abs(float64(v-x[i])) > 1e-6 {
			t.Fatalf("element %d is %v after turning back, was %v", i, v, x[i])
		}
	}
}

// BenchmarkAttention is a forward and a backward of small models of characters, MiniLM's layers and longer texts.
func BenchmarkAttention(b *testing.B) {
	for _, c := range []struct {
		name            string
		n, steps        int
		heads, dim      int
		causal, forward bool
	}{
		{"characters", 12, 64, 4, 32, true, false}, {"minilm", 16, 128, 12, 32, false, false}, {"long", 4, 512, 8, 64, true, false}, {"minilm forward", 16, 128, 12, 32, false, true},
	} {
		b.Run(c.name, func(b *testing.B) {
			src := source(34)
			a := Attention{c.heads, c.heads, c.dim, c.dim, c.causal, 0}
			at, width := Span{Queries: c.steps, Keys: c.steps}, c.heads*c.dim
			all := Steps{src.normal(c.n * c.steps * 3 * width), 3 * width}
			grad := Steps{make([]float32, len(all.X)), 3 * width}
			o, do := Steps{make([]float32, c.n*c.steps*width), width}, Steps{src.normal(c.n * c.steps * width), width}
			stats, room := make([]float32, c.n*c.steps*c.heads*AttentionStats), make([]float32, a.Room(c.steps))
			part := func(x Steps, i, at int) Steps { return Steps{x.After(i * c.steps).X[at*width:], x.Stride} }
			var s Scratch
			for b.Loop() {
				for i := range c.n {
					stats := stats[i*c.steps*c.heads*AttentionStats:]
					a.Forward(&s, at, part(all, i, 0), part(all, i, 1), part(all, i, 2), part(o, i, 0), stats, room)
				}
				for i := range c.n {
					stats := stats[i*c.steps*c.heads*AttentionStats:]
					if !c.forward {
						a.Backward(&s, at, part(all, i, 0), part(all, i, 1), part(all, i, 2), part(do, i, 0), part(grad, i, 0), part(grad, i, 1), part(grad, i, 2), stats, room)
					}
				}
			}
		})
	}
}

package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"math"
	"testing"
)

// The SHA-256 of the results for fixed inputs changes only with a definition. That changes the bits of every training, and so needs
// another numerics version of the program.
func TestResultsAreTheRecordedOnes(t *testing.T) {
	each(t, func(t *testing.T) {
		for _, c := range []struct {
			name   string
			digest func(h hash.Hash, src *source)
			seed   source
			want   string
		}{
			{"products and vectors", digestProducts, 2026, "27845e28e0e38b48aceeb95d2a3972fbec0679a7b7a2216c26bf49cd7845927b"},
			{"steps of layers", digestSteps, 2027, "0136e19c4797401188ef917f1b7e9fef5b39593b2bc82ed4017b080f8b1d9357"},
			{"depthwise, dilated and grouped convolutions", digestWindows, 2028, "6dce6a200c06919aa3bc7b4541727e75310f51863566aa94c84292ff96ee5cbe"},
			{"dropout", digestDropout, 2029, "d8099adaf125df176a6f5e2b9734baa09ac27e03636a3009af61e2ecefc8b119"},
			{"normalizations of columns", digestColumns, 2028, "2a2bad6ffd20f544323d00d7884bbe300bc576a11b0126d3ff3fd10a5e5d1662"},
			{"normalizations of rows", digestRows, 2030, "a84109430cec786a339258258b64f6bfd23a3bc0a57da2b297000bdc51da3709"},
			{"fixed-point sums, and Adam of tiny numbers", digestSums, 2028, "9271e2b4b995cce1dfe330c21c950b88517dbe9ac764fd71d1c21f82edfb38f7"},
			{"packed vectors", digestPacked, 2028, "c27e383f21e83ec8cbf964de7f4f68d3b8f68788c19c42ade8e395ba07e77ad0"}, // changes only with the protocol between nodes
		} {
			h := sha256.New()
			c.digest(h, &c.seed)
			if got := hex.EncodeToString(h.Sum(nil)); got != c.want {
				t.Errorf("%s: the SHA-256 is %s, recorded is %s", c.name, got, c.want)
			}
		}
	})
}

func digestSteps(h hash.Hash, src *source) {
	var s Scratch
	for _, kind := range []func(n int) []float32{src.normal, src.harsh} {
		for _, d := range [][3]int{{1, 300, 600}, {33, 70, 300}, {130, 10, 40}, {700, 40, 300}} {
			m, n, k := d[0], d[1], d[2]
			c := make([]float32, m*n)
			Affine(&s, m, n, k, kind(m*k), kind(k*n), kind(n), c, m%2 == 0)
			put32(h, c)
		}
		digestConvolution(h, kind, Conv{H: 9, W: 15, C: 5, KH: 3, KW: 4, F: 33, SH: 2, SW: 1, Top: 1, Left: 1, OH: 5, OW: 14})
		b := lstmBuffers(kind, 3, 37)
		LSTMForward(37, b[0], b[1], b[2], b[3], b[4])
		put32(h, b[0])
		LSTMBackward(37, b[0], b[1], b[3], b[5], b[6])
		for _, x := range b {
			put32(h, x)
		}
		u := gruBuffers(kind, 3, 37)
		GRUForward(37, u[0], u[1], u[2], u[3])
		put32(h, u[0])
		GRUBackward(37, u[0], u[1], u[2], u[4])
		for _, x := range u {
			put32(h, x)
		}
		pool := Pool{H: 7, W: 8, C: 19, KH: 3, KW: 2, SH: 2, SW: 2, Top: 1, OH: 4, OW: 4}
		x, y := kind(7*8*19), kind(4*4*19)
		arg := make([]float32, len(y))
		pool.Max(x, y, arg)
		pool.MaxGrad(y, arg, x)
		put32(h, x)
		pool.Average(x, y)
		pool.AverageGrad(y, x)
		put32(h, x)
		p, v := kind(len(x)), src.normal(len(x))
		Momentum(p, x, v, 1e-2, 0.9, false)
		Momentum(p, x, v, 1e-2, 0.9, true)
		put32(h, append(p, v...))
		v = src.normal(len(x))
		Exp(v, v)
		RMSprop(p, x, v, 1e-3, 0.9, 1e-7, false)
		put32(h, append(p, v...))
	}
}

func digestWindows(h hash.Hash, src *source) {
	for _, kind := range []func(n int) []float32{src.normal, src.harsh} {
		for _, g := range []convolution{
			Conv{H: 9, W: 15, C: 6, KH: 3, KW: 4, F: 33, SH: 1, SW: 1, DH: 2, DW: 3, Top: 2, Left: 5, OH: 9, OW: 15},
			Conv{H: 9, W: 15, C: 6, KH: 3, KW: 3, F: 33, SH: 2, SW: 1, Top: 1, Left: 1, OH: 5, OW: 14, Groups: 3},
			Depthwise{H: 15, W: 14, C: 37, KH: 5, KW: 3, M: 1, SH: 2, SW: 1, Top: 1, Left: 1, OH: 8, OW: 14},
			Depthwise{H: 9, W: 10, C: 19, KH: 3, KW: 3, M: 2, SH: 1, SW: 1, DH: 2, DW: 2, Top: 2, Left: 2, OH: 9, OW: 10},
		} {
			digestConvolution(h, kind, g)
		}
	}
}

func digestConvolution(h hash.Hash, kind func(n int) []float32, g convolution) {
	n, s := g.sizes(), new(Scratch)
	x, w, y := kind(n.x), kind(n.w), make([]float32, n.y)
	g.Forward(s, x, w, kind(n.bias), true, y)
	put32(h, y)
	g.WeightGrad(s, x, y, w, true)
	put32(h, w)
	g.InputGrad(s, y, g.prepared(w), x)
	put32(h, x)
}

func digestProducts(h hash.Hash, src *source) {
	var s Scratch
	for _, d := range [][3]int{{32, 128, 784}, {784, 128, 32}, {32, 10, 128}, {7, 45, 300}, {3, 1, 40}, {40, 33, 1}, {5, 5, 0}} {
		m, n, k := d[0], d[1], d[2]
		for _, g := range products {
			for _, kind := range []func(n int) []float32{src.normal, src.harsh} {
				a, b, c := kind(m*k), kind(k*n), kind(m*n)
				g.run(&s, m, n, k, a, b, c, false)
				put32(h, c)
				g.run(&s, m, n, k, a, b, c, true)
				put32(h, c)
			}
		}
	}
	for _, n := range []int{1, 16, 77, 1000} {
		vectors(h, src, n)
	}
}

// harsh is nasty with Inf and NaN.
func (s *source) harsh(n int) []float32 { return s.nasty(n, true) }

func vectors(h hash.Hash, src *source, n int) {
	x, y, m, v := src.harsh(n), src.normal(n), src.normal(n), src.normal(n)
	acc := make([]float64, n)
	for _, f := range []func(dst, x []float32){Exp, Tanh, Sigmoid, ReLU, AddBias} {
		for _, in := range [][]float32{x, y} {
			dst := make([]float32, n)
			f(dst, in)
			put32(h, dst)
		}
	}
	ReLUGrad(m, y, x)
	RoundAdd(acc, x, 0x1p40)
	AddF64(acc, acc)
	put32(h, m)
	put64(h, acc)
	Adam(x, y, m, v, 1e-3, 0.9, 0.999, 1e-7, 10, 1000, 1e-2)
	for _, z := range [][]float32{x, m, v} {
		put32(h, z)
	}
	dst := make([]float32, 7)
	SumRows(dst, y[:n/7*7], false)
	put32(h, append(dst, Sum(y), Sum(x), Max(y), Max(x), float32(MaxExponent(y))))
}

func put32(h hash.Hash, x []float32) {
	var b []byte
	for _, e := range x {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(e))
	}
	h.Write(b)
}

func put64(h hash.Hash, x []float64) {
	var b []byte
	for _, e := range x {
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(e))
	}
	h.Write(b)
}

func TestNothingIsAllocated(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(10)
		const m, n, k = 32, 128, 50
		a, b, c := src.normal(m*k), src.normal(k*n), src.normal(m*n)
		dst, acc := make([]float32, n), make([]float64, m*n)
		p, v := src.normal(m*n), src.normal(m*n)
		cols, pool := someColumns(&src, src.normal, 10, 33), Pool{H: 9, W: 7, C: 20, KH: 3, KW: 2, SH: 2, SW: 2, Top: 1, OH: 5, OW: 3}
		image, pooled, arg := make([]float32, 9*7*20), make([]float32, 5*3*20), make([]float32, 5*3*20)
		var s Scratch
		run := func() {
			for _, g := range []convolution{
				Conv{H: 9, W: 9, C: 3, KH: 3, KW: 3, F: 8, SH: 2, SW: 1, Top: 1, Left: 1, OH: 5, OW: 9},
				Depthwise{H: 9, W: 9, C: 3, KH: 3, KW: 3, M: 2, SH: 2, SW: 1, Top: 1, Left: 1, OH: 5, OW: 9},
			} {
				n := g.sizes()
				x, w, y := a[:n.x], b[:n.w], c[:n.y]
				g.Forward(&s, x, w, nil, true, y)
				g.WeightGrad(&s, x, y, w, true)
				g.InputGrad(&s, y, w, x)
			}
			pool.Max(image, pooled, arg)
			pool.MaxGrad(pooled, arg, image)
			pool.Average(image, pooled)
			pool.AverageGrad(pooled, image)
			NormSums(&s, cols.of[3], cols.of[4], cols.x, cols.of[0])
			NormApply(cols.x, cols.x, cols.of[0], cols.of[1], cols.of[2])
			NormGradSums(&s, cols.of[3], cols.of[4], cols.dy, cols.x, cols.of[0])
			NormGrad(cols.dy, cols.dy, cols.x, cols.of[0], cols.of[1], cols.of[2], cols.of[3])
			for _, g := range products {
				g.run(&s, m, n, k, a, b, c, false)
			}
			AddBias(c, dst)
			SumRows(dst, c, false)
			ReLU(c, c)
			ReLUGrad(c, c, c)
			LSTMForward(n, a[:4*n], dst, dst, c[:n], c[n:2*n])
			LSTMBackward(n, a[:4*n], dst, dst, c[:n], c[n:2*n])
			GRUForward(n, a[:3*n], dst, dst, dst)
			GRUBackward(n, a[:3*n], dst, dst, dst)
			Transpose(p[:len(a)], a, k)
			GELUGrad(c, c, c)
			Exp(c, c)
			Tanh(c, c)
			Sigmoid(c, c)
			RoundAdd(acc, c, 1)
			AddF64(acc, acc)
			_ = Narrow(c, acc, 1) + NarrowDiv(c, acc, 1, 3)
			Adam(p, c, c, v, 1, 1, 1, 1, 1, 1, float32(MaxExponent(c))+Sum(c)+Max(c))
		}
		if got := testing.AllocsPerRun(10, run); got != 0 {
			t.Errorf("a round of all functions allocates %v times", got)
		}
	})
}

func TestUseListsTheVariants(t *testing.T) {
	err := Use("sse")
	if err == nil || Use(Variants()[0]) != nil {
		t.Fatalf("Use(sse) gave %v", err)
	}
	if Name() != Variants()[0] || Variants()[len(Variants())-1] != "generic" {
		t.Errorf("variants are %v, in use is %s", Variants(), Name())
	}
	if (Lacks() == "") == (len(Variants()) == 1) {
		t.Errorf("variants are %v, and the missing instruction sets are %q", Variants(), Lacks())
	}
	if err := CheckMode(); err != nil {
		t.Error(err)
	}
}

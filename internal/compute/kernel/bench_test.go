package kernel

import (
	"fmt"
	"testing"
)

// The products of one microbatch of 32 through the 784-128-10 network, forward
// and backward, and a square one.
var benchShapes = []struct {
	g       int // index into products
	m, n, k int
	what    string
}{
	{0, 32, 128, 784, "forward1"},
	{2, 784, 128, 32, "weights1"},
	{0, 32, 10, 128, "forward2"},
	{2, 128, 10, 32, "weights2"},
	{1, 32, 128, 10, "inputs2"},
	{1, 32, 784, 128, "inputs1"},
	{0, 512, 512, 512, "square"},
	{1, 512, 512, 512, "square"},
	{2, 512, 512, 512, "square"},
}

func BenchmarkProduct(b *testing.B) {
	for _, d := range benchShapes {
		src, s, g := source(7), new(Scratch), products[d.g]
		x, y, c := src.normal(d.m*d.k), src.normal(d.k*d.n), make([]float32, d.m*d.n)
		measure(b, fmt.Sprintf("%s-%s-%dx%dx%d", g.name, d.what, d.m, d.n, d.k), 2*d.m*d.n*d.k, func() { g.run(s, d.m, d.n, d.k, x, y, c, false) })
	}
}

// BenchmarkPeak multiplies one tile whose operands stay in the L1 cache
// and come from two cache lines: the rate that the multipliers allow.
func BenchmarkPeak(b *testing.B) {
	before := Name()
	defer func() { must(b, Use(before)) }()
	for _, name := range Variants() {
		must(b, Use(name))
		b.Run(name, func(b *testing.B) {
			v, src := active, source(8)
			w := &panel{a: src.normal(maxRows), b: src.normal(32), c: make([]float32, v.rows*v.cols)}
			w.ars, w.crs, w.k, w.runs, w.rows, w.tile, w.cols = 1, v.cols, kBlock, 1, v.rows, 1, v.cols
			for b.Loop() {
				productKernel.run(w)
			}
			flops := 2 * float64(v.rows*v.cols*kBlock) * float64(b.N)
			b.ReportMetric(flops/b.Elapsed().Seconds()/1e9, "GFLOP/s")
		})
	}
}

// BenchmarkVector counts one operation for each element.
func BenchmarkVector(b *testing.B) {
	const n = 101770 // parameters of 784-128-10
	src := source(9)
	x, y, m, v := src.normal(n), src.normal(n), src.normal(n), make([]float32, n)
	acc, sum := make([]float64, n), make([]float64, n)
	measure(b, "RoundAdd", n, func() { RoundAdd(acc, x, 1) })
	measure(b, "AddF64", n, func() { AddF64(acc, sum) })
	measure(b, "Narrow", n, func() { Narrow(v, acc, 1) })
	measure(b, "NarrowDiv", n, func() { NarrowDiv(v, acc, 1, 3) })
	measure(b, "MaxExponent", n, func() { MaxExponent(x) })
	measure(b, "Adam", n, func() { Adam(y, x, m, v, 1e-3, 0.9, 0.999, 1e-7, 2, 2, 0) })
	measure(b, "Exp", n, func() { Exp(v, x) })
	measure(b, "Tanh", n, func() { Tanh(v, x) })
	measure(b, "Sigmoid", n, func() { Sigmoid(v, x) })
	measure(b, "ReLU", n, func() { ReLU(v, x) })
	measure(b, "AddBias", n, func() { AddBias(v, x) })
	measure(b, "Sum", n, func() { Sum(x) })
	measure(b, "Blend", n, func() { Blend(v, x, y, 0.25, 0.75) })
	measure(b, "PReLU", n, func() { PReLU(v, x, y) })
	measure(b, "PReLUGrad", n, func() { PReLUGrad(v, y, x, y) })
	measure(b, "PReLUSlopeGrad", n, func() { PReLUSlopeGrad(m, y, x) })
}

// BenchmarkPack packs what segments of a ring carry: partial sums of two float32, and
// what becomes of them. It counts one operation for each element: of a segment
// that the caches hold, and of a vector that they don't.
func BenchmarkPack(b *testing.B) {
	for _, n := range []int{32 << 10, 8 << 20} {
		src := source(31)
		x, f := src.sums(n), make([]float32, n)
		for i := range f {
			f[i] = float32(x[i])
		}
		acc, buf := make([]float64, n), make([]byte, 0, PackMax64(n)+packSlack)
		packed, packed32 := Pack64(nil, x), Pack32(nil, f)
		measure(b, fmt.Sprint("Pack64/", n), n, func() { Pack64(buf, x) })
		measure(b, fmt.Sprint("UnpackAdd64/", n), n, func() { UnpackAdd64(acc, packed) })
		measure(b, fmt.Sprint("Unpack64/", n), n, func() { Unpack64(acc, packed) })
		measure(b, fmt.Sprint("Pack32/", n), n, func() { Pack32(buf, f) })
		measure(b, fmt.Sprint("Unpack32/", n), n, func() { Unpack32(f, packed32) })
		measure(b, fmt.Sprint("AddF64/", n), n, func() { AddF64(acc, x) }) // to compare
	}
}

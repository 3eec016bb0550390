package kernel

import (
	"fmt"
	"slices"
	"sync"
	"testing"
)

// crowd is a Team that divides all work among so many threads, and computes each part on a new goroutine.
type crowd int

func (c crowd) Threads(Cost) int { return int(c) }

func (crowd) Run(_ *Scratch, _, parts int, do func(s *Scratch, part int)) {
	var all sync.WaitGroup
	for i := range parts {
		all.Go(func() { do(new(Scratch), i) })
	}
	all.Wait()
}

func sharing(threads int) *Scratch { return &Scratch{team: crowd(threads)} }

func TestPatchesCoverAMatrixOnce(t *testing.T) {
	for _, m := range []int{1, 3, 9, 100} {
		for _, n := range []int{1, 16, 17, 70, 300} {
			for _, threads := range []int{2, 3, 8, 64} {
				w, times := patchworkOf(m, n, threads), make([]int, m*n)
				for k := range w.down * w.across {
					p := w.patch(k)
					if p.i0 >= p.i1 || p.j0 >= p.j1 || k >= threads {
						t.Fatalf("patch %d of %+v for %d threads is %+v", k, w, threads, p)
					}
					for i := range (p.i1 - p.i0) * (p.j1 - p.j0) {
						times[(p.i0+i/(p.j1-p.j0))*n+p.j0+i%(p.j1-p.j0)]++
					}
				}
				if slices.Min(times) != 1 || slices.Max(times) != 1 {
					t.Errorf("%+v has elements %d to %d times", w, slices.Min(times), slices.Max(times))
				}
			}
		}
	}
	if w := patchworkOf(768, 512, 16); w.down*w.across != 16 {
		t.Errorf("a large product is divided as %+v among 16 threads", w)
	}
}

// sameShared checks that results don't depend on the threads that compute them.
func sameShared(t *testing.T, what any, results func(s *Scratch) []float32) {
	t.Helper()
	want := results(new(Scratch))
	for _, threads := range []int{2, 7} {
		sameBits(t, fmt.Sprintf("%+v on %d threads", what, threads), results(sharing(threads)), want)
	}
}

func TestThreadsChangeNoBitOfAProduct(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(46)
		for _, size := range [][3]int{{1, 100, 9}, {100, 10, 20}, {37, 70, 270}, {9, 9, 1}} {
			m, n, k := size[0], size[1], size[2]
			a, b, bias, old := src.harsh(m*k), src.normal(k*n), src.normal(n), src.normal(4*m*n+n)
			sameShared(t, size, func(s *Scratch) []float32 {
				c := slices.Clone(old)
				Affine(s, m, n, k, a, b, bias, c, true)
				GemmNN(s, m, n, k, a, b, c[m*n:], true)
				gemmNT(s, m, n, k, a, b, c[2*m*n:], false)
				GemmTN(s, m, n, k, a, b, c[3*m*n:], false)
				s.SumRows(c[4*m*n:], b, true)
				return c
			})
		}
	})
}

// One row times a large matrix is computed in other orders than several rows.
func TestOneRowHasTheBitsOfTwo(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(47)
		for _, size := range [][2]int{{1601, 43}, {230, 290}} {
			n, k := size[0], size[1]
			a, b, bias, old := src.normal(2*k), src.harsh(k*n), src.normal(n), src.normal(2*n)
			firstRows := func(s *Scratch, m int) (rows []float32) {
				for _, product := range []func(c []float32){
					func(c []float32) { Affine(s, m, n, k, a, b, bias, c, true) },
					func(c []float32) { GemmNN(s, m, n, k, a, b, c, true) },
					func(c []float32) { gemmNT(s, m, n, k, a, b, c, true) },
					func(c []float32) { Gemm(s, true, false, m, n, k, a, 2, b, n, c, n, false) },
					func(c []float32) { Gemm(s, true, true, m, n, k, a, 2, b, k, c, n, false) },
				} {
					c := slices.Clone(old)
					product(c)
					rows = append(rows, c[:n]...)
				}
				return rows
			}
			want := firstRows(new(Scratch), 2)
			sameBits(t, fmt.Sprint(size), firstRows(new(Scratch), 1), want)
			sameBits(t, fmt.Sprint(size, " on threads"), firstRows(sharing(2), 1), want)
		}
	})
}

func TestThreadsChangeNoBitOfAConvolution(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(47)
		for i, g := range []Conv{
			{H: 9, W: 8, C: 5, KH: 3, KW: 3, F: 40, SH: 1, SW: 1, Top: 1, Left: 1, OH: 9, OW: 8},
			{H: 9, W: 9, C: 6, KH: 2, KW: 3, F: 72, SH: 2, SW: 1, DW: 2, Groups: 3, OH: 4, OW: 5},
			{H: 1, W: 30, C: 20, KH: 1, KW: 1, F: 9, SH: 1, SW: 1, OH: 1, OW: 30},
			{H: 3, W: 3, C: 72, KH: 3, KW: 3, F: 104, SH: 1, SW: 1, Top: 1, Left: 1, OH: 3, OW: 3}, // together, without zeros
			{H: 4, W: 4, C: 130, KH: 3, KW: 3, F: 70, SH: 2, SW: 2, Top: 1, OH: 2, OW: 2},          // together
			{H: 1, W: 3, C: 300, KH: 1, KW: 1, F: 270, SH: 1, SW: 1, OH: 1, OW: 3},
		} {
			if testing.Short() && i > 2 {
				continue // an emulator takes a minute for all
			}
			const n = 2
			x, w, dy := src.normal(n*g.H*g.W*g.C), src.normal(g.sizes().w), src.normal(n*g.OH*g.OW*g.F)
			bias := src.normal(g.F)
			sameShared(t, g, func(s *Scratch) []float32 {
				y, dw, flipped, dx := slices.Clone(dy), slices.Clone(w), slices.Clone(w), slices.Clone(x)
				all := Convs{g, n}
				all.Forward(s, x, w, bias, true, y)
				all.WeightGrad(s, x, dy, dw, false)
				all.WeightGrad(s, x, y, dw, true)
				g.Flip(s, flipped, w)
				all.InputGrad(s, dy, flipped, dx)
				return slices.Concat(y, dw, dx)
			})
		}
		for _, m := range []int{1, 2} {
			g := Depthwise{H: 5, W: 6, C: 37, KH: 3, KW: 3, M: m, SH: 1, SW: 2, Top: 1, Left: 1, OH: 5, OW: 3}
			x, dy := src.normal(g.H*g.W*g.C), src.normal(g.OH*g.OW*g.C*m)
			sameShared(t, g, func(s *Scratch) []float32 {
				dw := make([]float32, g.KH*g.KW*g.C*m)
				g.WeightGrad(s, x, dy, dw, false)
				return dw
			})
		}
	})
}

package kernel

import (
	"fmt"
	"slices"
	"testing"
	"unsafe"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

func memoryOf(x []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x))
}

// linkRules are the operations that have a scalar form.
var linkRules = map[LinkOp]func(a, x float32) float32{
	LinkMultiply:     func(a, x float32) float32 { return a * x },
	LinkAdd:          func(a, x float32) float32 { return a + x },
	LinkLoad:         func(_, x float32) float32 { return x },
	LinkSubtract:     func(a, x float32) float32 { return a - x },
	LinkSubtractFrom: func(a, x float32) float32 { return x - a },
	LinkGreatest:     fmath.Maximum32,
	LinkLeast:        fmath.Minimum32,
	LinkPrefetch:     func(a, _ float32) float32 { return a },
	LinkDivide:       func(a, x float32) float32 { return a / x },
	LinkDivideInto:   func(a, x float32) float32 { return x / a },
}

// gateRules say for which accumulators the operations that compare take their operand.
var gateRules = map[LinkOp]func(a, bound float32) bool{
	LinkIfAbove:      func(a, bound float32) bool { return a > bound },
	LinkIfBelow:      func(a, bound float32) bool { return a < bound },
	LinkUnlessAtMost: func(a, bound float32) bool { return a > bound || a != a || bound != bound },
}

// slowChain is the loop of the doc comment.
func slowChain(links []Link, n int) {
	for i := range n {
		var a float32
		for _, l := range links {
			switch {
			case l.Op == LinkSquare:
				a *= a
			case l.Op == LinkSqrt:
				a = fmath.Sqrt32(a)
			case l.Op == LinkLowerBound && a < l.Bound, l.Op == LinkUpperBound && a > l.Bound:
				a = l.Bound
			case l.Op == LinkLowerBound, l.Op == LinkUpperBound:
			case gateRules[l.Op] != nil && gateRules[l.Op](a, l.Bound):
				a = l.floats(i, 1)[0]
			case gateRules[l.Op] != nil:
				a = 0
			case l.Op == LinkKeep:
				if l.X[i] == 0 {
					a = 0
				}
			case l.Op == LinkStore:
				l.floats(i, 1)[0] = quiet32(a)
			case l.IsScalar:
				a = linkRules[l.Op](a, l.floats(0, 1)[0])
			default:
				a = linkRules[l.Op](a, l.floats(i, 1)[0])
			}
		}
	}
}

// randomChain returns what makes the same count links for any vectors.
// Every other link stores, so that later links hide few errors.
func randomChain(src *source, count int, scalars []float32, mask []byte) func(vectors [][]float32) []Link {
	seed := source(src.next())
	return func(vectors [][]float32) (links []Link) {
		src := seed
		for i := range count {
			l := Link{Op: LinkOp(src.below(int(LinkSqrt) + 1)), X: memoryOf(vectors[src.below(len(vectors))])}
			l.Bound = scalars[src.below(len(scalars))]
			switch {
			case i%2 == 1:
				l.Op = LinkStore
			case l.Op == LinkKeep:
				l.X = mask
			case l.Op == LinkSquare || l.Op == LinkSqrt || l.Op == LinkLowerBound || l.Op == LinkUpperBound:
				l.X = nil
			case linkRules[l.Op] != nil && l.Op != LinkPrefetch && src.below(2) == 0:
				l.IsScalar, l.X = true, memoryOf(scalars[src.below(len(scalars)):][:1])
			}
			links = append(links, l)
		}
		return links
	}
}

func TestAChainIsItsLoop(t *testing.T) {
	each(t, func(t *testing.T) {
		const seed = 53
		t.Logf("seed %d", seed)
		src := source(seed)
		for i, n := range slices.Concat(lengths(), slices.Repeat([]int{192 + 64 + 16 + 5}, 200)) {
			kind := []func(int) []float32{src.normal, src.harsh}[i%2]
			old := make([][]float32, 8)
			for j := range old {
				old[j] = kind(n)
			}
			mask := bools(n, func(int) bool { return src.below(4) > 0 })
			links := randomChain(&src, 20-2*(i%10), kind(16), mask)
			expectAll(t, fmt.Sprint("chain ", i), old,
				func(x [][]float32) { Chain(links(x), n, Cycle{}) },
				func(x [][]float32) { slowChain(links(x), n) })
		}
	})
}

func TestCyclicOperandsGiveTheResultOfWholeOnes(t *testing.T) {
	each(t, func(t *testing.T) {
		const seed = 55
		t.Logf("seed %d", seed)
		src := source(seed)
		for _, n := range append(lengths(), 1000, 30_000) {
			cycle := Cycle{Period: ChainTurn + src.below(100)}
			cycle.Phase = src.below(cycle.Period)
			pattern, x := src.normal(cycle.Period), src.normal(n)
			repeated := slices.Repeat(pattern, 2+n/cycle.Period)
			links := func(result, factors, temporary []float32, isCyclic bool) []Link {
				return []Link{
					{Op: LinkLoad, X: memoryOf(x)},
					{Op: LinkMultiply, IsCyclic: isCyclic, X: memoryOf(factors)},
					{Op: LinkStore, IsCyclic: isCyclic, X: memoryOf(temporary)},
					{Op: LinkLoad, X: memoryOf(x)},
					{Op: LinkIfAbove, IsCyclic: isCyclic, X: memoryOf(temporary)},
					{Op: LinkStore, X: memoryOf(result)},
				}
			}
			short, whole := make([]float32, cycle.Len()), make([]float32, n)
			expectAll(t, fmt.Sprint(n, cycle), [][]float32{make([]float32, n)},
				func(y [][]float32) { Chain(links(y[0], repeated[:cycle.Len()], short, true), n, cycle) },
				func(y [][]float32) { slowChain(links(y[0], repeated[cycle.Phase:], whole, false), n) })
		}
	})
}

func TestInvalidLinksAreRejected(t *testing.T) {
	const n = 32
	for name, l := range map[string]Link{
		"unknown operation": {Op: LinkSqrt + 1, X: make([]byte, 4*n)},
		"short vector":      {Op: LinkAdd, X: make([]byte, 4*n-1)},
		"short scalar":      {Op: LinkAdd, IsScalar: true, X: make([]byte, 3)},
		"short mask":        {Op: LinkKeep, X: make([]byte, n-1)},
		"short cycle":       {Op: LinkAdd, IsCyclic: true, X: make([]byte, 8*ChainTurn-1)},
		"cyclic mask":       {Op: LinkKeep, IsCyclic: true, X: make([]byte, 8*ChainTurn)},
		"stored scalar":     {Op: LinkStore, IsScalar: true, X: make([]byte, 4*n)},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("there was no panic")
				}
			}()
			Chain([]Link{l}, n, Cycle{Period: ChainTurn})
		})
	}
}

// BenchmarkChain computes (x-1)*y*2*z + y as a chain and in separate passes. It counts one operation for each element.
func BenchmarkChain(b *testing.B) {
	src, n := source(54), benchLength
	dst, x, y, z := make([]float32, n), src.normal(n), src.normal(n), src.normal(n)
	links := []Link{
		{Op: LinkLoad, X: memoryOf(x)},
		{Op: LinkSubtract, IsScalar: true, X: memoryOf([]float32{1})},
		{Op: LinkMultiply, X: memoryOf(y)},
		{Op: LinkMultiply, IsScalar: true, X: memoryOf([]float32{2})},
		{Op: LinkMultiply, X: memoryOf(z)},
		{Op: LinkAdd, X: memoryOf(y)},
		{Op: LinkStore, X: memoryOf(dst)},
	}
	measure(b, "chain", n, func() { Chain(links, n, Cycle{}) })
	measure(b, "passes", n, func() {
		AddScalar(dst, x, -1)
		Multiply(dst, dst, y)
		Scale(dst, dst, 2)
		Multiply(dst, dst, z)
		Add(dst, dst, y)
	})
}

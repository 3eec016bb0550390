package kernel

import (
	"math"
	"slices"
	"testing"
)

// extended returns the output of a case that is appended to a cache, some timesteps at a time.
func (a attentionCase) extended(some int) []float32 {
	var s Scratch
	var pages [][]float32
	for range a.at.Keys/PageSteps + 1 {
		pages = append(pages, slices.Repeat([]float32{float32(math.NaN())}, PageSteps*a.Groups*a.CacheWidth()))
	}
	q, k, v, do := a.steps()
	o, heads := Steps{make([]float32, len(a.do)), do.Stride}, a.Heads/a.Groups
	for past := 0; past < a.at.Keys; past += some {
		keys := min(past+some, a.at.Keys)
		at := Span{Queries: keys - past, Keys: keys, Past: past, Mask: a.at.Mask[past:]}
		for g := range a.Groups {
			of := func(x Steps, width int) Steps { return x.After(past).Right(g * width) }
			cache, room := Cache{pages, g * a.CacheWidth()}, make([]float32, a.Room(keys))
			a.Extend(&s, at, cache, of(q, heads*a.Dim), of(k, a.Dim), of(v, a.ValueDim), of(o, heads*a.ValueDim), room)
		}
	}
	return o.X
}

func TestCachedAttentionMatchesItsLoops(t *testing.T) {
	const steps = 75
	src := source(32)
	var all checks
	for _, a := range []Attention{{1, 1, 1, 1, true, 0}, {6, 2, 32, 48, true, 0}, {4, 2, 5, 7, true, 20}, {32, 1, 1, 1, true, 0}, {33, 1, 2, 2, true, 3}} {
		mask := slices.Repeat([]float32{1}, steps)
		mask[40] = 0
		x := someAttention(&src, a, Span{Queries: steps, Keys: steps, Mask: mask})
		want, _, _, _ := x.slow()
		for _, some := range []int{1, 13, steps} {
			all = append(all, func(t *testing.T) { sameBits(t, "output", x.extended(some), want) })
		}
	}
	all.run(t)
}

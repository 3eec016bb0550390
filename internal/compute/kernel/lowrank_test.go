package kernel

import (
	"fmt"
	"slices"
	"testing"
)

func TestLowRankProductsHaveTheBitsOfGemm(t *testing.T) {
	src := source(57)
	var all checks
	for kind := range 8 { // transposed or not, added or not
		rank, long := []int{8, 2, lowRank, 9, 3, 8, 5, 2}[kind], streamSteps+src.below(40)
		for _, size := range [][3]int{{rank, long, 19}, {150, rank, 221}, {19, rank, long}, {221, 150, rank}} {
			p, _ := randomProduct(t, &src, size[0], size[1], size[2], kind)
			want := multiplied(t, new(Scratch), p)
			all = append(all, func(t *testing.T) {
				for _, s := range []*Scratch{{}, sharing(3)} {
					c := slices.Clone(p.C)
					GemmLowRank(s, p.A.Transposed, p.B.Transposed, p.M, p.N, p.K, p.A.Float32, p.A.Stride, p.B.Float32, p.B.Stride, c, p.Stride, p.Accumulate)
					sameBits(t, fmt.Sprint(size, kind), c, want)
				}
			})
		}
	}
	all.run(t)
}

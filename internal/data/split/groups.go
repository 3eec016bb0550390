package split

// Groups marks runs of consecutive samples that a split must not divide. Bit i is set if sample i is in the group of sample i-1.
// In the zero value, each sample is a group of its own.
type Groups []byte

// Join adds sample i to the group of sample i-1.
func (g *Groups) Join(i int) {
	for len(*g) <= i/8 {
		*g = append(*g, 0)
	}
	(*g)[i/8] |= 1 << (i % 8)
}

func (g Groups) joined(i int) bool { return i/8 < len(g) && g[i/8]>>(i%8)&1 == 1 }

// Cut returns the start of a group that is nearest to at and leaves some of the n samples on each side. It returns n if all samples
// are one group.
func (g Groups) Cut(at, n int) int {
	if !g.joined(at) {
		return at
	}
	for d := 1; d < n; d++ {
		for _, i := range [...]int{at - d, at + d} {
			if 0 < i && i < n && !g.joined(i) {
				return i
			}
		}
	}
	return n
}

package tune

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// forest is a random forest regressor (Breiman 2001): the mean of trees, each fitted to a sample of the points.
type forest []tree

// tree is a regression tree. The first node is its root.
type tree []split

// split sends a point to the node less if its coordinate is at most at, and else to the next one. A leaf has less = 0.
type split struct {
	axis       int
	at         float64
	less, more int
	mean       float64
}

const (
	treesOfForest = 64
	leastToSplit  = 4 // points
)

// grow returns a forest for points x with values y.
func grow(x [][]float64, y []float64) forest {
	f := make(forest, treesOfForest)
	for i := range f {
		random := rng.New(0, rng.Tune, uint64(i), 0, 0)
		some := make([]int, len(x))
		for j := range some {
			some[j] = int(random.Uint64(uint64(j)) % uint64(len(x)))
		}
		f[i].grow(x, y, some)
	}
	return f
}

func (f forest) at(x []float64) float64 {
	sum := 0.0
	for _, t := range f {
		sum += t.at(x)
	}
	return sum / float64(len(f))
}

func (t tree) at(x []float64) float64 {
	i := 0
	for t[i].less > 0 {
		if x[t[i].axis] <= t[i].at {
			i = t[i].less
		} else {
			i = t[i].more
		}
	}
	return t[i].mean
}

// grow adds the subtree for some points and returns the index of its root. It chooses the split that most reduces the squared error.
func (t *tree) grow(x [][]float64, y []float64, some []int) int {
	sum := 0.0
	for _, i := range some {
		sum += y[i]
	}
	me := len(*t)
	*t = append(*t, split{mean: sum / float64(len(some))})
	if len(some) < leastToSplit {
		return me
	}
	best, gain, left := split{}, 1e-12, 0
	for axis := range x[0] {
		slices.SortStableFunc(some, func(a, b int) int { return cmp.Compare(x[a][axis], x[b][axis]) })
		head := 0.0
		for n := 1; n < len(some); n++ {
			head += y[some[n-1]]
			lo, hi := x[some[n-1]][axis], x[some[n]][axis]
			if lo == hi {
				continue
			}
			// The squared error falls by the weighted squared distance of the two means.
			apart := head/float64(n) - (sum-head)/float64(len(some)-n)
			if g := apart * apart * float64(n) * float64(len(some)-n); g > gain*(1+1e-9) {
				best, gain, left = split{axis: axis, at: (lo + hi) / 2}, g, n
			}
		}
	}
	if left == 0 {
		return me
	}
	slices.SortStableFunc(some, func(a, b int) int { return cmp.Compare(x[a][best.axis], x[b][best.axis]) })
	less := t.grow(x, y, slices.Clone(some[:left]))
	more := t.grow(x, y, slices.Clone(some[left:]))
	(*t)[me].axis, (*t)[me].at, (*t)[me].less, (*t)[me].more = best.axis, best.at, less, more
	return me
}

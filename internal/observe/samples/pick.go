package samples

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/train"
)

const (
	shown  = 16       // samples whose predictions are shown
	drawn  = 256      // samples among which they are chosen; fewer if these are large
	memory = 64 << 20 // bytes for samples and activations
)

// scatter returns n samples of a dataset, one at a pseudo-random position in each of n equal parts. Datasets are often sorted by class, and
// some are periodic: in MNIST, every second digit is easier to read.
func scatter(all, n int) []int {
	n = min(n, all)
	indices := make([]int, n)
	for i := range indices {
		lo, hi := i*all/n, (i+1)*all/n
		indices[i] = lo + int(uint64(i)*0x9e3779b97f4a7c15>>33)%(hi-lo) // the golden ratio has no period
	}
	return indices
}

// readable is like scatter for a dataset, which may replace samples that are costly to read.
func readable(ctx context.Context, data dataset.Dataset, n int) ([]int, error) {
	indices, err := supply.Of(data).Representatives(ctx, scatter(data.Len(), n))
	slices.Sort(indices)
	return indices, err
}

// spread returns n positions in a sorted list of values, as far as possible from each other and from the ends.
func spread(all, n int) []int {
	n = min(n, all)
	places := make([]int, n)
	for i := range places {
		places[i] = (2*i + 1) * all / (2 * n)
	}
	return places
}

// batchOf returns a batch size for which inference needs little memory.
func batchOf(t *train.Task) int {
	bytes := int64(4 * t.Model.InputLen())
	for _, r := range t.Model.Summary() {
		bytes += r.Memory
	}
	return int(max(1, min(memory/bytes, int64(t.Plan.Micro))))
}

// candidate is a sample that may be shown.
type candidate struct {
	index int // in the dataset
	class int // -1 without classes
	y     []float32
}

// candidates reads the labels of scattered samples.
func candidates(ctx context.Context, data dataset.Dataset, o *output) (all []candidate, err error) {
	info := data.Info()
	x := make([]float32, info.InputLen())
	n := max(2*shown, min(drawn, memory/(4*len(x))))
	indices, err := readable(ctx, data, n)
	if err != nil {
		return nil, err
	}
	for _, i := range indices {
		c := candidate{index: i, class: -1, y: make([]float32, info.Target)}
		if _, err := dataset.ReadContext(ctx, data, i, x, c.y); err != nil {
			return nil, err
		}
		if o.Classes() > 0 {
			c.class = o.class(c.y)
		}
		all = append(all, c)
	}
	return all, nil
}

// choose returns the indices of n samples whose classes, or else values, are as diverse as possible, sorted by these.
func choose(all []candidate, n int) (indices []int) {
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Or(a.class-b.class, slices.Compare(a.y, b.y)) })
	for _, i := range evenly(all, n) {
		indices = append(indices, all[i].index)
	}
	return indices
}

// evenly returns positions in a sorted list: equally many for each class if possible, spread over its values.
func evenly(all []candidate, n int) (places []int) {
	classes := classesIn(all)
	if len(classes) > n {
		some := make([]span, n)
		for k, i := range spread(len(classes), n) {
			some[k] = classes[i]
		}
		classes = some
	}
	for k, room := range share(classes, n) {
		for _, i := range spread(classes[k].n, room) {
			places = append(places, classes[k].lo+i)
		}
	}
	return places
}

// span is the n elements of a list that start at lo.
type span struct{ lo, n int }

// classesIn returns where each class is in a sorted list.
func classesIn(all []candidate) (spans []span) {
	for i := range all {
		if i == 0 || all[i].class != all[i-1].class {
			spans = append(spans, span{lo: i})
		}
		spans[len(spans)-1].n++
	}
	return spans
}

// share distributes n positions over the classes in turn, and returns how many each gets.
func share(classes []span, n int) []int {
	room := make([]int, len(classes))
	for dealt := true; dealt; {
		dealt = false
		for k, c := range classes {
			if n > 0 && room[k] < c.n {
				room[k]++
				n--
				dealt = true
			}
		}
	}
	return room
}

package recipe

import "github.com/dlnode/dlnode/internal/compute/confidence"

// maxBlocks limits the time of the bootstrap. More records than this are resampled in blocks of consecutive ones.
const maxBlocks = 10_000

// balancedAccuracy returns the mean recall of the classes that occur, for records whose first measure is the accuracy.
func balancedAccuracy(records []RecordResult, w confidence.Weights) Statistic {
	ids, classes := map[string]int{}, make([]int, len(records))
	for i, r := range records {
		if _, seen := ids[r.Expected]; !seen {
			ids[r.Expected] = len(ids)
		}
		classes[i] = ids[r.Expected]
	}
	own := func(i int) float64 { return records[i].Values[0] }
	trivial := func(i int) float64 {
		if r := &records[i]; w != nil && r.weightedTrivial != nil {
			return r.weightedTrivial[0]
		}
		return records[i].Trivial[0]
	}
	blocks := min(len(records), maxBlocks)
	return Statistic{
		Name: "balanced_accuracy", Title: "balanced accuracy", Blocks: blocks,
		Of:      meanRecall(classes, len(ids), blocks, w, own),
		Trivial: meanRecall(classes, len(ids), blocks, w, trivial),
		// A bootstrap sees no uncertainty in a class whose few records are all right, or all wrong.
		Interval: new(recallInterval(classes, len(ids), w, own)),
		Weighted: func(w confidence.Weights) Statistic { return balancedAccuracy(records, w) },
	}
}

// meanRecall returns a Statistic.Of for records with class IDs below n. right is 1 for a correct prediction, or 0.
func meanRecall(classes []int, n, blocks int, w confidence.Weights, right func(i int) float64) func([]int) float64 {
	type cell struct { // the records of a class in a block
		block, class int
		hits, size   float64
	}
	var cells []cell
	latest := make([]int, n) // 1 plus the index of the last cell of each class
	for i, class := range classes {
		block := int(int64(i) * int64(blocks) / int64(len(classes)))
		if latest[class] == 0 || cells[latest[class]-1].block != block {
			cells = append(cells, cell{block: block, class: class})
			latest[class] = len(cells)
		}
		c := &cells[latest[class]-1]
		c.hits += float64(w.At(i) * right(i))
		c.size += w.At(i)
	}
	return func(counts []int) float64 {
		hits, sizes := make([]float64, n), make([]float64, n)
		for _, c := range cells {
			hits[c.class] += float64(float64(counts[c.block]) * c.hits)
			sizes[c.class] += float64(float64(counts[c.block]) * c.size)
		}
		var sum, present float64
		for class, size := range sizes {
			if size > 0 {
				sum += hits[class] / size
				present++
			}
		}
		return sum / present
	}
}

// recallInterval combines the intervals of the recalls of the classes that occur.
func recallInterval(classes []int, n int, w confidence.Weights, right func(i int) float64) confidence.Interval {
	values, weights := make([][]float64, n), make([]confidence.Weights, n)
	for i, class := range classes {
		if w.At(i) == 0 {
			continue
		}
		values[class] = append(values[class], right(i))
		if w != nil {
			weights[class] = append(weights[class], w[i])
		}
	}
	var recalls []confidence.Interval
	for class := range values {
		if values[class] != nil {
			recalls = append(recalls, Binary.mean(values[class], weights[class]))
		}
	}
	return confidence.Average(recalls)
}

package parts

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/split"
)

// This file keeps the rule numerics.NarrowSample, for the runs that began with it.

// chooseNarrowly is like choose.
func (t *Table) chooseNarrowly() (picks []pick) {
	groups, read := t.narrowGroups(), int64(0)
	for _, g := range groups {
		read += int64(g.rows)
	}
	for _, g := range groups {
		picks = append(picks, pick{g, int(int64(g.rows) * int64(t.sampleSize()) / read)})
	}
	return picks
}

// narrowGroups returns the row groups that the sample is drawn from: the first, the last, others at even distances,
// and one for each class that the footers show in none of these.
func (t *Table) narrowGroups() (chosen []group) {
	const readPerUsed = 4 // they have at most so many times the rows of the sample, unless two of them have more
	all := t.trainingGroups()
	each := max(1, t.Len(split.Train)/len(all))
	size := t.sampleSize()
	n := max(2, (size+each-1)/each, min(len(all)/sampleShare, readPerUsed*size/each))
	n = min(n, len(all))
	isChosen, seen, first := make([]bool, len(all)), map[string]bool{}, map[string]int{}
	for k := range n {
		isChosen[k*(len(all)-1)/max(1, n-1)] = true
	}
	for i, g := range slices.Backward(all) {
		if s := t.bounds[g.part.Name][g.number]; s.known {
			for _, value := range [...]string{s.low, s.high} {
				first[value], seen[value] = i, seen[value] || isChosen[i]
			}
		}
	}
	for value, i := range first {
		isChosen[i] = isChosen[i] || !seen[value] && len(first) <= mostClasses
	}
	for i, g := range all {
		if isChosen[i] {
			chosen = append(chosen, g)
		}
	}
	return chosen
}

package parts

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// The positions of a row group belong to the splits in this order:
//
//	│ test │ validation │ training                    │
//
// Rows are held out of all row groups of a small table, and of some evenly spaced row groups of a large one. Otherwise
// each validation would read the whole table. If the table is sorted by its target, any row group may be the only one
// with some class, so all of them give rows. They also do with where, which may select rows of only a few.

const (
	fewestDonors = 32   // row groups that give held-out rows
	usualShare   = 0.25 // of its rows that such a row group gives at most, if they are of equal size
)

// draw returns how many rows each row group gives to a split, which gets a fraction of the rows that are not taken.
func (b *Binding) draw(groups []group, taken []int, fraction float64, order supply.Order) []int {
	drawn := make([]int, len(groups))
	if fraction == 0 {
		return drawn
	}
	stride := max(1, int(min(float64(len(groups)/fewestDonors), usualShare/fraction)))
	if order == supply.Sorted || b.Filtered {
		stride = 1
	}
	free := func(i int) int { return groups[i].rows - taken[i] }
	rows, given := 0, 0
	for lo := 0; lo < len(groups); lo += stride {
		hi := min(lo+stride, len(groups))
		donor := (lo + hi) / 2
		for i := lo; i < hi; i++ {
			rows += free(i)
			if free(i) > 2*free(donor) { // the last row group of a part may be small
				donor = i
			}
		}
		drawn[donor] = min(free(donor), int(math.Round(fraction*float64(rows)))-given)
		given += drawn[donor]
	}
	return drawn
}

// Rows is a sequence of samples of a [Set]: the training set followed by the validation set, or the test set.
type Rows struct {
	Set     *Set
	HeldOut int // the samples at the end that are the validation set

	stretches []stretch
	n         int
}

// A stretch is some consecutive samples, which have consecutive positions in a row group.
type stretch struct {
	start    int // the first sample
	n        int
	group    int
	position int
}

func (r *Rows) add(group, lo, hi int) {
	if lo < hi {
		r.stretches, r.n = append(r.stretches, stretch{r.n, hi - lo, group, lo}), r.n+hi-lo
	}
}

// Splits says which fractions of a table are held out. Parts that are named after a split take precedence over
// Validation, but not over Test.
type Splits struct {
	Test       float64 `json:"test,omitempty"`
	Validation float64 `json:"validation,omitempty"`
}

// split sets Train, Test and held.
func (s *Set) split(f Splits) error {
	var training []group
	for _, g := range s.groups {
		if g.part.Split == split.Train {
			training = append(training, g)
		}
	}
	if s.Binding.Len(split.Validation) > 0 {
		f.Validation = 0
	}
	tested := s.Binding.draw(training, make([]int, len(training)), f.Test, s.Order)
	validated := s.Binding.draw(training, tested, f.Validation, s.Order)
	s.Train, s.Test, s.held = &Rows{Set: s}, &Rows{Set: s}, make([]int, len(s.groups))
	validation := &Rows{}
	for i, g := range s.groups {
		s.held[i] = g.rows
		switch {
		case g.part.Split == split.Train:
			s.held[i] = tested[0] + validated[0]
			s.Test.add(i, 0, tested[0])
			validation.add(i, tested[0], s.held[i])
			s.Train.add(i, s.held[i], g.rows)
			tested, validated = tested[1:], validated[1:]
		case g.part.Split == split.Validation:
			validation.add(i, 0, g.rows)
		case f.Test == 0:
			s.Test.add(i, 0, g.rows)
		}
	}
	switch {
	case s.Train.n == 0:
		return errors.New("no rows remain for training")
	case f.Test > 0 && s.Test.n == 0, f.Validation > 0 && validation.n == 0:
		return fmt.Errorf("the table has only %d rows, too few to hold some out", s.Binding.Len(split.Train))
	}
	for _, v := range validation.stretches {
		s.Train.add(v.group, v.position, v.position+v.n)
	}
	s.Train.HeldOut = validation.n
	if s.Test.n == 0 {
		s.Test = nil
	}
	return nil
}

// Len returns the number of samples, including those whose rows are skipped.
func (r *Rows) Len() int { return r.n }

// from returns the rest of the stretch of sample i.
func (r *Rows) from(i int) stretch {
	s := r.stretches[sort.Search(len(r.stretches)-1, func(k int) bool { return r.stretches[k+1].start > i })]
	return stretch{i, s.n - (i - s.start), s.group, s.position + i - s.start}
}

// ID returns the ID of sample i: its position, plus the number of rows in the earlier row groups.
func (r *Rows) ID(i int) uint64 {
	s := r.from(i)
	return uint64(r.Set.groups[s.group].first + s.position)
}

// Spans returns the keys of all row groups, and which of them are for training.
func (s *Set) Spans() (all []record.Span) {
	isListed := map[groupName]bool{}
	for i, g := range s.groups {
		if isListed[g.name()] {
			continue
		}
		isListed[g.name()] = true
		span := record.Span{
			First: g.key(), Len: g.part.Rows[g.number], Held: s.held[i], Content: g.part.Content, Where: s.coding.Where,
		}
		if slices.ContainsFunc(g.part.Mixed[g.number], s.Binding.Periods.leavesOut) {
			span.Where += "; only some times"
		}
		all = append(all, span)
	}
	return all
}

// groupOf returns the row group of a sample ID, or of a row of the table.
func (s *Set) groupOf(id int) int {
	return sort.Search(len(s.groups)-1, func(k int) bool { return s.groups[k+1].first > id })
}

// Origins returns the part and the row number of the samples with some IDs, as in part-3.parquet:12.
func (s *Set) Origins(ids []uint64) map[uint64]string {
	origins, current := map[uint64]string{}, -1
	var rows []int // by position
	for _, id := range slices.Sorted(slices.Values(ids)) {
		i := s.groupOf(int(id))
		g := &s.groups[i]
		if g.slice.isScattered() { // only the part tells which rows it has
			origins[id] = g.String()
			continue
		}
		if i != current {
			current, rows = i, make([]int, g.rows)
			for row, position := range g.positions() {
				rows[position] = row
			}
		}
		origins[id] = fmt.Sprintf("%s:%d", g.part.Name, g.line()+g.slice.First+g.skipped+rows[int(id)-g.first])
	}
	return origins
}

// Groups returns the first sample in each row group.
func (r *Rows) Groups() (starts []int) {
	for _, s := range r.stretches {
		starts = append(starts, s.start)
	}
	return starts
}

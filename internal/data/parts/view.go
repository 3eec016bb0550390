package parts

import (
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// A View is some of the samples of [Rows], in their order. It implements [supply.Samples].
type View struct {
	Rows  *Rows
	Len   int
	Index func(i int) int // returns the index in Rows of sample i
}

// Supply returns the supply of a dataset that has the samples of the view.
func (v View) Supply() supply.Supply {
	s := v.Rows.Set
	layout := s.layout
	layout.Starts = v.Rows.Groups()
	return supply.Supply{Samples: v, Layout: layout, Versions: s, Cache: s}
}

// ReadAhead implements [supply.Samples]. It also keeps the row groups that are loaded in the cache.
func (v View) ReadAhead(lo, hi int) (isLoaded bool) {
	if lo >= hi {
		return true
	}
	isLoaded = true
	for first, last := v.Index(lo), v.Index(hi-1); first <= last; {
		at := v.Rows.from(first)
		if v.Rows.Set.cached(at) == "" {
			v.Rows.Set.begin(at)
			isLoaded = false
		}
		first += at.n
	}
	return isLoaded
}

// Origins implements [supply.Samples].
func (v View) Origins() map[uint64]string {
	ids := make([]uint64, v.Len)
	for i := range ids {
		ids[i] = v.Rows.ID(v.Index(i))
	}
	return v.Rows.Set.Origins(ids)
}

// Keys returns the keys of the samples. They are the same in every table that has their parts.
func (v View) Keys() record.List {
	s := v.Rows.Set
	list := record.List{Scheme: record.Positions, Where: s.coding.Where}
	list.Keys, list.Contents = make([]record.Key, v.Len), make([]record.Key, v.Len)
	for i := range v.Len {
		at := v.Rows.from(v.Index(i))
		g := &s.groups[at.group]
		list.Keys[i], list.Contents[i] = g.key()+record.Key(g.slice.First+g.skipped+at.position), g.part.Content
	}
	return list
}

// Screen implements [supply.Samples]. It fails if all samples are skipped. As for a table that is decoded whole, it
// reports on values only if the table was opened for an evaluation.
func (v View) Screen(ctx context.Context) (found supply.Screening, err error) {
	s := v.Rows.Set
	if !s.skips() && !s.evaluates() {
		return found, nil
	}
	found.Skipped = make([]bool, v.Len)
	marks := map[uint32]int{}
	err = v.each(ctx, split.Permutation(0, 0, v.Len), func(i int, rec []byte) {
		if isSkipped(rec) {
			found.Skipped[i] = true
			marks[markOf(rec)]++
		}
	})
	selected, invalid := v.Len-marks[unselectedMark], marks[invalidMark]
	switch {
	case err != nil:
		return found, err
	case selected == 0:
		return found, errNoneSelected
	case invalid == selected:
		return found, errors.New("all rows of this split are invalid")
	}
	if selected < v.Len {
		found.Notes.Note("where selects %d of %d rows", selected, v.Len)
	}
	if invalid > 0 {
		found.Notes.Warn("%d of %d rows are invalid, and are not scored", invalid, selected)
	}
	if s.evaluates() {
		found.Notes = append(found.Notes, s.reviewNotes()...)
	}
	return found, nil
}

var errNoneSelected = errors.New("where selects no row of this split (change where, or name only the files to use)")

// each calls visit with the record of each of some samples.
func (v View) each(ctx context.Context, samples []int, visit func(i int, rec []byte)) error {
	const together = 1 << 14
	b := v.NewBatch()
	for some := range slices.Chunk(samples, together) {
		if _, err := b.Load(ctx, some); err != nil {
			return err
		}
		for _, i := range some {
			visit(i, b.record(v.Rows, v.Index(i)))
		}
	}
	return nil
}

package step

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
)

// A step cannot afford a checksum of a whole sparse table. So a node keeps one for each row, and renews it with the
// row:
//
//   - A bit that flips in memory makes a row differ from its checksum. The node compares the rows that it has read before
//     it sends the header without which no rank applies their gradient. It compares the rows that it updates, and all
//     rows in a validation, in an audit, and before it saves or serves the state.
//   - An incorrect update makes the checksums differ from those of the other nodes. Their digest is part of WatchSum,
//     which the ranks compare before they apply the next gradient.
//
// The checksums follow from the weights, so they are neither stored nor sent.

// stateTable is the part of a State that belongs to a sparse table.
type stateTable struct {
	name   string
	width  int
	params []float32   // a part of State.params
	slots  [][]float32 // parts of the vectors of State.slots that belong to tables

	checksums []uint32 // of each row of params; meaningless unless isSummed
	digest    uint64   // the sum of weighted(row, checksum) over all rows
	isSummed  bool

	corruption error // found by an update, which cannot fail; every later check reports it
}

// weighted returns the term of a row in stateTable.digest. The factor is odd, so any other checksum gives another term.
func weighted(index, checksum uint32) uint64 { return (2*uint64(index) + 1) * uint64(checksum) }

// eachPart calls do with consecutive ranges of rows, which cover the table.
func (t *stateTable) eachPart(parallel ParallelFor, do func(lo, hi int)) {
	rows, each := len(t.params)/t.width, max(1, pieceLen/t.width)
	parallel((rows+each-1)/each, func(i int) { do(i*each, min((i+1)*each, rows)) })
}

// ensureChecksums computes the checksums, unless they are up to date.
func (t *stateTable) ensureChecksums(parallel ParallelFor) {
	if t.isSummed {
		return
	}
	if t.checksums == nil {
		t.checksums = pages.Make[uint32](len(t.params) / t.width)
	}
	var digest atomic.Uint64
	t.eachPart(parallel, func(lo, hi int) {
		kernel.RowChecksums(t.checksums[lo:hi], t.params[lo*t.width:hi*t.width], t.width)
		var part uint64
		for i := lo; i < hi; i++ {
			part += weighted(uint32(i), t.checksums[i])
		}
		digest.Add(part)
	})
	t.digest, t.isSummed = digest.Load(), true
}

// storeChecksums renews the checksums of some rows from their values in b. It returns the change of the digest.
func (t *stateTable) storeChecksums(b *rowBuffers, indices []uint32) (change uint64) {
	for i, checksum := range b.checksumsOf(b.params, t.width) {
		index := indices[i]
		change += weighted(index, checksum) - weighted(index, t.checksums[index])
		t.checksums[index] = checksum
	}
	return change
}

// forgetChecksums must be called when the weights of the tables are replaced.
func (s *State) forgetChecksums() {
	for i := range s.tables {
		s.tables[i].isSummed, s.tables[i].corruption = false, nil
	}
}

// copyChecksums gives dst the checksums of src, whose weights it has.
func copyChecksums(dst, src *State) {
	for i, from := range src.tables {
		if to := &dst.tables[i]; from.isSummed {
			to.checksums = append(to.checksums[:0], from.checksums...)
			to.digest, to.isSummed, to.corruption = from.digest, true, from.corruption
		}
	}
}

// CheckRows returns an error if a row that a contribution depends on differs from its checksum. For an update, these
// are the rows that it has read. An evaluation and a dispute keep no list of those, so all rows are checked.
func CheckRows(s *State, a *Attempt, c Contribution, parallel ParallelFor) error {
	if a.Kind == Evaluate || a.Dispute != nil {
		return CheckAllRows(s, parallel)
	}
	if c.Rows == nil {
		return nil
	}
	for i, sum := range c.Rows.sums {
		table, lists := &s.tables[i], sum.Used()
		table.ensureChecksums(parallel)
		errs := make([]error, len(lists))
		parallel(len(lists), func(k int) { errs[k] = table.check(lists[k]) })
		if err := cmp.Or(table.corruption, cmp.Or(errs...)); err != nil {
			return err
		}
	}
	return nil
}

// check returns an error if one of some rows differs from its checksum.
func (t *stateTable) check(rows []uint32) error {
	b := rowBufferPool.Get().(*rowBuffers)
	defer rowBufferPool.Put(b)
	for indices := range slices.Chunk(rows, rowsAtOnce(t.width)) {
		if err := t.gatherChecked(b, indices); err != nil {
			return err
		}
	}
	return nil
}

// gatherChecked copies some rows to b.params. It returns an error if one differs from its checksum.
func (t *stateTable) gatherChecked(b *rowBuffers, indices []uint32) error {
	b.stored = slices.Grow(b.stored[:0], len(indices))[:len(indices)]
	stored, checksums := b.stored, t.checksums
	for i, index := range indices { // a short loop waits for many cache misses at once
		stored[i] = checksums[index]
	}
	b.params = gatherRows(b.params, t.params, indices, t.width)
	if i := firstDifference(b.checksumsOf(b.params, t.width), stored); i >= 0 {
		return t.corrupt(int(indices[i]))
	}
	return nil
}

// firstDifference returns the first index at which two lists of the same length differ, or -1.
func firstDifference(a, b []uint32) int {
	for i := range a {
		if a[i] != b[i] {
			return i
		}
	}
	return -1
}

// CheckAllRows returns an error if any row of a sparse table differs from its checksum.
func CheckAllRows(s *State, parallel ParallelFor) error {
	for k := range s.tables {
		table := &s.tables[k]
		table.ensureChecksums(parallel)
		var corrupt atomic.Int64 // 1 plus the index of such a row
		table.eachPart(parallel, func(lo, hi int) {
			b := rowBufferPool.Get().(*rowBuffers)
			defer rowBufferPool.Put(b)
			computed := b.checksumsOf(table.params[lo*table.width:hi*table.width], table.width)
			if i := firstDifference(computed, table.checksums[lo:hi]); i >= 0 {
				corrupt.Store(int64(lo+i) + 1)
			}
		})
		if row := corrupt.Load(); row > 0 {
			return table.corrupt(int(row - 1))
		}
		if table.corruption != nil {
			return table.corruption
		}
	}
	return nil
}

func (t *stateTable) corrupt(row int) error {
	return fmt.Errorf("row %d of %s is corrupt", row, t.name)
}

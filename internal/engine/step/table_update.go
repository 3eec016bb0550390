package step

import (
	"cmp"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/rowsum"
)

// rowBuffers holds copies of some rows of a table, which fit in the L1 cache together.
type rowBuffers struct {
	params   []float32
	slots    [][]float32
	stored   []uint32 // checksums of the rows, as the table has them
	computed []uint32 // the result of checksumsOf
}

// checksumsOf returns the checksum of each of some rows. The result is valid until the next call.
func (b *rowBuffers) checksumsOf(rows []float32, width int) []uint32 {
	b.computed = slices.Grow(b.computed[:0], len(rows)/width)[:len(rows)/width]
	kernel.RowChecksums(b.computed, rows, width)
	return b.computed
}

var rowBufferPool = sync.Pool{New: func() any { return new(rowBuffers) }}

// rowsAtOnce returns the number of rows that are copied to rowBuffers at a time.
func rowsAtOnce(width int) int { return max(1, 2048/width) }

// gatherRows copies rows of a table to the memory of dst, and returns the copy.
func gatherRows(dst, table []float32, indices []uint32, width int) []float32 {
	dst = slices.Grow(dst[:0], len(indices)*width)[:len(indices)*width]
	kernel.GatherRows(dst, table, indices, width)
	return dst
}

// updateTables applies the mean gradients of the sparse tables.
func (t *Task) updateTables(s *State, a *Attempt, means [][]rowsum.Rows, parallel ParallelFor) {
	for i, parts := range means {
		table, optimizer := &s.tables[i], t.TableOptimizers[i].ForShare(t.scheme.shareOfUpdate(t, a))
		rate := t.reducedRate(s, t.RateOf(optimizer, s.Step)) * t.rateFactor(s)
		table.ensureChecksums(parallel)
		rule := func(params, grads []float32, slots [][]float32) {
			optimizer.UpdateRows(rate, params, grads, slots, t.updatesBefore(s))
		}
		changes, errs := make([]uint64, len(parts)), make([]error, len(parts))
		parallel(len(parts), func(k int) { changes[k], errs[k] = table.update(parts[k], rule) })
		for k, change := range changes {
			table.digest += change
			table.corruption = cmp.Or(table.corruption, errs[k])
		}
	}
}

// rowRule applies an optimizer to some rows.
type rowRule func(params, grads []float32, slots [][]float32)

// update gathers the rows of a gradient from the weights and the optimizer state, calls rule on them, and stores them
// with their new checksums. It returns the change of stateTable.digest, and an error if a row was corrupt before. That
// can be a row which only other ranks have read.
func (t *stateTable) update(mean rowsum.Rows, rule rowRule) (change uint64, corruption error) {
	b := rowBufferPool.Get().(*rowBuffers)
	defer rowBufferPool.Put(b)
	b.slots = slices.Grow(b.slots[:0], len(t.slots))[:len(t.slots)]
	grads := mean.Values
	for indices := range slices.Chunk(mean.Indices, rowsAtOnce(t.width)) {
		corruption = cmp.Or(corruption, t.gatherChecked(b, indices))
		for k, slot := range t.slots {
			b.slots[k] = gatherRows(b.slots[k], slot, indices, t.width)
		}
		rule(b.params, grads[:len(b.params)], b.slots)
		grads = grads[len(b.params):]

		kernel.ScatterRows(t.params, b.params, indices, t.width)
		for k, slot := range t.slots {
			kernel.ScatterRows(slot, b.slots[k], indices, t.width)
		}
		change += t.storeChecksums(b, indices)
	}
	return change, corruption
}

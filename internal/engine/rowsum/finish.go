package rowsum

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// spoiler is added to the total of Finish if a message or the memory is corrupt. Any odd number would do.
const spoiler = 0x9e3779b97f4a7c15

// Finish divides the totals of all ranks by a divisor, as exact.Finish does. It returns the rows of the mean that are
// not zero, in several parts, which are valid until the next Finish. The rows of a part ascend, which saves an update
// most of its misses of the TLB.
//
// messages is nil if this rank is alone. Otherwise there is one for each rank, this one included. Each begins with the
// result of that rank's Append, which Finish removes from it.
//
// Unless a bit has flipped or a grid has overflowed, total is the sum of the Ints of all ranks.
func (s *Sum) Finish(messages [][]byte, divisor float64, parallel ParallelFor) (mean []Rows, total uint64) {
	received := make([][stripes][]byte, len(messages))
	for rank := range messages {
		received[rank], messages[rank] = cutStripes(messages[rank])
	}
	var sums [stripes]uint64
	parallel(stripes, func(i int) {
		w := s.takeWorkspace()
		defer s.putBack(w)
		if messages == nil {
			sums[i] = s.finishOwn(w, i, divisor)
		} else {
			sums[i] = s.locate(w, i, received)
			sums[i] += s.merge(w, i, divisor)
		}
		dropZeros(&s.mean[i], s.width)
	})
	for _, sum := range sums {
		total += sum
	}
	return s.mean[:], total
}

// finishOwn is Finish for stripe i of a rank that is alone.
func (s *Sum) finishOwn(w *workspace, i int, divisor float64) (total uint64) {
	own, mean := &s.stripes[i].totals, &s.mean[i]
	w.mean = resize(w.mean, len(own.Values))
	total = s.divide(w.mean, own.Values, divisor)

	var order []uint32
	mean.Indices, order = w.sort(mean.Indices, own.Indices, i, s.tableRows)
	mean.Values = resize(mean.Values, len(order)*s.width)
	kernel.GatherRows(mean.Values, w.mean, order, s.width)
	if !isSorted(own.Indices, mean.Indices, order) {
		total += spoiler
	}
	return total + own.indexSum - sumOf(mean.Indices)
}

// locate decodes stripe i of all ranks into w.received, and sets the indices of the mean. Each received row then has
// its position in the mean. The result is 0 unless a message is corrupt.
func (s *Sum) locate(w *workspace, i int, received [][stripes][]byte) (spoiled uint64) {
	w.reset(s.tableRows)
	w.received = resize(w.received, len(received))
	for rank := range received {
		m := &w.received[rank]
		if !s.decode(m, i, received[rank][i]) {
			m.rows, m.indexSum = m.rows[:0], 0
			spoiled += spoiler
		}
		for _, r := range m.rows {
			w.add(r.Row)
		}
	}
	indices := w.number(s.mean[i].Indices, i)
	s.mean[i].Indices = indices
	for _, m := range w.received {
		var indexSum uint64
		for k := range m.rows {
			position := w.rank(m.rows[k].Row)
			m.rows[k].Row = position
			indexSum += uint64(indices[position])
		}
		if indexSum != m.indexSum {
			spoiled += spoiler
		}
	}
	return spoiled
}

// merge adds up the rows that locate has found, and sets the values of the mean of stripe i.
func (s *Sum) merge(w *workspace, i int, divisor float64) (total uint64) {
	mean, rowsAtOnce := &s.mean[i], s.rowsAtOnce()
	mean.Values = resize(mean.Values, len(mean.Indices)*s.width)
	for rank := range w.received {
		w.received[rank].left = w.received[rank].rows
	}
	var first uint32
	for values := range slices.Chunk(mean.Values, rowsAtOnce*s.width) {
		w.totals = resize(w.totals, len(values))
		clear(w.totals)
		for rank := range w.received {
			m := &w.received[rank]
			m.left = kernel.AddPackedRows(w.totals, first, m.bytes, m.left, s.width)
		}
		total += s.divide(values, w.totals, divisor)
		first += uint32(rowsAtOnce)
	}
	for rank := range w.received {
		w.received[rank].bytes = nil // or an idle workspace would keep the whole header alive
	}
	return total
}

// divide converts totals to their means, and returns the sum of the totals.
func (s *Sum) divide(means []float32, totals []float64, divisor float64) uint64 {
	return exact.Finish(means, totals, 0, []exact.Window{{Hi: len(means)}}, []int16{s.exponent}, s.bits, divisor)
}

// dropZeros removes the rows whose values are all zero.
func dropZeros(r *Rows, width int) {
	kept := 0
	for i, index := range r.Indices {
		row := r.Values[i*width:][:width]
		if isZero(row) {
			continue
		}
		if kept < i {
			r.Indices[kept] = index
			copy(r.Values[kept*width:], row)
		}
		kept++
	}
	r.Indices, r.Values = r.Indices[:kept], r.Values[:kept*width]
}

func isZero(row []float32) bool {
	// Many values of a quantized row are zero, so a branch on a single one would often be mispredicted.
	some := math.Float32bits(row[0]) | math.Float32bits(row[len(row)/2]) | math.Float32bits(row[len(row)-1])
	return some<<1 == 0 && !slices.ContainsFunc(row, func(x float32) bool { return x != 0 })
}

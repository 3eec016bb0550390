package step

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/compute/rowset"
	"github.com/dlnode/dlnode/internal/engine/rowsum"
	"github.com/dlnode/dlnode/nn"
)

// The table of an embedding with sparse: true costs only the rows that a step uses. It has no elements in the summed
// vector, only a grid. Its rows take a way of their own, beside that vector:
//
//	                dense tensors                       sparse tables
//	gradient        one vector                          nn.RowGradient
//	sum of a rank   exact.Sum                           rowsum.Sum
//	exchange        the vector of the all-reduce        attached to the header, which reaches all ranks
//	update          optim.Update                        table_update.go
//	checksums       all weights, in every step          one for each row: table_checksums.go

// Gradient is the mean gradient of an update.
type Gradient struct {
	Dense  []float32       // the summed vector
	Tables [][]rowsum.Rows // for each sparse table, the rows that are not zero, in one or more parts

	Carried []float32 // what else the update of a program needs, also in an evaluation: see traced.Shared.Carried

	fetch fetcher // if not nil, Dense is undefined and Carried is nil: see OnHost
}

// A fetcher copies the outcome of an attempt from a device.
type fetcher func(dense []float32) (carried []float32, err error)

// tables returns the sparse tables of the trained model.
func (t *Task) tables() []nn.SparseTable {
	if t.Trained == nil { // a Drill has no model
		return nil
	}
	return t.Trained.SparseTables()
}

// maxRows returns the most rows of a table that some samples use.
func maxRows(table nn.SparseTable, samples int) int {
	return int(min(int64(table.Shape[0]), int64(samples)*int64(table.Lookups)))
}

// RowSums is what a rank has summed of the sparse tables in an attempt. A task without such tables has nil.
type RowSums struct {
	task    *Task
	sums    []*rowsum.Sum // by table
	encoded []byte        // of all sums; empty if the rank is alone
}

func newRowSums(t *Task) *RowSums {
	if len(t.tables()) == 0 {
		return nil
	}
	r := &RowSums{task: t}
	for _, table := range t.tables() {
		r.sums = append(r.sums, rowsum.New(table.Shape[0], table.Shape[1], MostUnits(t)))
	}
	return r
}

// reset empties the sums for an update.
func (r *RowSums) reset(a *Attempt) {
	for i, table := range r.task.tables() {
		r.sums[i].Reset(a.GradExps[table.Index])
	}
}

// encode encodes the complete sums, unless there is no rank to send them to.
func (r *RowSums) encode(a *Attempt, parallel ParallelFor) {
	r.encoded = r.encoded[:0]
	if a.Alone {
		return
	}
	for _, sum := range r.sums {
		r.encoded = sum.Append(r.encoded, parallel)
	}
}

// ints returns the sum mod 2^64 of the integers of all tables. r may be nil.
func (r *RowSums) ints() (ints uint64) {
	if r == nil {
		return 0
	}
	for _, sum := range r.sums {
		ints += sum.Ints()
	}
	return ints
}

// noteSeen stores the largest exponent of each table among those of all tensors. r may be nil.
func (r *RowSums) noteSeen(seen []int16) {
	if r == nil {
		return
	}
	for i, table := range r.task.tables() {
		seen[table.Index] = r.sums[i].Seen()
	}
}

// attach returns what a rank sends in place of its header, in a task with sparse tables: the encoded sums, the header,
// and the length of the header in 4 bytes. r is nil unless the attempt is an update. The result is valid until the next
// attempt begins.
func (r *RowSums) attach(header []byte) []byte {
	b := header
	if r != nil {
		r.encoded = slices.Grow(r.encoded, len(header)+4)
		b = append(r.encoded, header...)
	}
	return binary.LittleEndian.AppendUint32(b, uint32(len(header)))
}

// detach is the inverse of attach. Of invalid bytes it returns an empty header, which Judge rejects.
func detach(b []byte) (header, encoded []byte) {
	end := len(b) - 4
	if end < 0 || uint64(binary.LittleEndian.Uint32(b[end:])) > uint64(end) {
		return nil, nil
	}
	start := end - int(binary.LittleEndian.Uint32(b[end:]))
	return b[start:end:end], b[:start]
}

// AttachedRowBytes returns how many bytes are rows of sparse tables in a result of [EncodeHeader], or in its last part.
func AttachedRowBytes(t *Task, b []byte) int {
	if len(t.tables()) == 0 {
		return 0
	}
	_, encoded := detach(b)
	return len(encoded)
}

// attachedLen returns the most bytes that attach adds to a header.
func (t *Task) attachedLen() (n int64) {
	for _, table := range t.tables() {
		n += 4 + rowsum.MaxEncoded(maxRows(table, t.Plan.Global), table.Shape[1])
	}
	return n
}

// checkAttachedLen returns an error if the rows of a step may be too many for a header.
func (t *Task) checkAttachedLen() error {
	const most = math.MaxInt32 / 2
	if n := t.attachedLen(); n > most {
		const text = "a step may use %.1f GB of the rows of embeddings with sparse: true, but the limit is %.1f GB " +
			"(use a smaller batch, or set sparse: false)"
		return t.Job.Blame("batch.global", fmt.Errorf(text, float64(n)/1e9, most/1e9))
	}
	return nil
}

// Reduced is the outcome of the all-reduce of an attempt.
type Reduced struct {
	Headers [][]byte // by rank
	Total   uint64   // the sum mod 2^64 of all integers in the totals
	Mean    Gradient // of an update
}

// CompleteReduce returns the outcome of an all-reduce to which this rank has contributed c. In a task with sparse
// tables, it sums the rows that came with the headers. The result is valid until the next attempt begins.
func CompleteReduce(t *Task, a *Attempt, c Contribution, headers [][]byte, total uint64, parallel ParallelFor) Reduced {
	r := Reduced{Headers: headers, Total: total, Mean: Gradient{Dense: c.Mean, Carried: c.carried, fetch: c.fetch}}
	if c.fetch != nil && a.Kind == Update { // no total has left the device
		r.Total = c.Grad.Ints()
	}
	if len(t.tables()) == 0 {
		return r
	}
	r.Headers = make([][]byte, len(headers))
	encoded := make([][]byte, len(headers))
	for rank, b := range headers {
		r.Headers[rank], encoded[rank] = detach(b)
	}
	if a.Kind != Update {
		return r
	}
	if a.Alone {
		encoded = nil
	}
	for _, sum := range c.Rows.sums {
		mean, ints := sum.Finish(encoded, t.scheme.divisor(t, a), parallel)
		r.Mean.Tables, r.Total = append(r.Mean.Tables, mean), r.Total+ints
	}
	return r
}

// rowGradient returns the gradient of sparse table i from the worker's last pass.
func (w *worker) rowGradient(i int) rowsum.Rows {
	g := w.ws.RowGradient(i)
	return rowsum.Rows{Indices: g.Rows, Values: g.Values}
}

// addRows adds the gradient of sparse table i in the current unit to the engine's sum.
func (w *worker) addRows(i int, gradient rowsum.Rows) {
	w.timed(&w.roundTime, func() { w.noteExcess(w.engine.rows.sums[i].Add(gradient, &w.rowScratch)) })
}

// accumulateRows adds the row gradients of the last pass to those of the current virtual worker.
func (w *worker) accumulateRows() {
	for i := range w.virtual.rows {
		sum, gradient := &w.virtual.rows[i], w.rowGradient(i)
		positions := sum.Locate(gradient.Indices)
		kernel.AddToRows(sum.Values, gradient.Values, positions, sum.Width)
	}
}

// contributeRows is worker.contribute for the sparse tables. Each row is quantized on its own. The mean of these rows
// is not quantized again, because no rank sends it.
func (w *worker) contributeRows(unit int) {
	for i := range w.virtual.rows {
		sum := &w.virtual.rows[i]
		q := rowQuantizing{sum, w.task.tableNoise(w.attempt.Step, unit, i)}
		division := w.scratch.Dynamic(6 * kernel.PassCost(len(sum.Values)))
		kernel.Share(&w.scratch, division, len(sum.Indices), q, rowQuantizing.quantize)
		if !w.checking {
			w.addRows(i, sum.Rows)
		}
	}
}

// rowQuantizing holds the arguments of the loop of worker.contributeRows.
type rowQuantizing struct {
	rows  *rowset.Set[float32]
	noise rng.Stream
}

// quantize quantizes rows [first, end).
func (q rowQuantizing) quantize(s *kernel.Scratch, first, end int) {
	width := q.rows.Width
	kernel.QuantizeRows(s, q.rows.Values[first*width:end*width], q.rows.Indices[first:end], width, q.noise)
}

// rowSumBytes returns an upper bound of the memory of a rank's RowSums.
func (t *Task) rowSumBytes() (n int64) {
	for _, table := range t.tables() {
		n += rowsum.Bytes(maxRows(table, t.Plan.Global), table.Shape[1])
		n += rowsum.WorkspaceBytes(table.Shape[0], table.Shape[1])
	}
	return n
}

// exchangedRowBytes estimates the most memory for the encoded rows in a cluster of some nodes. A node has those of all
// ranks as it has received them, and as frames that wait to be sent or have arrived early. It has its own twice more.
func (t *Task) exchangedRowBytes(nodes int) (n int64) {
	for _, table := range t.tables() {
		each := maxRows(table, (t.Plan.Global+nodes-1)/nodes)
		n += int64(2*nodes+2) * rowsum.MaxEncoded(each, table.Shape[1])
	}
	return n
}

package step

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// FuzzHeader decodes the header of a peer twice: as one with every optional section, and as that of one of three
// ranks, on which the judge decides.
func FuzzHeader(f *testing.F) {
	const tensors, metrics, sums, groups, units = 2, 2, 2 * fewSums, 3, 4
	for _, sparse := range []bool{false, true} {
		h := header{GradSeen: nothingSeen(tensors), ScalarSeen: nothingSeen(metrics)}
		b := findings{skipped: 1, digests: []supply.Digest{{Group: 2, Value: 7}}}.append(h.append(nil))
		b = costs{first: 1, values: []uint16{5, 6}}.append(b)
		b = appendSums(b, append(make([]float64, sums-2), 3, 1e9), sparse)
		if err := h.parse(b, tensors, metrics, sums, groups, make([]uint16, units)); err != nil {
			f.Fatal(err)
		}
		f.Add((*RowSums)(nil).attach(b))
	}

	task := simTask(f)
	a := NextAttempt(task, task.Start())
	c := Contribution{Grad: exact.NewSum(task.windows, 1), Scalars: task.newScalars(a.Kind, 1)}
	c.Grad.Reset(a.GradExps)
	idle := EncodeHeader(task, a, c, Checksums{}, 0, 0, 0)
	c.Count, c.IDSum = (&judge{task: task, attempt: a}).plannedSamples()
	busy := EncodeHeader(task, a, c, Checksums{}, 0, 0, 0)
	decide := func(b []byte) *Verdict { return Judge(task, a, AnonymousView(3), nil, [][]byte{idle, b, idle}, 0) }
	if vd := decide(busy); vd.OutOfSync != nil || vd.Fatal != nil {
		f.Fatalf("the seed is rejected: %+v", vd)
	}
	f.Add(busy)

	fuzz.Run(f, func(t *testing.T, b []byte) {
		decide(b)
		var h header
		b, _ = detach(b)
		if h.parse(b, tensors, metrics, sums, groups, make([]uint16, units)) != nil {
			return
		}
		if again := h.found.append(h.append(nil)); !slices.Equal(again, b[:len(again)]) {
			t.Errorf("the header is encoded as %x", again)
		}
		for i := range h.Scalars {
			if i < 0 || i >= sums {
				t.Errorf("sum %d of %d", i, sums)
			}
		}
	})
}

// FuzzLoan takes any bytes, with the right checksum, for the samples that a peer lends.
func FuzzLoan(f *testing.F) {
	task := changedTask(f, testjobs.Stopping, withShards)
	request := LoanRequest{Kind: Update}
	lent := must(task.Lend(f.Context(), allShards(task), request))(f)
	f.Add(lent[:len(lent)-crc32.Size])

	mb := request.microbatch()
	data, indices := task.samplesOf(mb, nil)
	x, y := make([]float32, data.Info().InputLen()), make([]float32, data.Info().Target)
	fuzz.Run(f, func(t *testing.T, b []byte) {
		b = binary.LittleEndian.AppendUint32(slices.Clip(b), loanChecksum(mb, b))
		borrowed, err := task.decodeLoan(mb, data, indices, b)
		if err != nil {
			return
		}
		for _, i := range indices {
			if _, err := borrowed.Read(i, x, y); err != nil && err != supply.ErrSkipped {
				t.Errorf("sample %d: %v", i, err)
			}
		}
	})
}

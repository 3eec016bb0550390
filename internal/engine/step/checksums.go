package step

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/train/report"
)

// Checksums are compared between replicas in their headers. Together they cover the whole state. They detect bit flips, not tampering.
// Of a sparse table they cover the checksums of the rows, which CheckRows and CheckAllRows compare with the weights.
type Checksums struct {
	Watch uint64 // WatchSum, in every header
	Audit uint64 // AuditSum, before a checkpoint is written and in every audit; else 0
}

// ChecksumsOf returns both checksums of a state.
func ChecksumsOf(s *State, parallel ParallelFor) Checksums {
	return Checksums{WatchSum(s, parallel), AuditSum(s, parallel)}
}

// IsIntact reports whether a state has the given checksums, and each row of its sparse tables its own.
// It moves the state off a device, since the caller then reads the vectors.
func IsIntact(s *State, sums Checksums, parallel ParallelFor) bool {
	s.willWrite()
	return ChecksumsOf(s, parallel) == sums && CheckAllRows(s, parallel) == nil
}

// watchBlocks is the number of blocks into which WatchSum divides the optimizer state and the best weights. It covers one per state change.
const watchBlocks = 16

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WatchSum returns a checksum of all parameters, the metadata of the state, and one block of the rest. It covers all parameters because
// gradients are computed from them: a flipped bit is detected before such a gradient is applied. A flipped bit in the optimizer state
// affects only the node's own parameters, at the next update.
// The exception is State.watchedSlots, which are also covered fully.
func WatchSum(s *State, parallel ParallelFor) uint64 {
	crc := s.checksum(parallel, s.watchedVectors())
	small := uint32(0)
	for _, e := range [][]int16{s.GradExps, s.TrainExps, s.EvalExps} {
		small = crc32.Update(small, castagnoli, tensors.Bytes(e))
	}
	small = crc32.Update(small, castagnoli, tensors.Bytes(s.Running))
	small = crc32.Update(small, castagnoli, tensors.Bytes([]uint64{s.Transition, s.Step, s.Samples, s.Repeats, s.Skipped, uint64(len(s.History))}))
	small = crc32.Update(small, castagnoli, []byte(s.Next))
	small = crc32.Update(small, castagnoli, tensors.Bytes([]report.Number{s.Stopping.Best}))
	small = crc32.Update(small, castagnoli, tensors.Bytes([]uint64{uint64(s.Stopping.BestEpoch), uint64(s.Stopping.Wait), uint64(s.Stopping.Stopped), uint64(len(s.best))}))
	if s.Absent > 0 {
		small = crc32.Update(small, castagnoli, tensors.Bytes([]uint64{s.Absent}))
	}
	if s.BaseIsBest {
		small = crc32.Update(small, castagnoli, []byte{1})
	}
	if p := s.Plateau; p != (plateau{}) {
		small = crc32.Update(small, castagnoli, tensors.Bytes([]report.Number{p.Best}))
		small = crc32.Update(small, castagnoli, tensors.Bytes([]uint64{uint64(p.Epoch), uint64(p.Wait), uint64(p.Cooldown), uint64(p.Count)}))
	}
	small = s.Feed.checksum(small)
	for i := range s.tables {
		s.tables[i].ensureChecksums(parallel)
		small = crc32.Update(small, castagnoli, tensors.Bytes([]uint64{s.tables[i].digest}))
	}
	if s.Transition%watchBlocks == 0 {
		small = s.historyChecksum(small)
	}
	return uint64(crc) | uint64(small)<<32
}

// watchedVectors returns the parts of the vectors that WatchSum covers.
func (s *State) watchedVectors() [][]float32 {
	block := int(s.Transition % watchBlocks)
	vectors := [][]float32{s.params[:s.dense]}
	if s.stability != nil {
		vectors = append(vectors, s.stability)
	}
	for _, slot := range s.watchedSlots {
		vectors = append(vectors, s.slots[slot])
	}
	for _, v := range append(s.slots[:s.denseSlots:s.denseSlots], s.best[:min(s.dense, len(s.best))]) {
		vectors = append(vectors, v[len(v)*block/watchBlocks:len(v)*(block+1)/watchBlocks])
	}
	return vectors
}

// AuditSum returns a checksum of the optimizer state, the other vectors and the history. It is never 0.
func AuditSum(s *State, parallel ParallelFor) uint64 {
	crc := s.checksum(parallel, append(slices.Concat(s.slots, s.periodStart), s.best))
	return uint64(crc) | uint64(s.historyChecksum(0)|1)<<32
}

// historyChecksum updates crc with the history, which begins with the results of the base.
func (s *State) historyChecksum(crc uint32) uint32 {
	crc = crc32.Update(crc, castagnoli, tensors.Bytes(s.Base))
	for _, e := range s.History {
		crc = crc32.Update(crc, castagnoli, tensors.Bytes([]uint64{uint64(e.Epoch), e.Step, e.Samples}))
		for _, v := range [][]report.Number{e.Train, e.Validation, {e.LR}} {
			crc = crc32.Update(crc, castagnoli, tensors.Bytes(v))
		}
		for _, row := range e.Confusion {
			crc = crc32.Update(crc, castagnoli, tensors.Bytes(row))
		}
	}
	return s.periodsChecksum(crc)
}

// FastDigest returns a digest of a state whose checksums are known. All nodes wait for it when
// the view changes, and SHA-256 would take up to 200 ms for 100 MB.
func FastDigest(s *State, w Checksums) (d [32]byte) {
	for i, x := range [...]uint64{w.Watch, w.Audit, uint64(s.historyChecksum(0)), s.Transition} {
		binary.LittleEndian.PutUint64(d[8*i:], x)
	}
	return d
}

// Checksum returns the CRC of the CRCs of all pieces of the vectors.
func Checksum(parallel ParallelFor, vectors [][]float32) uint32 {
	var pieces [][]float32
	for _, v := range vectors {
		pieces = slices.AppendSeq(pieces, slices.Chunk(v, pieceLen))
	}
	crcs := make([]uint32, len(pieces))
	const cachedPieces = 32 // with more, a step displaces the state from the caches
	sum := kernel.CRC32C
	if len(pieces) > cachedPieces {
		sum = kernel.CRC32CFar
	}
	parallel(len(pieces), func(i int) { crcs[i] = sum(0, tensors.Bytes(pieces[i])) })
	return crc32.Checksum(tensors.Bytes(crcs), castagnoli)
}

// CopyWithChecksum copies src to dst and returns its Checksum, in one pass.
func CopyWithChecksum(parallel ParallelFor, dst, src []float32) uint32 {
	crcs := make([]uint32, (len(src)+pieceLen-1)/pieceLen)
	inPieces(parallel, 0, len(src), func(lo, hi int) {
		copy(dst[lo:hi], src[lo:hi])
		crcs[lo/pieceLen] = kernel.CRC32C(0, tensors.Bytes(dst[lo:hi]))
	})
	return crc32.Checksum(tensors.Bytes(crcs), castagnoli)
}

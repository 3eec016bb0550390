package batches

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/zeebo/blake3"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A Part is the values of some consecutive samples of a batch. A sample has an equal share of the elements of each
// tensor, rounded up, as far as the elements last.
type Part struct {
	Batch *Batch
	Index int
}

// An Extent is a range of bytes in the file of a block.
type Extent struct {
	Block          uint64 // its first batch
	Offset, Length int64
}

// ErrDeleted reports a batch that the writer no longer has, since a checkpoint on its machine covers that batch.
var ErrDeleted = errors.New("the writer has deleted it, since it has a later checkpoint")

// HeadBytes returns about the memory of a batch that has got no part since it was decoded.
func (b *Batch) HeadBytes() int64 {
	if b.partHashes == nil && b.Samples > 0 {
		return int64(len(b.Program)) + Part{b, 0}.Bytes()
	}
	return int64(len(b.Program) + len(b.partHashes))
}

// Parts returns the parts that have the samples from lo to hi-1.
func (b *Batch) Parts(lo, hi int) (parts []Part) {
	for hi = min(hi, b.Samples); lo < hi; lo = (lo/b.partSamples + 1) * b.partSamples {
		parts = append(parts, Part{b, lo / b.partSamples})
	}
	return parts
}

// HasArrived reports whether the batch has the part.
func (p Part) HasArrived() bool { return p.Batch.parts[p.Index].Load() != nil }

// Missing deletes the parts that have arrived from a list, and returns the rest.
func Missing(parts []Part) []Part { return slices.DeleteFunc(parts, Part.HasArrived) }

// partBytes returns the length of a full part of a tensor.
func (b *Batch) partBytes(s program.Shape) int {
	return (s.Len() + b.Samples - 1) / b.Samples * s.Type.Size() * min(b.partSamples, b.Samples)
}

// Extents returns where the block has the part of each tensor.
func (p Part) Extents() []Extent {
	b := p.Batch
	extents, start := make([]Extent, len(b.shapes)), b.place.Offset
	for k, s := range b.shapes {
		lo, hi := min(p.Index*b.partBytes(s), s.Bytes()), min((p.Index+1)*b.partBytes(s), s.Bytes())
		extents[k] = Extent{b.place.Block, start + int64(lo), int64(hi - lo)}
		start += int64(s.Bytes())
	}
	return extents
}

// Bytes returns the length of its values.
func (p Part) Bytes() (n int64) {
	for _, e := range p.Extents() {
		n += e.Length
	}
	return n
}

// cut returns the bytes of the Extents in a block.
func (p Part) cut(block []byte) (values [][]byte) {
	for _, e := range p.Extents() {
		values = append(values, block[e.Offset:][:e.Length])
	}
	return values
}

// Fill verifies the bytes of the Extents, and adds them to the batch, which shares their memory.
func (p Part) Fill(values [][]byte) error {
	if hash := p.Batch.hashOfPart(values); !bytes.HasPrefix(p.Batch.partHashes[p.Index*len(hash):], hash[:]) {
		return errCorrupt
	}
	return p.keep(values)
}

func (b *Batch) hashOfPart(values [][]byte) Hash {
	h := sha256.New()
	if b.usesBLAKE3 {
		h = blake3.New()
	}
	for _, some := range values {
		h.Write(some)
	}
	return Hash(h.Sum(nil))
}

// keep adds intact values to the batch, if they are valid.
func (p Part) keep(values [][]byte) error {
	b := p.Batch
	for k, s := range b.shapes {
		if s.Type == program.Bool && slices.ContainsFunc(values[k], func(value byte) bool { return value > 1 }) {
			return fmt.Errorf("its tensor %d has a bool other than 0 and 1", k)
		}
	}
	if b.layout.HasWeights {
		last := len(values) - 1
		t := b.shapes[last].Type
		for i := range len(values[last]) / t.Size() {
			var w [1]float32
			readRow(w[:], values[last], t, i, 1)
			if !(w[0] >= 0 && w[0] <= math.MaxFloat32) {
				const text = "the weight of sample %d is %v, want a finite number of at least 0"
				return fmt.Errorf(text, p.Index*b.partSamples+i, w[0])
			}
		}
	}
	b.parts[p.Index].Store(&values)
	return nil
}

// CopyValues fills dst from an offset in the bytes of a tensor, and with zeros after its end. The batch must have the
// parts with these bytes.
func (b *Batch) CopyValues(dst []byte, tensor, offset int) {
	s := b.shapes[tensor]
	for size := b.partBytes(s); len(dst) > 0 && offset < s.Bytes(); {
		values := b.parts[offset/size].Load()
		if values == nil {
			panic(fmt.Sprintf("batches: part %d of batch %d has not arrived", offset/size, b.Number))
		}
		n := copy(dst, (*values)[tensor][offset%size:])
		dst, offset = dst[n:], offset+n
	}
	clear(dst)
}

// WithoutParts returns the batch as a node first receives it.
func (b *Batch) WithoutParts() *Batch {
	head := *b
	head.parts = make([]atomic.Pointer[[][]byte], len(b.parts))
	return &head
}

// FillFrom takes the part from another copy of its batch.
func (p Part) FillFrom(other *Batch) { p.Batch.parts[p.Index].Store(other.parts[p.Index].Load()) }

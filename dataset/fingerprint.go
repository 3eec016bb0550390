package dataset

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"github.com/dlnode/dlnode/internal/compute/pages"
)

// fingerprinter hashes a dataset: first the description of the samples, then each record.
// All numbers are little-endian.
type fingerprinter struct {
	h   hash.Hash
	buf []byte // bytes not yet written to h
}

// newFingerprinter starts the hash of n samples. It includes the encoding, since equal bytes can stand for different values.
func newFingerprinter(encoding string, info Info, n int) *fingerprinter {
	f := &fingerprinter{h: sha256.New()}
	b := append([]byte("dlnode dataset 1\n"), encoding...)
	b = append(b, '\n')
	for _, d := range append([]int{n, info.Target, info.Classes, len(info.Input)}, info.Input...) {
		b = binary.LittleEndian.AppendUint64(b, uint64(d))
	}
	if info.Sequence {
		b = append(b, "sequence\n"...)
	}
	f.buf = b
	return f
}

// add replaces the buffer by b, which extends it. Hashing in large batches is faster.
func (f *fingerprinter) add(b []byte) {
	const enough = 32 << 10
	if f.buf = b; len(b) >= enough {
		f.flush()
	}
}

func (f *fingerprinter) flush() {
	f.h.Write(f.buf) // hash.Hash: never returns an error
	f.buf = f.buf[:0]
}

// floats adds one record of float32 values.
func (f *fingerprinter) floats(id uint64, x, y []float32) {
	f.buf = binary.LittleEndian.AppendUint64(f.buf, id)
	f.values(x)
	f.values(y)
	f.add(f.buf)
}

// values adds numbers. A long slice is hashed in place, without a copy.
func (f *fingerprinter) values(x []float32) {
	const many = 256
	if b, ok := pages.LittleEndian(x); ok && len(x) >= many {
		f.flush()
		f.h.Write(b)
		return
	}
	f.buf = appendFloats(f.buf, x...)
}

// weight adds the weight of the last record.
func (f *fingerprinter) weight(w float32) { f.add(appendFloats(f.buf, w)) }

func (f *fingerprinter) sum() (s [sha256.Size]byte) {
	f.flush()
	f.h.Sum(s[:0])
	return s
}

// raw adds one record of encoded values, given in two parts.
func (f *fingerprinter) raw(id uint64, first, second []byte) {
	b := binary.LittleEndian.AppendUint64(f.buf, id)
	b = append(b, first...)
	b = append(b, second...)
	f.add(b)
}

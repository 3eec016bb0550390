package dataset

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"

	"github.com/dlnode/dlnode/internal/format/floats"
)

// fingerprinter hashes a dataset: first the description of the samples, then each record.
// All numbers are little-endian.
type fingerprinter struct {
	*bufio.Writer // to h, since hashing in large batches is faster; writing to a hash never fails
	h             hash.Hash
}

// newFingerprinter starts the hash of n samples. It includes the encoding, since equal bytes can stand for different values.
func newFingerprinter(encoding string, info Info, n int) *fingerprinter {
	h := sha256.New()
	f := &fingerprinter{bufio.NewWriterSize(h, 32<<10), h}
	fmt.Fprintf(f, "dlnode dataset 1\n%s\n", encoding)
	for _, d := range append([]int{n, info.Target, info.Classes, len(info.Input)}, info.Input...) {
		f.record(uint64(d), nil, nil)
	}
	if info.Sequence {
		f.raw([]byte("sequence\n"))
	}
	return f
}

func (f *fingerprinter) raw(b []byte) { _, _ = f.Write(b) }

// record adds a number, such as the ID of a record, and encoded values in two parts.
func (f *fingerprinter) record(n uint64, first, second []byte) {
	f.raw(binary.LittleEndian.AppendUint64(f.AvailableBuffer(), n))
	f.raw(first)
	f.raw(second)
}

// floats adds float32 values.
func (f *fingerprinter) floats(x []float32) { f.raw(floats.Values{Float32: x}.Bytes()) }

func (f *fingerprinter) sum() [sha256.Size]byte {
	_ = f.Flush()
	return [sha256.Size]byte(f.h.Sum(nil))
}

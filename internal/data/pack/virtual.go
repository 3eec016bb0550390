package pack

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"github.com/dlnode/dlnode/internal/data/parallel"
)

// Virtual is a pack whose records are generated on demand. Its index is identical to the one that a Writer would produce for the
// same records and layout.
type Virtual struct {
	index    *Index
	sum      Sum
	files    map[string][]byte // index, ids, weights; nil for a file that is not needed
	payloads func(first int, dst [][]byte) error
	ids      []uint64 // nil if they are consecutive
}

// Records are the content of a Virtual pack.
type Records struct {
	IDs     []uint64                      // of all records
	Weights []float32                     // of all records; nil if there are none
	Payload func(i int, dst []byte) error // fills dst [Layout.Payload]; called from any goroutine
	Meta    []byte                        // JSON

	// Payloads, if not nil, replaces Payload. It fills the payloads of consecutive records at once.
	Payloads func(first int, dst [][]byte) error
}

// oneByOne is the default of Payloads.
func (r Records) oneByOne(first int, dst [][]byte) error {
	for i, payload := range dst {
		if err := r.Payload(first+i, payload); err != nil {
			return fmt.Errorf("record %d: %w", first+i, err)
		}
	}
	return nil
}

// NewVirtual returns a Virtual pack. It generates each record once, in parallel, to compute the checksums.
func NewVirtual(ctx context.Context, l Layout, from Records) (*Virtual, error) {
	if l.Varying {
		return nil, errors.New("the records of a virtual pack must have a fixed length")
	}
	x, err := l.index()
	if err != nil {
		return nil, err
	}
	if x.Records = len(from.IDs); x.Records == 0 {
		return nil, fmt.Errorf("zero records, want at least 1")
	}
	v := &Virtual{index: &x, payloads: from.Payloads, ids: from.IDs}
	if v.payloads == nil {
		v.payloads = from.oneByOne
	}
	if err := v.sumBlocks(ctx); err != nil {
		return nil, err
	}
	c := columns{ids: from.IDs, weights: from.Weights}
	if v.files, err = c.encode(&x, from.Meta); err != nil {
		return nil, err
	}
	if x.IDs == nil {
		v.ids = nil
	}
	v.sum = sha256.Sum256(v.files[IndexName])
	return v, nil
}

// sumBlocks sets the checksums of the blocks. If several cannot be made, it returns the error of the first.
func (v *Virtual) sumBlocks(ctx context.Context) error {
	x := v.index
	x.Blocks = make([]Sum, (x.Records-1)/x.PerBlock+1)
	buffers := newBuffers(x.blockBytes(0))
	sum := func(b int) (Sum, error) {
		buf := buffers.Get().(*[]byte)
		defer buffers.Put(buf)
		block := (*buf)[:x.blockBytes(b)]
		err := v.make(b, block)
		return sha256.Sum256(block), err
	}
	return parallel.Ordered(ctx, len(x.Blocks), sum, func(b int, s Sum) error {
		x.Blocks[b] = s
		return nil
	})
}

// make fills dst with block b.
func (v *Virtual) make(b int, dst []byte) error {
	first, size := b*v.index.PerBlock, v.index.Record
	payloads := make([][]byte, len(dst)/size)
	for i := range payloads {
		record := dst[i*size:][:size]
		binary.LittleEndian.PutUint64(record, v.id(first+i))
		payloads[i] = record[idSize:]
	}
	return v.payloads(first, payloads)
}

func (v *Virtual) id(i int) uint64 {
	if v.ids == nil {
		return v.index.FirstID + uint64(i)
	}
	return v.ids[i]
}

// Index returns the index. The caller must not modify it.
func (v *Virtual) Index() *Index { return v.index }

// Sum returns the SHA-256 of the index.
func (v *Virtual) Sum() Sum { return v.sum }

func (v *Virtual) String() string { return "a pack in memory" }

// Whole implements Source.
func (v *Virtual) Whole(_ context.Context, name string, limit int64, check func([]byte) error) ([]byte, error) {
	text := v.files[name]
	if text == nil {
		return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("%s: more than %d bytes", name, limit)
	}
	return bytes.Clone(text), check(text)
}

// Part implements Source for whole blocks.
func (v *Virtual) Part(_ context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	return v.index.fillBlocks(name, off, dst, check, v.make)
}

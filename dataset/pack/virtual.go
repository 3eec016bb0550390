package pack

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
)

// Virtual is a pack whose records are generated on demand. Its index is identical to the one that a Writer would produce for the
// same records and layout.
type Virtual struct {
	index   *Index
	sum     Sum
	files   map[string][]byte // index, ids, weights; nil for a file that is not needed
	payload func(i int, dst []byte) error
	ids     []uint64
}

// Records are the content of a Virtual pack.
type Records struct {
	IDs     []uint64                      // of all records
	Weights []float32                     // of all records; nil if there are none
	Payload func(i int, dst []byte) error // fills dst [Layout.Payload]; called from any goroutine
	Meta    []byte                        // JSON
}

// NewVirtual returns a Virtual pack. It generates each record once to compute the checksums.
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
	v := &Virtual{index: &x, payload: from.Payload, ids: from.IDs}
	x.Blocks = make([]Sum, (x.Records-1)/x.PerBlock+1)
	block := make([]byte, x.blockBytes(0))
	for b := range x.Blocks {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		part := block[:x.blockBytes(b)]
		if err := v.make(b, part); err != nil {
			return nil, err
		}
		x.Blocks[b] = sha256.Sum256(part)
	}
	c := columns{ids: from.IDs, weights: from.Weights}
	if v.files, err = c.encode(&x, from.Meta); err != nil {
		return nil, err
	}
	v.sum = sha256.Sum256(v.files[IndexName])
	return v, nil
}

// make fills dst with block b.
func (v *Virtual) make(b int, dst []byte) error {
	for i := b * v.index.PerBlock; len(dst) > 0; i++ {
		binary.LittleEndian.PutUint64(dst, v.ids[i])
		if err := v.payload(i, dst[idSize:v.index.Record]); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		dst = dst[v.index.Record:]
	}
	return nil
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

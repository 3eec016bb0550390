package batches

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// In a block of version 2, a batch is a list of typed tensors. Its hash covers only a head, which has the shapes and a
// hash of each part of the values. So a node can verify a part of the samples without having the others.

// typeCodes has the element types, in the order of their numbers in a block.
var typeCodes = []program.Type{
	program.Bool, program.Int8, program.Int32, program.Int64, program.Uint8, program.Uint32, program.Uint64,
	program.Float32, program.Float64,
}

// A cursor reads the fields of a block. After the end of its bytes, all numbers are 0.
type cursor struct {
	rest        []byte
	isTruncated bool
}

func (c *cursor) bytes(n int64) (field []byte) {
	if n < 0 || n > int64(len(c.rest)) {
		c.rest, c.isTruncated = nil, true
		return nil
	}
	field, c.rest = c.rest[:n], c.rest[n:]
	return field
}

func (c *cursor) number(bytes int64) int64 {
	var number [8]byte
	copy(number[:], c.bytes(bytes))
	return int64(binary.LittleEndian.Uint64(number[:]))
}

func (c *cursor) hash() (h Hash) {
	copy(h[:], c.bytes(int64(len(h))))
	return h
}

func (c *cursor) shape() (program.Shape, error) {
	code, rank := c.number(1), c.number(1)
	if code >= int64(len(typeCodes)) || rank > program.MaxRank {
		return program.Shape{}, fmt.Errorf("a tensor has the type %d and %d axes", code, rank)
	}
	shape, elements := typeCodes[code].Of(), int64(1)
	for range rank {
		dim := c.number(4)
		if elements *= max(1, dim); elements > program.MaxElements {
			return program.Shape{}, fmt.Errorf("a tensor has more than %d elements", program.MaxElements)
		}
		shape.Dims = append(shape.Dims, int(dim))
	}
	return shape, nil
}

// prefixBytes is the length of the two numbers that begin a batch: the lengths of its head and of its values.
const prefixBytes = 4 + 8

// decodeHead reads and verifies the head of a batch of version 2, whose values have some length.
func (b *Batch) decodeHead(head []byte, valueBytes int64) error {
	c := &cursor{rest: head}
	b.Previous, b.Hash = c.hash(), c.hash()
	if hashOf(b.Previous, c.rest) != b.Hash {
		return errCorrupt
	}
	label := c.bytes(labelBytes)
	if c.isTruncated {
		return errTruncated
	}
	encoding, err := b.decodeLabel(label, hasProgram|isForStep|usesBLAKE3, b.layout)
	if err != nil {
		return err
	}
	b.usesBLAKE3 = encoding&usesBLAKE3 != 0
	if b.partSamples = int(c.number(4)); b.partSamples < 1 {
		return errors.New("its parts have no samples")
	}
	b.shapes = make([]program.Shape, c.number(2))
	for i := range b.shapes {
		if b.shapes[i], err = c.shape(); err != nil {
			return err
		}
		valueBytes -= int64(b.shapes[i].Bytes())
	}
	if encoding&hasProgram != 0 {
		b.programHash = new(c.hash())
	}
	parts := (b.Samples + b.partSamples - 1) / b.partSamples
	b.partHashes = c.bytes(int64(parts) * sha256.Size)
	if c.isTruncated || len(c.rest) > 0 || valueBytes != 0 {
		return errors.New("its head or its values have another length than its shapes require")
	}
	b.parts = make([]atomic.Pointer[[][]byte], parts)

	switch {
	case b.Samples == 0:
		return nil
	case encoding&isForStep == 0:
		return b.checkColumns()
	case b.layout.HasWeights:
		return errors.New("it has the tensors of a step, but the job has a column of weights")
	}
	b.Tensors = b.shapes
	return nil
}

// checkColumns returns an error unless the tensors are the columns of the job.
func (b *Batch) checkColumns() error {
	columns := b.layout.columns()
	if len(b.shapes) != len(columns) {
		return fmt.Errorf("it has %d tensors, but the job has %d columns", len(b.shapes), len(columns))
	}
	for k, s := range b.shapes {
		hasType := s.Type == program.Float32 || s.Type == program.Uint8
		if !hasType || s.Rank() == 0 || s.Dims[0] != b.Samples || s.Len() != b.Samples*columns[k].Width {
			const text = "its tensor %d is %v, want %d samples of %d values in float32 or uint8"
			return fmt.Errorf(text, k, s, b.Samples, columns[k].Width)
		}
	}
	return nil
}

// EncodeTensors returns a batch for a traced step as a block of version 2 stores it, and its hash. Each part has
// partSamples samples. The Hash of the label is ignored.
func EncodeTensors(previous Hash, l Label, partSamples int, tensors ...program.Tensor) ([]byte, Hash) {
	l.Flags |= isForStep
	return EncodeColumns(previous, l, partSamples, tensors...)
}

// EncodeColumns is like [EncodeTensors], for a batch whose tensors are the columns of the job.
func EncodeColumns(previous Hash, l Label, partSamples int, tensors ...program.Tensor) ([]byte, Hash) {
	head := binary.LittleEndian.AppendUint32(l.encode(), uint32(partSamples))
	head = binary.LittleEndian.AppendUint16(head, uint16(len(tensors)))
	for _, t := range tensors {
		head = append(head, byte(slices.Index(typeCodes, t.Type)), byte(t.Rank()))
		for _, dim := range t.Dims {
			head = binary.LittleEndian.AppendUint32(head, uint32(dim))
		}
	}
	if l.Program != "" {
		name := HashOfProgram(l.Program)
		head = append(head, name[:]...)
	}
	b := &Batch{Label: l, shapes: program.ShapesOf(tensors), partSamples: partSamples, usesBLAKE3: l.Has(usesBLAKE3)}
	var values []byte
	for _, t := range tensors {
		values = append(values, t.Data...)
	}
	for index := 0; index*partSamples < l.Samples; index++ {
		part := b.hashOfPart(Part{b, index}.cut(values))
		head = append(head, part[:]...)
	}
	hash := hashOf(previous, head)
	prefix := binary.LittleEndian.AppendUint32(nil, uint32(2*len(hash)+len(head)))
	prefix = binary.LittleEndian.AppendUint64(prefix, uint64(len(values)))
	return slices.Concat(prefix, previous[:], hash[:], head, values), hash
}

package batches

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// In a block of version 2, a batch is a list of typed tensors. Its hash covers only a head, which has the shapes and a
// hash of each part of the values. So a node could verify a part of the samples without having the others.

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
	if n > int64(len(c.rest)) {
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

// decodeTensors is decode for a block of version 2.
func (b *Batch) decodeTensors(data []byte, layout *Layout) (rest []byte, err error) {
	c := &cursor{rest: data}
	b.Previous, b.Hash = c.hash(), c.hash()
	head := c.rest
	label := c.bytes(labelBytes)
	if c.isTruncated {
		return nil, errTruncated
	}
	encoding, err := b.decodeLabel(label, hasProgram|isForStep, layout)
	if err != nil {
		return nil, err
	}
	partSamples := int(c.number(4))
	tensors := make([]program.Tensor, c.number(2))
	for i := range tensors {
		if tensors[i].Shape, err = c.shape(); err != nil {
			return nil, err
		}
	}
	if encoding&hasProgram != 0 {
		b.programHash = new(c.hash())
	}
	if partSamples < 1 {
		return nil, errors.New("its parts have no samples")
	}
	parts := &cursor{rest: c.bytes(int64((b.Samples+partSamples-1)/partSamples) * sha256.Size)}
	head = head[:len(head)-len(c.rest)]
	for i := range tensors {
		tensors[i].Data = c.bytes(int64(tensors[i].Bytes()))
	}
	if c.isTruncated {
		return nil, errTruncated
	}

	isIntact := hashOf(b.Previous, head) == b.Hash
	for first := 0; isIntact && first < b.Samples; first += partSamples {
		isIntact = hashOfPart(tensors, b.Samples, first, partSamples) == parts.hash()
	}
	switch {
	case !isIntact:
		return nil, errCorrupt
	case b.Samples == 0:
		return c.rest, nil
	case encoding&isForStep != 0 && layout.HasWeights:
		return nil, errors.New("it has the tensors of a step, but the job has a column of weights")
	case encoding&isForStep != 0:
		b.Tensors = tensors
		return c.rest, checkBools(tensors)
	}
	return c.rest, b.setTensorColumns(tensors, layout)
}

// hashOfPart returns the hash of the values of count samples of a batch, from the first on. A sample has an equal share
// of the elements of each tensor, rounded up, as far as the elements last.
func hashOfPart(tensors []program.Tensor, samples, first, count int) Hash {
	h := sha256.New()
	for _, t := range tensors {
		sampleBytes := (t.Len() + samples - 1) / samples * t.Type.Size()
		end := min(min(first+count, samples)*sampleBytes, len(t.Data))
		h.Write(t.Data[min(first*sampleBytes, end):end])
	}
	return Hash(h.Sum(nil))
}

func checkBools(tensors []program.Tensor) error {
	for i, t := range tensors {
		if t.Type == program.Bool && slices.ContainsFunc(t.Data, func(value byte) bool { return value > 1 }) {
			return fmt.Errorf("its tensor %d has a bool other than 0 and 1", i)
		}
	}
	return nil
}

// setTensorColumns takes some tensors for the columns of the job.
func (b *Batch) setTensorColumns(tensors []program.Tensor, layout *Layout) error {
	shapes := layout.columns()
	if len(tensors) != len(shapes) {
		return fmt.Errorf("it has %d tensors, but the job has %d columns", len(tensors), len(shapes))
	}
	columns := make([]column, len(shapes))
	for k, t := range tensors {
		hasType := t.Type == program.Float32 || t.Type == program.Uint8
		if !hasType || t.Rank() == 0 || t.Dims[0] != b.Samples || t.Len() != b.Samples*shapes[k].Width {
			const text = "its tensor %d is %v, want %d samples of %d values in float32 or uint8"
			return fmt.Errorf(text, k, t.Shape, b.Samples, shapes[k].Width)
		}
		columns[k] = column{shapes[k], t.Type.Size(), t.Data}
	}
	return b.setColumns(columns, layout)
}

// EncodeTensors returns a batch for a traced step as a block of version 2 stores it, and its hash. Each part has
// partSamples samples. The Hash of the label is ignored.
func EncodeTensors(previous Hash, l Label, partSamples int, tensors ...program.Tensor) ([]byte, Hash) {
	l.Flags |= isForStep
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
	for first := 0; first < l.Samples; first += partSamples {
		part := hashOfPart(tensors, l.Samples, first, partSamples)
		head = append(head, part[:]...)
	}
	hash := hashOf(previous, head)
	encoded := slices.Concat(previous[:], hash[:], head)
	for _, t := range tensors {
		encoded = append(encoded, t.Data...)
	}
	return encoded, hash
}

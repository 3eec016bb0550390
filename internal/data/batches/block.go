package batches

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

// A Header begins a block.
type Header struct {
	First, End uint64 // the block has the batches from First to End-1
	HasTensors bool   // it has version 2 of the format, and not version 1
}

// The first bytes of a block. The last one is the version of the format.
const (
	magic        = "dlnfeed\x01"
	tensorsMagic = "dlnfeed\x02"
)

// HeaderBytes is the length of an encoded Header. Its last 8 bytes are unused.
const HeaderBytes = len(magic) + 3*8

// Has reports whether the block has a batch.
func (h Header) Has(number uint64) bool { return h.First <= number && number < h.End }

// Encode returns the first bytes of a block. Its encoded batches follow them.
func (h Header) Encode() []byte {
	data := []byte(magic)
	if h.HasTensors {
		data = []byte(tensorsMagic)
	}
	for _, number := range [...]uint64{h.First, h.End, 0} {
		data = binary.LittleEndian.AppendUint64(data, number)
	}
	return data
}

// DecodeHeader returns the header at the start of a block.
func DecodeHeader(data []byte) (Header, error) {
	hasTensors := bytes.HasPrefix(data, []byte(tensorsMagic))
	if len(data) < HeaderBytes || !hasTensors && !bytes.HasPrefix(data, []byte(magic)) {
		return Header{}, errors.New("it is not a block of a feed, or one of a later release")
	}
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(data[len(magic)+8*i:]) }
	h := Header{First: field(0), End: field(1), HasTensors: hasTensors}
	if h.End <= h.First || h.End > math.MaxInt64 {
		return Header{}, fmt.Errorf("its header is invalid: batches %d to %d", h.First, h.End)
	}
	return h, nil
}

// ReadOutline returns a block without the values of its batches. In version 1, whose hashes cover the values, that is
// the whole block. It fails only if reading does: a corrupt block has an outline that DecodeOutline rejects.
func ReadOutline(block *io.SectionReader) ([]byte, error) {
	var outline bytes.Buffer
	read := func(n int64) error {
		_, err := outline.ReadFrom(io.LimitReader(block, n))
		return err
	}
	if err := read(int64(HeaderBytes)); err != nil {
		return nil, err
	}
	header, err := DecodeHeader(outline.Bytes())
	if err != nil {
		return outline.Bytes(), nil
	}
	if !header.HasTensors {
		err := read(block.Size())
		return outline.Bytes(), err
	}
	for left := block.Size() - int64(HeaderBytes); left > 0; {
		start := outline.Len()
		if err := read(prefixBytes); err != nil {
			return nil, err
		}
		c := &cursor{rest: outline.Bytes()[start:]}
		headBytes, valueBytes := c.number(4), c.number(8)
		if left -= prefixBytes + headBytes; headBytes == 0 || valueBytes < 0 || valueBytes > left {
			break
		}
		if err := read(headBytes); err != nil {
			return nil, err
		}
		if _, err := block.Seek(valueBytes, io.SeekCurrent); err != nil {
			return nil, err
		}
		left -= valueBytes
	}
	return outline.Bytes(), nil
}

// A Block is a verified sequence of batches.
type Block struct {
	Header
	batches []*Batch
}

// DecodeOutline verifies a result of ReadOutline. The block shares its memory, and needs [Block.SetPrograms].
func DecodeOutline(outline []byte, layout *Layout) (*Block, error) {
	header, err := DecodeHeader(outline)
	if err != nil {
		return nil, err
	}
	block, c := &Block{Header: header}, &cursor{rest: outline[HeaderBytes:]}
	offset := int64(HeaderBytes) // in the file
	for number := header.First; number < header.End; number++ {
		b := &Batch{Number: number, layout: layout}
		if header.HasTensors {
			headBytes, valueBytes := c.number(4), c.number(8)
			b.place = Extent{header.First, offset + prefixBytes + headBytes, valueBytes}
			offset = b.place.Offset + valueBytes
			if head := c.bytes(headBytes); c.isTruncated {
				err = errors.New("it is truncated")
			} else {
				err = b.decodeHead(head, valueBytes)
			}
		} else {
			err = b.decodeColumns(c)
		}
		if err != nil {
			return nil, fmt.Errorf("batch %d: %w", number, err)
		}
		block.batches = append(block.batches, b)
	}
	if len(c.rest) > 0 {
		return nil, errors.New("some bytes follow its last batch")
	}
	return block, nil
}

// Decode is DecodeOutline for a whole block. Its batches have all their parts.
func Decode(data []byte, layout *Layout) (*Block, error) {
	outline, err := ReadOutline(io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))))
	if err != nil {
		return nil, err
	}
	block, err := DecodeOutline(outline, layout)
	if err != nil {
		return nil, err
	}
	for _, b := range block.batches {
		for _, p := range Missing(b.Parts(0, b.Samples)) {
			if err := p.Fill(p.cut(data)); err != nil {
				return nil, fmt.Errorf("batch %d: %w", b.Number, err)
			}
		}
	}
	return block, nil
}

// Batch returns one of the batches that the block has.
func (b *Block) Batch(number uint64) *Batch { return b.batches[number-b.First] }

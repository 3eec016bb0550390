package batches

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// A Header begins a block.
type Header struct {
	First, End uint64 // the block has the batches from First to End-1

	// KeepFrom is the oldest batch that the writer had when it wrote the block. A checkpoint covers all earlier ones,
	// so each machine deletes its copies of them.
	KeepFrom uint64

	HasTensors bool // it has version 2 of the format, and not version 1
}

// The first bytes of a block. The last one is the version of the format.
const (
	magic        = "dlnfeed\x01"
	tensorsMagic = "dlnfeed\x02"
)

// HeaderBytes is the length of an encoded Header.
const HeaderBytes = len(magic) + 3*8

// Has reports whether the block has a batch.
func (h Header) Has(number uint64) bool { return h.First <= number && number < h.End }

// Encode returns the first bytes of a block. Its encoded batches follow them.
func (h Header) Encode() []byte {
	data := []byte(magic)
	if h.HasTensors {
		data = []byte(tensorsMagic)
	}
	for _, number := range [...]uint64{h.First, h.End, h.KeepFrom} {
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
	h := Header{First: field(0), End: field(1), KeepFrom: field(2), HasTensors: hasTensors}
	if h.End <= h.First || h.End > math.MaxInt64 || h.KeepFrom > h.First {
		return Header{}, fmt.Errorf("its header is invalid: batches %d to %d, kept from %d", h.First, h.End, h.KeepFrom)
	}
	return h, nil
}

// A Block is a verified sequence of batches.
type Block struct {
	Header
	batches  []*Batch
	programs []Hash // as it lists them
}

// Decode verifies a block. The result shares the memory of data, and needs [Block.SetPrograms].
func Decode(data []byte, layout *Layout) (*Block, error) {
	header, err := DecodeHeader(data)
	if err != nil {
		return nil, err
	}
	programs, end, err := header.ListedPrograms(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	decode := (*Batch).decode
	if header.HasTensors {
		decode = (*Batch).decodeTensors
	}
	block, rest := &Block{Header: header, programs: programs}, data[HeaderBytes:end]
	for number := header.First; number < header.End; number++ {
		b := &Batch{Number: number}
		if rest, err = decode(b, rest, layout); err != nil {
			return nil, fmt.Errorf("batch %d: %w", number, err)
		}
		if !block.listsProgramOf(b) {
			return nil, fmt.Errorf("batch %d: the block does not list its program", number)
		}
		block.batches = append(block.batches, b)
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d bytes follow its last batch", len(rest))
	}
	return block, nil
}

// Batch returns one of the batches that the block has.
func (b *Block) Batch(number uint64) *Batch { return b.batches[number-b.First] }

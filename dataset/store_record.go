package dataset

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// encoding is how x is stored in a record. y precedes it, as float32, except in inChats.
type encoding string

// size returns the size of one value in bytes, or its maximum.
func (e encoding) size() (int, error) {
	switch e {
	case inBytes, inTokens8:
		return 1, nil
	case inTokens16:
		return 2, nil
	case inFloats, inTokens, inParts, inChats, inArrays:
		return 4, nil
	}
	return 0, fmt.Errorf("encoding is %q, want %s, %s or %s", e, inBytes, inFloats, inTokens)
}

const (
	inBytes  encoding = "uint8/255" // a byte b stands for float32(b)/255
	inFloats encoding = "float32"
	inTokens encoding = "int32"              // integers below 2^24
	inParts  encoding = "uint8/255, float32" // a table's images as inBytes, then its other features as inFloats
	inChats  encoding = "varint"             // x and y together, in a record of varying length; see chatRecord
	inArrays encoding = "arrays"             // each input as bytes or as float32; see packMeta.ByteScales

	// Token IDs of a corpus; see stream. Larger vocabularies use inTokens.
	inTokens8  encoding = "uint8"
	inTokens16 encoding = "uint16"
)

// encodingOf returns the smallest exact encoding for the inputs that a preprocessing produces.
func encodingOf(p *Preprocess) encoding {
	switch {
	case p.Image != nil && p.Image.Levels == 0:
		return inBytes
	case p.Text != nil:
		return inTokens
	case p.Table != nil && len(p.Table.Pictures) > 0 && p.Table.Pictures[0].Steps.Levels == 0:
		return inParts
	}
	return inFloats
}

// maxToken bounds token IDs: integers below it are exact in float32.
const maxToken = 1 << 24

// packMeta describes the samples in the index of a pack.
type packMeta struct {
	Encoding encoding `json:"encoding"`
	Info     Info     `json:"info"`
	Text     *stream  `json:"text,omitempty"` // layout of a corpus; nil if each record is a sample

	// Compact says that a record of a table has the index of each category instead of its one-hot vector.
	Compact bool `json:"compact,omitempty"`

	// ByteScales has an entry for each input in the encoding inArrays: the divisor of its bytes, or 0 for float32.
	ByteScales []float64 `json:"byte_scales,omitempty"`

	// Nonfinite says that inputs in the encoding inArrays may be NaN or infinite.
	Nonfinite bool `json:"nonfinite,omitempty"`
}

// tableMeta describes the records of a table under a numerics version.
func tableMeta(info Info, version int) packMeta {
	t := info.Preprocess.Table
	compact := t != nil && tabular.HasCategories(t) && !numerics.StoredOneHot.In(version)
	return packMeta{Encoding: encodingOf(info.Preprocess), Info: info, Compact: compact}
}

// payload returns the length of one record in bytes, without its ID, or the maximum if the lengths vary.
func (m packMeta) payload() (int, error) {
	size, err := m.Encoding.size()
	checked := m.Info
	if m.Encoding == inArrays && checked.Target == 0 && checked.Classes == 0 { // only they may lack targets
		checked.Target = 1
	}
	if err := cmp.Or(checked.validate(), err); err != nil {
		return 0, err
	}
	if m.Encoding == inChats {
		if m.Text != nil || !m.Info.Sequence || !m.Info.Padded || !slices.Equal(m.Info.Input, []int{m.Info.Target}) || m.Info.Target > maxSequence {
			return 0, fmt.Errorf("encoding is %s, but the samples are not chats", m.Encoding)
		}
		return size * m.Info.Target, nil
	}
	if m.Text != nil && m.Encoding != inArrays {
		return recordTokens * size, nil
	}
	n := 1
	for _, d := range m.Info.Input {
		if n > math.MaxInt32/d {
			return 0, fmt.Errorf("input shape %v has more than %d values", m.Info.Input, math.MaxInt32)
		}
		n *= d
	}
	if m.Encoding == inArrays {
		return m.arraysPayload()
	}
	if m.Compact {
		p := m.Info.Preprocess
		if p == nil || p.Table == nil || m.Encoding != inFloats && m.Encoding != inParts {
			return 0, errors.New("the records are compact, but the samples are not rows of a table")
		}
		if err := m.Info.checkSteps(p); err != nil {
			return 0, err
		}
		n = tabular.CompactLen(p.Table)
	}
	return 4*m.Info.Target + size*n - 3*m.pixels(), nil
}

// pixels returns the number of leading values of x that take one byte instead of four.
func (m *packMeta) pixels() int {
	if p := m.Info.Preprocess; m.Encoding == inParts && p != nil && p.Table != nil {
		return tabular.ImagesLen(p.Table.Pictures)
	}
	return 0
}

// Put checks a sample and writes it to a record, from which [packed.Read] returns the same bits. If the records
// are compact, so must x be. It is safe for concurrent use.
func (m *packMeta) Put(record []byte, x, y []float32) error {
	if len(y) != m.Info.Target {
		panic(fmt.Sprintf("dataset: a target of %d values, want %d", len(y), m.Info.Target))
	}
	pixels := m.pixels()
	if m.Encoding == inBytes {
		pixels = len(x)
	}
	appendFloats(record[:0], y...)
	record = record[4*len(y):]
	for i, v := range x[:pixels] {
		record[i] = byte(float32(v*255) + 0.5)
	}
	record, x = record[pixels:], x[pixels:]
	if m.Encoding == inTokens {
		for i, id := range x {
			binary.LittleEndian.PutUint32(record[4*i:], uint32(id))
		}
	} else {
		appendFloats(record[:0], x...)
	}
	return cmp.Or(m.Info.checkTarget(y), checkFinite("input", x))
}

// getFloats fills dst from little-endian float32 values.
func getFloats(dst []float32, b []byte) { floats.DecodeFloat32s(dst, b) }

// appendFloats appends values as little-endian float32.
func appendFloats(dst []byte, values ...float32) []byte { return floats.AppendFloat32s(dst, values) }

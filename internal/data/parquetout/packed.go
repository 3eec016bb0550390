package parquetout

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// A packed value is a sequence of leaf values. Each is a header and the bytes of the value.
const (
	leafAt       = 0 // the index of the leaf in its column, in 2 bytes
	repetitionAt = 2
	definitionAt = 3
	kindAt       = 4 // 1 + the physical type, or 0 for null
	lengthAt     = 5 // in 4 bytes
	headerBytes  = 9
)

// A Source yields the rows of a column.
type Source interface {
	// AppendRow appends the packed value of the next row.
	AppendRow(b []byte) ([]byte, error)
	Close() error
}

// PackedBytes returns how many bytes a leaf value takes at most.
func PackedBytes(v parquet.Value) int {
	const int96Bytes = 12
	if kind := v.Kind(); kind == parquet.ByteArray || kind == parquet.FixedLenByteArray {
		return headerBytes + len(v.ByteArray())
	}
	return headerBytes + int96Bytes
}

// A Packer packs the values of a column of a file.
type Packer struct {
	lift             int // is added to the definition levels, since a required column becomes optional
	widens, unsigned bool
}

// PackerOf returns a packer of a column's values, for a type that is [Common] to the column and others.
func PackerOf(c *parquet.Column, t *Type) Packer {
	p := Packer{widens: c.Leaf() && c.Type().Kind() != rootOf(t).typ.Kind()}
	if c.Required() {
		p.lift = 1
	}
	if integer, ok := annotation(c.Type()).(*format.IntType); ok {
		p.unsigned = !integer.IsSigned
	}
	return p
}

// Append appends a value of a leaf to a packed value.
func (p Packer) Append(b []byte, leaf int, v parquet.Value) []byte {
	repetition, definition := v.RepetitionLevel(), v.DefinitionLevel()+p.lift
	switch {
	case !p.widens || v.IsNull():
	case v.Kind() == parquet.Float:
		v = parquet.DoubleValue(float64(v.Float()))
	case p.unsigned:
		v = parquet.Int64Value(int64(v.Uint32()))
	default:
		v = parquet.Int64Value(int64(v.Int32()))
	}
	at := len(b)
	b = binary.LittleEndian.AppendUint16(b, uint16(leaf))
	b = v.AppendBytes(append(b, byte(repetition), byte(definition), byte(v.Kind()+1), 0, 0, 0, 0))
	binary.LittleEndian.PutUint32(b[at+lengthAt:], uint32(len(b)-at-headerBytes))
	return b
}

// unpack appends the first leaf value of a packed value to its leaf, and returns the others. It copies no string.
func unpack(leaves [][]parquet.Value, packed []byte) (rest []byte) {
	end := headerBytes + int(binary.LittleEndian.Uint32(packed[lengthAt:]))
	var v parquet.Value
	switch kind, content := parquet.Kind(packed[kindAt])-1, packed[headerBytes:end]; {
	case kind == parquet.ByteArray: // fast path
		v = parquet.ByteArrayValue(content)
	case kind >= 0:
		v = kind.Value(content)
	}
	leaf := &leaves[binary.LittleEndian.Uint16(packed[leafAt:])]
	*leaf = append(*leaf, v.Level(int(packed[repetitionAt]), int(packed[definitionAt]), 0))
	return packed[end:]
}

// StringOf returns the string in a packed value of a type of strings. Null is empty.
func StringOf(packed []byte) []byte { return packed[min(len(packed), headerBytes):] }

// TypeOfText returns Int64 or Date if a text is the usual spelling of such a value, and otherwise String. For the empty
// text it returns nil.
func TypeOfText(text string) *Type {
	if text == "" {
		return nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(n, 10) == text {
		return Int64
	}
	if _, err := time.Parse(time.DateOnly, text); err == nil {
		return Date
	}
	return String
}

// TextPacker returns a function that appends the packed value of a text. It fails unless the text spells a value
// of t. A repeated text, such as the value of a partition, is parsed once.
func (t *Type) TextPacker() func(b, text []byte) ([]byte, error) {
	var last, packed []byte
	var err error
	return func(b, text []byte) ([]byte, error) {
		if packed == nil || !bytes.Equal(text, last) {
			last = append(last[:0], text...)
			packed, err = t.appendText(packed[:0], text)
		}
		return append(b, packed...), err
	}
}

func (t *Type) appendText(b, text []byte) ([]byte, error) {
	if t.IsString() {
		return Packer{lift: 1}.Append(b, 0, parquet.ByteArrayValue(text)), nil
	}
	v, ok := t.parse(string(text))
	if !ok {
		return nil, fmt.Errorf("%.40q is not of the type that its column has elsewhere, %v", text, rootOf(t).typ)
	}
	return Packer{lift: 1}.Append(b, 0, v), nil
}

// bytesOf returns the memory of a string, which must not be modified.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

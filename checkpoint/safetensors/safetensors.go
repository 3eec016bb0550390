// Package safetensors reads and writes named float32 tensors in the safetensors format; most users don't need it, since package
// checkpoint saves models and exchange/weights reads files of any dtype.
//
//	┌────────────┬──────────────────────────────┬───────────────────────────┐
//	│ N, 8 bytes │ header, N bytes of JSON      │ data, float32, row-major, │
//	│ little end.│ name → dtype, shape, offsets │ little endian, no gaps    │
//	└────────────┴──────────────────────────────┴───────────────────────────┘
//
// The format is specified at https://huggingface.co/docs/safetensors. The output is deterministic and independent of the order of the
// tensors: they are sorted by name, and the header is compact and padded with spaces to a multiple of eight bytes. The reference
// implementation writes the same bytes.
//
// Read accepts every F32 file that the specification allows. Files may be corrupt or untrusted, so every length is checked against the
// file size before memory is allocated.
package safetensors

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/compute/pages"
	format "github.com/dlnode/dlnode/internal/format/safetensors"
)

// MaxHeader is the maximum size of a header in bytes, for reading and writing. Each tensor needs about 100 bytes.
const MaxHeader = format.MaxHeader

// chunkBytes is the size of each read and write. A chunk stays in the CPU cache until it is hashed.
const chunkBytes = 64 << 10

// Tensor is a named array of float32.
type Tensor struct {
	Name  string    // not empty, UTF-8, unique within a file
	Shape []int     // dimensions, outermost first; empty for a scalar
	Data  []float32 // row-major; its length is the product of Shape
}

// Check returns an error if the tensors can't be written because a name, shape or length is invalid.
func Check(tensors []Tensor) error {
	seen := make(map[string]bool, len(tensors))
	for i, t := range tensors {
		switch {
		case t.Name == "" || t.Name == format.MetadataKey || !utf8.ValidString(t.Name):
			return fmt.Errorf("tensor %d: invalid name %q", i, t.Name)
		case seen[t.Name]:
			return fmt.Errorf("tensor %d: duplicate name %q", i, t.Name)
		}
		seen[t.Name] = true
		n, err := format.Elements(t.Shape, 4)
		if err != nil {
			return fmt.Errorf("tensor %q: %w", t.Name, err)
		}
		if n != len(t.Data) {
			return fmt.Errorf("tensor %q: shape %v has %d elements, but the data has %d", t.Name, t.Shape, n, len(t.Data))
		}
	}
	return nil
}

// Encoder writes a safetensors file. It references the tensors' data without copying it.
type Encoder struct {
	prefix  []byte   // length and header
	tensors []Tensor // sorted by name
	size    int64
}

// NewEncoder returns an encoder for the tensors. It panics if Check returns an error or the header would exceed MaxHeader.
func NewEncoder(tensors []Tensor) *Encoder {
	e, err := NewEncoderWithMetadata(tensors, nil)
	if err != nil {
		panic("safetensors: " + err.Error())
	}
	return e
}

// NewEncoderWithMetadata is like NewEncoder, but adds text entries to the header, and returns an error instead of panicking.
func NewEncoderWithMetadata(tensors []Tensor, metadata map[string]string) (*Encoder, error) {
	if err := Check(tensors); err != nil {
		return nil, err
	}
	sorted := slices.Clone(tensors)
	slices.SortFunc(sorted, func(a, b Tensor) int { return strings.Compare(a.Name, b.Name) })

	prefix := appendHeader(make([]byte, 8), sorted, metadata)
	if len(prefix)-8 > MaxHeader {
		return nil, fmt.Errorf("header too large: %d tensors and their metadata require %d bytes, but the limit is %d", len(sorted), len(prefix)-8, MaxHeader)
	}
	binary.LittleEndian.PutUint64(prefix, uint64(len(prefix)-8))

	e := &Encoder{prefix: prefix, tensors: sorted, size: int64(len(prefix))}
	for _, t := range sorted {
		e.size += 4 * int64(len(t.Data))
	}
	return e, nil
}

// Size returns the size of the file in bytes.
func (e *Encoder) Size() int64 { return e.size }

// WriteTo writes the file. It may be called any number of times.
func (e *Encoder) WriteTo(w io.Writer) (n int64, err error) {
	out := bufio.NewWriterSize(struct{ io.Writer }{w}, chunkBytes) // a buffer of its own, even if w has one
	for _, piece := range e.Pieces() {
		for chunk := range slices.Chunk(piece, chunkBytes) { // larger writes would bypass the buffer
			k, _ := out.Write(chunk) // Flush returns the error
			n += int64(k)
		}
	}
	err = out.Flush()
	return n - int64(out.Buffered()), err
}

// Pieces returns the file as a sequence of slices, which share their memory with the tensors on a little-endian machine.
func (e *Encoder) Pieces() [][]byte {
	pieces := [][]byte{e.prefix}
	for _, t := range e.tensors {
		b, ok := pages.LittleEndian(t.Data)
		if !ok {
			b, _ = binary.Append(nil, binary.LittleEndian, t.Data) // can't fail for []float32
		}
		pieces = append(pieces, b)
	}
	return pieces
}

// appendHeader appends the JSON header with its padding. len(b) must be a multiple of eight.
func appendHeader(b []byte, tensors []Tensor, metadata map[string]string) []byte {
	b = append(b, '{')
	if len(metadata) > 0 {
		entries, _ := json.Marshal(metadata) // can't fail for strings
		b = fmt.Appendf(b, "%q:%s", format.MetadataKey, entries)
	}
	offset := int64(0)
	for i, t := range tensors {
		if i > 0 || len(metadata) > 0 {
			b = append(b, ',')
		}
		b = appendString(b, t.Name)
		b = append(b, `:{"dtype":"F32","shape":[`...)
		for j, d := range t.Shape {
			if j > 0 {
				b = append(b, ',')
			}
			b = strconv.AppendInt(b, int64(d), 10)
		}
		end := offset + 4*int64(len(t.Data))
		b, offset = fmt.Appendf(b, `],"data_offsets":[%d,%d]}`, offset, end), end
	}
	b = append(b, '}')
	for len(b)%8 != 0 {
		b = append(b, ' ')
	}
	return b
}

// appendString appends s as a JSON string with as few escapes as possible, as the reference implementation does.
func appendString(b []byte, s string) []byte {
	const short = "\b\t\n\f\r\"\\"
	const letter = "btnfr\"\\"
	b = append(b, '"')
	for i := range len(s) {
		c := s[i]
		if j := strings.IndexByte(short, c); j >= 0 {
			b = append(b, '\\', letter[j])
		} else if c < 0x20 {
			b = fmt.Appendf(b, `\u%04x`, c)
		} else {
			b = append(b, c)
		}
	}
	return append(b, '"')
}

// Read reads a file of exactly size bytes and returns its tensors in file order. It may allocate a small multiple of size, so size
// must be the actual size of the file.
func Read(r io.Reader, size int64) ([]Tensor, error) {
	entries, err := format.ReadHeader(r, size, true)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, chunkBytes)
	tensors := make([]Tensor, len(entries))
	for i, e := range entries {
		tensors[i] = Tensor{Name: e.Name, Shape: e.Shape, Data: make([]float32, e.Size/4)}
		if err := readFloats(r, tensors[i].Data, buf); err != nil {
			return nil, fmt.Errorf("tensor %q: %w", e.Name, err)
		}
	}
	return tensors, nil
}

func readFloats(r io.Reader, dst []float32, buf []byte) error {
	for chunk := range slices.Chunk(dst, len(buf)/4) {
		if _, err := io.ReadFull(r, buf[:4*len(chunk)]); err != nil {
			return err
		}
		for i := range chunk {
			chunk[i] = math.Float32frombits(binary.LittleEndian.Uint32(buf[4*i:]))
		}
	}
	return nil
}

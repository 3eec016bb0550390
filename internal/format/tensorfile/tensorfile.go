// Package tensorfile reads and writes the named tensors of a checkpoint, as a whole file in the safetensors format.
// Package internal/format/safetensors has the header, and internal/interop/weights reads files of any dtype.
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
package tensorfile

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/floats"
	format "github.com/dlnode/dlnode/internal/format/safetensors"
)

// MaxHeader is the maximum size of a header in bytes, for reading and writing. Each tensor needs about 100 bytes.
const MaxHeader = format.MaxHeader

// chunkBytes is the size of each write.
const chunkBytes = 4 * floats.ChunkLen

// Tensor is a named array of float32.
type Tensor struct {
	Name  string    // not empty, UTF-8, unique within a file
	Shape []int     // dimensions, outermost first; empty for a scalar
	Data  []float32 // row-major; its length is the product of Shape

	// Half replaces Data in a tensor that is stored in 16 bits. Callers get such a tensor only if they set [Decoder.Narrow].
	Half kernel.Half
	// Blocks likewise replaces Data in a quantized tensor, which comes from a GGUF file.
	Blocks kernel.Blocks
}

// Values returns the elements, in the type in which they are stored.
func (t Tensor) Values() floats.Values {
	return floats.Values{Float32: t.Data, Half: t.Half, Blocks: t.Blocks}
}

// With returns the tensor with other elements.
func (t Tensor) With(v floats.Values) Tensor {
	t.Data, t.Half, t.Blocks = v.Float32, v.Half, v.Blocks
	return t
}

// Widened returns the tensor with its elements in Data. It copies them only if they are in Half or Blocks.
func (t Tensor) Widened() Tensor { return t.With(t.Values().As(floats.F32)) }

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
		if n != t.Values().Len() {
			return fmt.Errorf("tensor %q: shape %v has %d elements, but the data has %d", t.Name, t.Shape, n, t.Values().Len())
		}
	}
	return nil
}

// Encoder writes a safetensors file. It references the tensors' data without copying it.
type Encoder struct {
	prefix  []byte         // length and header
	tensors []Tensor       // sorted by name
	entries []format.Entry // with the type of each tensor in the file
	size    int64
}

// NewEncoder returns an encoder that writes the tensors as float32. It panics if Check returns an error or the header would exceed
// MaxHeader.
func NewEncoder(tensors []Tensor) *Encoder { return must(NewEncoderWithMetadata(tensors, nil)) }

// NewEncoderWithMetadata is like NewEncoder, but adds text entries to the header, and returns an error instead of panicking.
func NewEncoderWithMetadata(tensors []Tensor, metadata map[string]string) (*Encoder, error) {
	return newEncoder(tensors, metadata, func(...floats.Values) floats.Type { return floats.F32 })
}

// NewNarrowEncoder is like NewEncoder, but writes a tensor as bfloat16 or float16 if that changes none of its values. A
// quantized tensor keeps its blocks, under a dtype that only dlnode reads.
func NewNarrowEncoder(tensors []Tensor) *Encoder {
	return must(newEncoder(tensors, nil, floats.Narrowest))
}

func must(e *Encoder, err error) *Encoder {
	if err != nil {
		panic("safetensors: " + err.Error())
	}
	return e
}

func newEncoder(tensors []Tensor, metadata map[string]string, typeOf func(...floats.Values) floats.Type) (*Encoder, error) {
	if err := Check(tensors); err != nil {
		return nil, err
	}
	e := &Encoder{tensors: slices.SortedFunc(slices.Values(tensors), func(a, b Tensor) int { return strings.Compare(a.Name, b.Name) })}
	for _, t := range e.tensors {
		e.entries = append(e.entries, format.Entry{Name: t.Name, Shape: t.Shape, DType: typeOf(t.Values())})
	}
	if e.prefix, e.size = format.Prefix(e.entries, metadata); len(e.prefix)-8 > MaxHeader {
		return nil, fmt.Errorf("header too large: %d tensors and their metadata require %d bytes, but the limit is %d", len(tensors), len(e.prefix)-8, MaxHeader)
	}
	return e, nil
}

// Size returns the size of the file in bytes.
func (e *Encoder) Size() int64 { return e.size }

// WriteTo writes the file. It may be called any number of times.
func (e *Encoder) WriteTo(w io.Writer) (n int64, err error) {
	out := bufio.NewWriterSize(struct{ io.Writer }{w}, chunkBytes) // a buffer of its own, even if w has one
	for chunk := range e.chunks {
		k, err := out.Write(chunk)
		n += int64(k)
		if err != nil { // Flush returns it, too
			break
		}
	}
	err = out.Flush()
	return n - int64(out.Buffered()), err
}

// chunks yields the file in small parts, each of which is valid until the next.
func (e *Encoder) chunks(yield func([]byte) bool) {
	if !yield(e.prefix) {
		return
	}
	for i, t := range e.tensors {
		for chunk := range t.Values().Chunks(e.entries[i].DType) {
			if !yield(chunk) {
				return
			}
		}
	}
}

// Pieces returns the file as a sequence of slices. On a little-endian machine, they share their memory with the tensors that need no
// conversion.
func (e *Encoder) Pieces() [][]byte {
	pieces := [][]byte{e.prefix}
	for i, t := range e.tensors {
		pieces = append(pieces, t.Values().As(e.entries[i].DType).Bytes())
	}
	return pieces
}

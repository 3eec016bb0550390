// Package gguf reads and writes GGUF, the model format of llama.cpp and Ollama.
//
//	"GGUF", version, counts │ metadata: key, type, value │ tensors: name, shape, type, offset │ elements of each tensor
//
// Numbers are little-endian, and a string follows its length. The elements of each tensor begin at a multiple of 32 bytes. The metadata
// holds the settings of the network and the [Vocabulary].
package gguf

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

const (
	version    = 3
	alignment  = 32      // bytes
	chunkLen   = 1 << 19 // elements that a thread encodes at a time, unless a row is longer
	maxThreads = 16      // more would wait for the disk
)

var le = binary.LittleEndian

// Metadata maps keys to values of the types bool, string, int32, int (stored as uint32) and float64 (stored as float32), or to slices of
// string, int32 and float64.
type Metadata map[string]any

// Tensor is a tensor whose elements are computed when they are written.
type Tensor struct {
	Name  string
	Shape []int // row-major; the file lists the axes in reverse
	Exact bool  // it is stored as F32 in a file of any type, as all vectors are
	Type  *Type // replaces that of the file; may be nil
	Data  func() ([]float32, error)

	// Rows replaces Data for a matrix that is computed in parts, and is called concurrently. It returns the rows from lo to hi, in float32
	// or in the blocks of Type.
	Rows func(lo, hi int) (floats.Values, error)
}

// File is written one tensor at a time, so it may be larger than memory.
type File struct {
	Metadata Metadata
	Tensors  []Tensor
	Type     *Type // of the matrices
}

// TypeOf returns the type in which a tensor is stored.
func (f File) TypeOf(t Tensor) *Type {
	switch {
	case t.Exact || len(t.Shape) < 2:
		return F32
	case t.Type != nil:
		return t.Type
	case !floats.Type(f.Type.Name).Holds(t.Shape[len(t.Shape)-1]): // a block cannot span rows
		return F16
	}
	return f.Type
}

// Types returns the types of the matrices that are not Exact, beginning with the type of the most weights.
func (f File) Types() (all []*Type) {
	weights := map[*Type]int{}
	for _, t := range f.Tensors {
		if stored := f.TypeOf(t); !t.Exact && len(t.Shape) >= 2 {
			if weights[stored] == 0 {
				all = append(all, stored)
			}
			weights[stored] += ndarray.Size(t.Shape)
		}
	}
	slices.SortStableFunc(all, func(a, b *Type) int { return cmp.Compare(weights[b], weights[a]) })
	return all
}

// fileCode returns the value of general.file_type, which programs only display.
func (f File) fileCode() int {
	if !slices.ContainsFunc(f.Tensors, func(t Tensor) bool { return t.Type != nil }) {
		return f.Type.fileCode
	}
	main := f.Types()[0]
	medium := slices.ContainsFunc(f.Tensors, func(t Tensor) bool { return t.Type == q6K && strings.HasPrefix(t.Name, "blk.") })
	if medium && (main == q4K || main == q5K) {
		return main.fileCode + 1
	}
	return main.fileCode
}

// WriteTo writes the file. It fails if a value overflows its type. The bytes do not depend on the number of threads that compute them.
func (f File) WriteTo(w io.Writer) (n int64, err error) {
	write := func(b []byte) error {
		written, err := w.Write(b)
		n += int64(written)
		return err
	}
	if err := write(f.header()); err != nil {
		return n, err
	}
	for _, t := range f.Tensors {
		if err := write(make([]byte, padding(n))); err != nil {
			return n, err
		}
		if err := t.encode(f.TypeOf(t), write); err != nil {
			return n, err
		}
	}
	return n, write(make([]byte, padding(n)))
}

// encode passes the elements to write, in chunks of whole rows. It computes as many chunks at a time as there are threads.
func (t Tensor) encode(stored *Type, write func([]byte) error) error {
	width := t.Shape[len(t.Shape)-1]
	if t.Rows == nil {
		x, err := t.Data()
		if err != nil {
			return err
		}
		t.Rows = func(lo, hi int) (floats.Values, error) { return floats.Values{Float32: x[lo*width : hi*width]}, nil }
	}
	rows, perChunk := ndarray.Size(t.Shape[:len(t.Shape)-1]), max(1, chunkLen/width)
	threads := min(runtime.GOMAXPROCS(0), maxThreads)
	for first := 0; first < rows; first += threads * perChunk {
		chunks, errs := make([][]byte, threads), make([]error, threads)
		var encoders sync.WaitGroup
		for i := range threads {
			if lo := first + i*perChunk; lo < rows {
				encoders.Go(func() { chunks[i], errs[i] = t.encodeRows(stored, lo, min(lo+perChunk, rows)) })
			}
		}
		encoders.Wait()
		if err := cmp.Or(errs...); err != nil {
			return fmt.Errorf("tensor %s: %w", t.Name, err)
		}
		for _, chunk := range chunks {
			if err := write(chunk); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t Tensor) encodeRows(stored *Type, lo, hi int) ([]byte, error) {
	v, err := t.Rows(lo, hi)
	if err != nil || v.Quantized() {
		return v.Bytes(), err
	}
	b, inRange := stored.encode(make([]byte, 0, floats.Type(stored.Name).Bytes(v.Len())), v.Float32)
	if !inRange {
		return nil, fmt.Errorf("a value is out of the range of %s", stored.Name)
	}
	return b, nil
}

// padding returns the number of bytes from an offset to the next aligned one.
func padding(offset int64) int64 { return -offset & (alignment - 1) }

// header returns all that precedes the elements.
func (f File) header() []byte {
	metadata := Metadata{"general.file_type": f.fileCode(), "general.quantization_version": quantizationVersion}
	maps.Copy(metadata, f.Metadata)
	b := le.AppendUint32([]byte(magic), version)
	b = le.AppendUint64(b, uint64(len(f.Tensors)))
	b = le.AppendUint64(b, uint64(len(metadata)))
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		code, value := appendValue(nil, metadata[key])
		b = appendString(b, key)
		b = le.AppendUint32(b, code)
		b = append(b, value...)
	}
	var offset int64
	for _, t := range f.Tensors {
		b = appendString(b, t.Name)
		b = le.AppendUint32(b, uint32(len(t.Shape)))
		for _, length := range slices.Backward(t.Shape) {
			b = le.AppendUint64(b, uint64(length))
		}
		stored := f.TypeOf(t)
		b = le.AppendUint32(b, stored.code)
		b = le.AppendUint64(b, uint64(offset))
		offset += floats.Type(stored.Name).Bytes(ndarray.Size(t.Shape))
		offset += padding(offset)
	}
	return b
}

// The codes of the types of metadata.
const (
	uint32Code = iota + 4
	int32Code
	float32Code
	boolCode
	stringCode
	arrayCode
)

// appendValue appends a value of the metadata, and also returns the code of its type.
func appendValue(b []byte, value any) (code uint32, _ []byte) {
	switch v := value.(type) {
	case int:
		return uint32Code, le.AppendUint32(b, uint32(v))
	case int32:
		return int32Code, le.AppendUint32(b, uint32(v))
	case float64:
		return float32Code, le.AppendUint32(b, math.Float32bits(float32(v)))
	case bool:
		if v {
			return boolCode, append(b, 1)
		}
		return boolCode, append(b, 0)
	case string:
		return stringCode, appendString(b, v)
	case []bool:
		return arrayCode, appendArray(b, boolCode, v)
	case []int32:
		return arrayCode, appendArray(b, int32Code, v)
	case []float64:
		return arrayCode, appendArray(b, float32Code, v)
	case []string:
		return arrayCode, appendArray(b, stringCode, v)
	}
	panic(fmt.Sprintf("gguf: metadata of type %T", value))
}

func appendArray[T any](b []byte, code uint32, values []T) []byte {
	b = le.AppendUint32(b, code)
	b = le.AppendUint64(b, uint64(len(values)))
	for _, v := range values {
		_, b = appendValue(b, v)
	}
	return b
}

func appendString(b []byte, s string) []byte { return append(le.AppendUint64(b, uint64(len(s))), s...) }

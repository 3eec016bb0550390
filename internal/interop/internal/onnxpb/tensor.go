package onnxpb

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

var dtypes = map[DataType]ndarray.DType{
	Float16: ndarray.Float16, BFloat16: ndarray.BFloat16, Float: ndarray.Float32, Double: ndarray.Float64,
	Int8: ndarray.Int8, Int16: ndarray.Int16, Int32: ndarray.Int32, Int64: ndarray.Int64,
	Uint8: ndarray.Uint8, Uint16: ndarray.Uint16, Uint32: ndarray.Uint32, Uint64: ndarray.Uint64,
	Bool: ndarray.Bool,
}

// Type returns the element type; the zero value if it is not supported.
func (t *TensorProto) Type() ndarray.DType { return dtypes[DataType(t.DataType)] }

// Shape returns the tensor's dimensions and its number of elements.
func (t *TensorProto) Shape() (shape []int, n int, err error) {
	n = 1
	for _, d := range t.Dims {
		if d < 0 || d > 0 && int64(n) > math.MaxInt/8/d {
			return nil, 0, fmt.Errorf("invalid shape %v", t.Dims)
		}
		shape = append(shape, int(d))
		n *= int(d)
	}
	return shape, n, nil
}

// Floats returns the elements as row-major float32. files is the model's directory, from which external data is read; if it is nil,
// external data is an error.
func (t *TensorProto) Floats(files fs.FS) ([]float32, error) {
	f, n, bits, err := t.elements(files)
	if err != nil {
		return nil, err
	}
	out := make([]float32, n)
	for i := range out {
		out[i] = float32(f.Convert(bits(i)))
	}
	return out, nil
}

// Ints returns the elements of an int64 or int32 tensor.
func (t *TensorProto) Ints(files fs.FS) ([]int64, error) {
	kind := DataType(t.DataType)
	if kind != Int64 && kind != Int32 {
		return nil, fmt.Errorf("dtype must be INT64 or INT32, got %v", kind)
	}
	_, n, bits, err := t.elements(files)
	if err != nil {
		return nil, err
	}
	out := make([]int64, n)
	for i := range out {
		out[i] = int64(bits(i))
		if kind == Int32 {
			out[i] = int64(int32(bits(i)))
		}
	}
	return out, nil
}

// elements returns the element type, the number of elements, and a function that returns the bits of each.
func (t *TensorProto) elements(files fs.FS) (f ndarray.DType, n int, bits func(i int) uint64, err error) {
	kind := DataType(t.DataType)
	if f = t.Type(); f.Size == 0 || kind == Uint32 || kind == Uint64 { // uint64_data is not read
		return f, 0, nil, fmt.Errorf("unsupported dtype %v", kind)
	}
	if _, n, err = t.Shape(); err != nil {
		return f, 0, nil, err
	}
	have := 0
	raw := t.RawData
	if t.DataLocation != 0 {
		if raw, err = t.external(files, int64(n)*int64(f.Size)); err != nil {
			return f, 0, nil, err
		}
	}
	switch {
	case raw != nil || n == 0:
		if len(raw)%f.Size != 0 {
			return f, 0, nil, fmt.Errorf("the data has %d bytes, which is not a multiple of the element size %d", len(raw), f.Size)
		}
		have, bits = len(raw)/f.Size, func(i int) uint64 { return ndarray.Bits(raw[i*f.Size:], f.Size) }
	case kind == Float:
		have, bits = len(t.FloatData), func(i int) uint64 { return uint64(math.Float32bits(t.FloatData[i])) }
	case kind == Double:
		have, bits = len(t.DoubleData), func(i int) uint64 { return math.Float64bits(t.DoubleData[i]) }
	case kind == Int64:
		have, bits = len(t.Int64Data), func(i int) uint64 { return uint64(t.Int64Data[i]) }
	default:
		have, bits = len(t.Int32Data), func(i int) uint64 { return uint64(uint32(t.Int32Data[i])) }
	}
	if have != n {
		return f, 0, nil, fmt.Errorf("the data has %d elements, but shape %v needs %d", have, t.Dims, n)
	}
	return f, n, bits, nil
}

// external reads the size bytes of a tensor from its external data file.
func (t *TensorProto) external(files fs.FS, size int64) ([]byte, error) {
	location, at, length := t.ExternalData["location"], int64(0), size
	for _, key := range slices.Sorted(maps.Keys(t.ExternalData)) {
		var err error
		switch key {
		case "offset":
			at, err = strconv.ParseInt(t.ExternalData[key], 10, 64)
		case "length":
			length, err = strconv.ParseInt(t.ExternalData[key], 10, 64)
		}
		if err != nil {
			return nil, fmt.Errorf("external data: %s %q is not an integer", key, t.ExternalData[key])
		}
	}
	if files == nil {
		return nil, fmt.Errorf("external data file %q cannot be read: the model's directory is unknown", location)
	}
	if length != size {
		return nil, fmt.Errorf("external data file %q holds %d bytes of the tensor, but shape %v needs %d", location, length, t.Dims, size)
	}
	return readPart(files, location, at, size)
}

// readPart reads a range of a file. It allocates no more than the file's size.
func readPart(files fs.FS, name string, at, size int64) ([]byte, error) {
	if !fs.ValidPath(name) {
		return nil, fmt.Errorf("external data file %q must be in the model's directory or below it", name)
	}
	f, err := files.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read-only
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if at < 0 || at > info.Size()-size {
		return nil, fmt.Errorf("%s has %d bytes, but the tensor needs %d at offset %d", name, info.Size(), size, at)
	}
	r, ok := f.(io.ReaderAt)
	if !ok {
		return nil, errors.New(name + " does not support random access")
	}
	b := make([]byte, size)
	if n, err := r.ReadAt(b, at); n < len(b) {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

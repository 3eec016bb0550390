package weights

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// data locates the elements of a tensor.
type data struct {
	source  source
	offset  int64 // of the first element, in bytes
	kind    ndarray.DType
	big     bool  // big-endian
	strides []int // in elements; nil if contiguous and row-major
}

// source is a sequence of bytes, such as a section of a file.
type source interface {
	// open returns a reader for n bytes at offset. The range must be inside the source.
	open(offset, n int64) (io.ReadCloser, error)
}

// section is a source in a file.
type section struct {
	r     io.ReaderAt
	begin int64
}

func (s section) open(offset, n int64) (io.ReadCloser, error) {
	return io.NopCloser(io.NewSectionReader(s.r, s.begin+offset, n)), nil
}

// chunkBytes is the number of bytes that are read and converted at a time.
const chunkBytes = 64 << 10

// readData stores the elements of a tensor in dst, row-major. fill decodes them, like data.fill.
func readData[T any](d data, dst []T, shape []int, fill func([]T, []byte) int) error {
	switch {
	case d.kind.Convert == nil:
		return fmt.Errorf("can't read %s data in this encoding (supported: float16, bfloat16, float32, float64 and fixed-width integers)", d.kind.Name)
	case len(dst) == 0:
		return nil
	case d.strides == nil:
		return readRow(d, dst, fill)
	}
	all := make([]T, span(shape, d.strides))
	if err := readRow(d, all, fill); err != nil {
		return err
	}
	copy(dst, ndarray.Contiguous(all, shape, d.strides))
	return nil
}

// readRow fills x with consecutive elements of the source.
func readRow[T any](d data, x []T, fill func([]T, []byte) int) (err error) {
	n, size := len(x), d.kind.Size
	r, err := d.source.open(d.offset, int64(n)*int64(size))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	buf := make([]byte, min(chunkBytes, n*size))
	for done := 0; done < n; {
		k := min(n-done, len(buf)/size)
		if _, err := io.ReadFull(r, buf[:k*size]); err != nil {
			return fmt.Errorf("the file is corrupt: %w", ended(err))
		}
		if i := fill(x[done:done+k], buf); i < k {
			return fmt.Errorf("element %d is %v, which is not a valid float32 weight", done+i, d.kind.Decode(buf[i*size:], d.big))
		}
		done += k
	}
	return checkEnd(r)
}

// checkEnd reads past the end of r, which makes a zip reader verify its checksum.
func checkEnd(r io.Reader) error {
	if _, err := r.Read(make([]byte, 1)); err != nil && err != io.EOF {
		return fmt.Errorf("the file is corrupt: %w", err)
	}
	return nil
}

// ended replaces an EOF error with a readable one.
func ended(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("unexpected end of file")
	}
	return err
}

// maxElements limits the size of a tensor, so that no product of dimensions overflows. No model has room for a larger one.
const maxElements = math.MaxInt32

// checkShape returns the number of elements of a shape. It fails if a dimension is negative or the shape is too large.
func checkShape(shape []int) (int, error) {
	if len(shape) > maxAxes {
		return 0, fmt.Errorf("the tensor has %d dimensions, but at most %d are supported", len(shape), maxAxes)
	}
	n := 1
	for _, d := range shape {
		if d < 0 || d > maxElements {
			return 0, fmt.Errorf("shape %v: each dimension must be between 0 and %d", shape, maxElements)
		}
		if d > 0 && n > maxElements/d {
			return 0, fmt.Errorf("shape %v has more than %d elements", shape, maxElements)
		}
		n *= d
	}
	return n, nil
}

// maxAxes is the limit of NumPy and PyTorch.
const maxAxes = 64

// span returns the number of elements from the first to the last element of a strided tensor, inclusive.
func span(shape, strides []int) int {
	last := 0
	for i, d := range shape {
		if d == 0 {
			return 0
		}
		last += (d - 1) * strides[i]
	}
	return last + 1
}

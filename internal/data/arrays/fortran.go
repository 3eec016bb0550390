package arrays

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"slices"
)

// transpose reads the elements of an array in Fortran order, and replaces a.in with a reader that returns them in C order. A sample
// has sampleBytes bytes.
func (a *Reader) transpose(sampleBytes int) error {
	if a.Shape[0] > math.MaxInt/sampleBytes {
		return fmt.Errorf("shape %v exceeds the address space", a.Shape)
	}
	data, err := readExactly(a.in, int64(a.Shape[0]*sampleBytes))
	if err != nil {
		a.offset += int64(len(data))
		return err
	}
	t := &transposed{data: data, shape: a.Shape, size: sampleBytes / a.Width(), index: make([]int, len(a.Shape)), left: len(data)}
	for stride, i := t.size, 0; i < len(a.Shape); i++ {
		t.strides, stride = append(t.strides, stride), stride*a.Shape[i]
	}
	a.in = bufio.NewReaderSize(io.MultiReader(t, a.in), a.in.Size())
	return nil
}

// transposed reads the elements of an array in C order, whatever their strides.
type transposed struct {
	data           []byte
	size           int   // of an element, in bytes
	shape, strides []int // strides are in bytes
	index          []int // of the next element
	at             int   // offset of the next element
	left           int   // bytes that have not been read
}

// Read reads whole elements, so p must have room for one.
func (t *transposed) Read(p []byte) (n int, err error) {
	if t.left == 0 {
		return 0, io.EOF
	}
	for ; n+t.size <= len(p) && t.left > 0; t.left -= t.size {
		n += copy(p[n:], t.data[t.at:t.at+t.size])
		for axis, length := range slices.Backward(t.shape) {
			if t.index[axis]++; t.index[axis] < length {
				t.at += t.strides[axis]
				break
			}
			t.index[axis], t.at = 0, t.at-(length-1)*t.strides[axis]
		}
	}
	return n, nil
}

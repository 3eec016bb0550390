package arrays

import (
	"archive/zip"
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// Reader reads a NumPy array sample by sample. An array in Fortran order is held in memory, since its samples are interleaved.
type Reader struct {
	Header
	Sample []byte // the sample read last
	offset int64  // offset in bytes

	pending int    // the bytes of a sample, until an array in Fortran order has been loaded
	fortran []byte // the data of an array in Fortran order, from the first element of the next sample
	places  []int  // offsets in fortran of the elements of that sample; nil for C order

	in      *bufio.Reader
	closers []io.Closer
}

// Close closes the file.
func (a *Reader) Close() error {
	var err error
	for _, c := range slices.Backward(a.closers) {
		err = errors.Join(err, c.Close())
	}
	return err
}

// header reads the header and checks that the array can be read sample by sample.
func (a *Reader) header() error {
	h, err := ndarray.ReadNPYHeader(a.in)
	a.Type = h.Type
	a.element = h.Element()
	a.bigEndian = h.BigEndian
	a.Shape = h.Shape
	a.offset = h.Size
	switch {
	case err != nil:
		return truncated(err)
	case strings.ContainsAny(h.Type, "USO"):
		return errors.New("the array holds strings or objects, expected numbers (numpy.unique(y, return_inverse=True)[1] converts labels to class ids)")
	case a.element.Size == 0:
		return fmt.Errorf("dtype %.20q is not supported, expected bool, int, uint, float16, float32 or float64", h.Descr)
	case len(h.Shape) > maxNPYAxes:
		return fmt.Errorf("the array has %d dimensions, want at most %d", len(h.Shape), maxNPYAxes)
	case len(h.Shape) == 0 || slices.Min(h.Shape) < 1:
		return fmt.Errorf("invalid shape %v: expected one or more dimensions, each at least 1", h.Shape)
	}
	size := a.element.Size
	for _, d := range h.Shape[1:] {
		if size > maxNPYSample/d {
			return fmt.Errorf("shape %v: a sample has more than %d bytes", h.Shape, maxNPYSample)
		}
		size *= d
	}
	if h.Fortran && len(h.Shape) > 1 {
		a.pending = size
	}
	return nil
}

// loadFortran reads all of an array in Fortran order, whose first axis varies fastest. A sample has sampleBytes bytes.
func (a *Reader) loadFortran(sampleBytes int) (err error) {
	if a.Shape[0] > math.MaxInt/sampleBytes {
		return fmt.Errorf("shape %v exceeds the address space", a.Shape)
	}
	size := int64(a.Shape[0] * sampleBytes)
	if err := checkFortranMemory(size); err != nil {
		return err
	}
	a.fortran, err = readExactly(a.in, size)
	a.offset += int64(len(a.fortran))
	if err != nil {
		return err
	}
	a.places = []int{0}
	stride := a.Shape[0] * a.element.Size
	for _, n := range a.Shape[1:] {
		var places []int
		for _, at := range a.places {
			for i := range n {
				places = append(places, at+i*stride)
			}
		}
		a.places, stride = places, stride*n
	}
	return nil
}

func checkFortranMemory(size int64) error {
	return checkMemory(size, "an array in Fortran order", "save numpy.ascontiguousarray of it")
}

// Next reads the next sample.
func (a *Reader) Next() (err error) {
	if sampleBytes := a.pending; sampleBytes > 0 {
		a.pending = 0
		if err := a.loadFortran(sampleBytes); err != nil {
			return fmt.Errorf("%s: offset %d: %w", a.Name, a.offset, err)
		}
	}
	size, n := a.element.Size, 0
	if a.places != nil && a.places[len(a.places)-1] < len(a.fortran) {
		a.Sample = a.Sample[:0]
		for _, at := range a.places {
			a.Sample = append(a.Sample, a.fortran[at:at+size]...)
		}
		a.fortran = a.fortran[size:]
	} else if want := a.Width() * size; len(a.Sample) == want {
		n, err = io.ReadFull(a.in, a.Sample)
	} else {
		a.Sample, err = readExactly(a.in, int64(want))
		n = len(a.Sample)
	}
	a.offset += int64(n)
	if err != nil {
		return fmt.Errorf("%s: offset %d: %w", a.Name, a.offset, truncated(err))
	}
	return nil
}

// End checks that no data follows the last sample. In a zip file this also verifies the checksum.
func (a *Reader) End() error {
	if _, err := a.in.ReadByte(); err != io.EOF {
		if err == nil {
			err = errors.New("trailing bytes after the last sample")
		}
		return fmt.Errorf("%s: offset %d: %w", a.Name, a.offset, err)
	}
	return nil
}

// Floats converts the current sample, as [Header.Convert] does.
func (a *Reader) Floats(dst []float32, scale float64) error { return a.Convert(dst, a.Sample, scale) }

// Unrounded appends the values of the current sample to dst, divided by scale. It does not check them.
func (a *Reader) Unrounded(dst []float64, scale float64) []float64 {
	for element := range slices.Chunk(a.Sample, a.element.Size) {
		v, _ := a.Value(element)
		dst = append(dst, v/scale)
	}
	return dst
}

// List lists the arrays in an .npz file or a directory of .npy files.
func List(path string) (names []string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	var files []string
	if info.IsDir() {
		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			files = append(files, e.Name())
		}
	} else if !info.Mode().IsRegular() { // a pipe would block
		return nil, fmt.Errorf("%s: not a directory or a regular file", path)
	} else {
		z, err := zip.OpenReader(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		defer z.Close() // only read from
		for _, m := range z.File {
			files = append(files, m.Name)
		}
	}
	for _, f := range files {
		if name, ok := strings.CutSuffix(f, ".npy"); ok && !archive.LeftBehind(f) {
			names = append(names, name)
		}
	}
	return names, nil
}

// Open opens an array in an .npz file or a directory of .npy files.
func Open(path, name string) (*Reader, error) {
	a := &Reader{Header: Header{Name: filepath.Join(path, name+".npy")}}
	f, err := a.open(path, name)
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	a.in, a.closers = bufio.NewReaderSize(f, 256<<10), append(a.closers, f)
	if err := a.header(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: offset %d: %w", a.Name, a.offset, err), a.Close())
	}
	return a, nil
}

// open opens the file of an array.
func (a *Reader) open(path, name string) (fs.File, error) {
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if info.IsDir() {
		return os.Open(a.Name)
	}
	z, err := zip.OpenReader(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	a.Name, a.closers = path+": "+name, []io.Closer{z}
	f, err := z.Open(name + ".npy")
	if errors.Is(err, fs.ErrNotExist) {
		have, err := List(path)
		return nil, errors.Join(err, fmt.Errorf("%s: there is no array %q (choose x and y from the available arrays: %s)", path, name, diag.List(have)))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.Name, err)
	}
	return f, nil
}

const (
	maxNPYSample = 1 << 28 // bytes
	maxNPYAxes   = 32      // the limit of NumPy 1
)

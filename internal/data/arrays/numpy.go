package arrays

import (
	"archive/zip"
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/npy"
)

// Reader reads a NumPy array sample by sample. An array in Fortran order is held in memory, since its samples are interleaved.
type Reader struct {
	Name      string // for messages
	Type      string // such as "f4"
	bigEndian bool   // big-endian
	Shape     []int
	Sample    []byte // the sample read last
	offset    int64  // offset in bytes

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

func (a *Reader) start(r io.Reader) error {
	a.in = bufio.NewReaderSize(r, 256<<10)
	if err := a.header(); err != nil {
		return fmt.Errorf("%s: offset %d: %w", a.Name, a.offset, err)
	}
	return nil
}

// header reads the header and checks that the array can be read sample by sample.
func (a *Reader) header() error {
	h, err := npy.ReadHeader(a.in)
	a.Type, a.bigEndian, a.Shape, a.offset = h.Type, h.BigEndian, h.Shape, h.Size
	switch {
	case err != nil:
		return truncated(err)
	case strings.ContainsAny(h.Type, "USO"):
		return errors.New("the array holds strings or objects, expected numbers (numpy.unique(y, return_inverse=True)[1] converts labels to class ids)")
	case h.Type == "f2":
		return errors.New("dtype float16 is not supported (convert the array to float32 or float64 with astype)")
	case !slices.Contains(strings.Fields("b1 i1 i2 i4 i8 u1 u2 u4 u8 f4 f8"), h.Type):
		return fmt.Errorf("dtype %.20q is not supported, expected bool, int, uint, float32 or float64", h.Descr)
	case len(h.Shape) > maxNPYAxes:
		return fmt.Errorf("the array has %d dimensions, want at most %d", len(h.Shape), maxNPYAxes)
	case len(h.Shape) == 0 || slices.Min(h.Shape) < 1:
		return fmt.Errorf("shape %v, want sizes of at least 1", h.Shape)
	}
	size := int(a.Type[1] - '0')
	for _, d := range h.Shape[1:] {
		if size > maxNPYSample/d {
			return fmt.Errorf("shape %v: a sample has more than %d bytes", h.Shape, maxNPYSample)
		}
		size *= d
	}
	if h.Fortran && len(h.Shape) > 1 {
		return a.transpose(size)
	}
	return nil
}

// Width returns the number of values per sample.
func (a *Reader) Width() int {
	n := 1
	for _, d := range a.Shape[1:] {
		n *= d
	}
	return n
}

// Next reads the next sample.
func (a *Reader) Next() (err error) {
	var n int
	if want := a.Width() * int(a.Type[1]-'0'); len(a.Sample) == want {
		n, err = io.ReadFull(a.in, a.Sample)
	} else {
		a.Sample, err = readExactly(a.in, int64(want))
		n = len(a.Sample)
	}
	if a.offset += int64(n); err != nil {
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

// Floats converts the current sample to float32 and divides it by scale. It fails for values that are out of range and, if scale
// is 1, for integers that would be rounded.
func (a *Reader) Floats(dst []float32, scale float64) error {
	if a.Type == "f4" && !a.bigEndian && scale == 1 && a.copied(dst) {
		return nil
	}
	size := int(a.Type[1] - '0')
	for i := range dst {
		v, whole := a.Value(a.Sample[i*size:])
		dst[i] = float32(v / scale)
		switch {
		case math.IsNaN(v) || math.Abs(v/scale) > math.MaxFloat32:
			return fmt.Errorf("value %d is %v, expected a finite number in the range of float32", i, v)
		case whole && scale == 1 && float64(dst[i]) != v:
			return fmt.Errorf("value %d is %v, which float32 cannot represent exactly", i, v)
		}
	}
	return nil
}

// copied is the fast path for float32 values. It returns false if a value is infinite or NaN.
func (a *Reader) copied(dst []float32) bool {
	const exponent = 0xff << 23
	rec, finite := a.Sample[:4*len(dst)], true
	for i := range dst {
		bits := binary.LittleEndian.Uint32(rec[4*i:])
		dst[i] = math.Float32frombits(bits)
		if bits&exponent == exponent {
			finite = false
		}
	}
	return finite
}

// Value decodes one element, and reports whether the dtype is an integer type.
func (a *Reader) Value(b []byte) (v float64, whole bool) {
	var order binary.ByteOrder = binary.LittleEndian
	if a.bigEndian {
		order = binary.BigEndian
	}
	switch a.Type {
	case "f4":
		return float64(math.Float32frombits(order.Uint32(b))), false
	case "f8":
		return math.Float64frombits(order.Uint64(b)), false
	case "i1":
		return float64(int8(b[0])), true
	case "i2":
		return float64(int16(order.Uint16(b))), true
	case "i4":
		return float64(int32(order.Uint32(b))), true
	case "i8":
		return float64(int64(order.Uint64(b))), true
	case "u2":
		return float64(order.Uint16(b)), true
	case "u4":
		return float64(order.Uint32(b)), true
	case "u8":
		return float64(order.Uint64(b)), true
	}
	return float64(b[0]), true // u1, b1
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
		if name, ok := strings.CutSuffix(f, ".npy"); ok {
			names = append(names, name)
		}
	}
	return names, nil
}

// Open opens an array in an .npz file or a directory of .npy files.
func Open(path, name string) (a *Reader, err error) {
	a = &Reader{Name: filepath.Join(path, name+".npy")}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.Close())
			a = nil
		}
	}()
	info, err := os.Stat(path)
	if err != nil {
		return a, err
	}
	if info.IsDir() {
		f, err := os.Open(a.Name)
		if err != nil {
			return a, err
		}
		a.closers = append(a.closers, f)
		return a, a.start(f)
	}
	a.Name = path + ": " + name
	z, err := zip.OpenReader(path)
	if err != nil {
		return a, fmt.Errorf("%s: %w", path, err)
	}
	a.closers = append(a.closers, z)
	f, err := z.Open(name + ".npy")
	if errors.Is(err, fs.ErrNotExist) {
		have, err := List(path)
		return a, errors.Join(err, fmt.Errorf("%s: there is no array %q (set x and y to arrays among %s)", path, name, diag.List(have)))
	}
	if err != nil {
		return a, fmt.Errorf("%s: %w", a.Name, err)
	}
	a.closers = append(a.closers, f)
	return a, a.start(f)
}

const (
	maxNPYSample = 1 << 28 // bytes
	maxNPYAxes   = 32      // the limit of NumPy 1
)

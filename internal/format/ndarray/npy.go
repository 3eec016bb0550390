package ndarray

import (
	"encoding/binary"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// NPYHeader is the header of NumPy's .npy format, as described by numpy.lib.format:
//
//	"\x93NUMPY"   magic
//	2 bytes       major and minor version
//	2 or 4 bytes  length of the dictionary, little-endian; 2 bytes in version 1
//	dictionary    a Python literal, such as {'descr': '<f4', 'fortran_order': False, 'shape': (3, 4), }
//
// The elements follow the header. Callers decide which shapes they support.
type NPYHeader struct {
	Descr     string // dtype as written, such as "<f4"
	Type      string // dtype without its byte order, such as "f4"
	BigEndian bool
	Fortran   bool  // the elements are in column-major order
	Shape     []int // non-negative; empty for a scalar
	Size      int64 // bytes read: the offset of the elements or, after an error, of the error
}

var elements = map[string]DType{
	"b1": Bool, "f2": Float16, "f4": Float32, "f8": Float64,
	"i1": Int8, "i2": Int16, "i4": Int32, "i8": Int64,
	"u1": Uint8, "u2": Uint16, "u4": Uint32, "u8": Uint64,
}

// Element returns the type of the elements. Its Size is 0 unless they are numbers or bools.
func (h NPYHeader) Element() DType { return elements[h.Type] }

// maxDictionary is the maximum length of the dictionary. It is well above the default limit of NumPy.
const maxDictionary = 1 << 16

var (
	descrEntry   = regexp.MustCompile(`'descr':\s*'([<>|=]?)([a-zA-Z]\d*)'`)
	fortranEntry = regexp.MustCompile(`'fortran_order':\s*(True|False)`)
	shapeEntry   = regexp.MustCompile(`'shape':\s*\(([\d,\s]*)\)`)
)

// ReadNPYHeader reads a header and leaves r at the first element. For a truncated header it returns io.EOF or io.ErrUnexpectedEOF.
// Structured dtypes are an error.
func ReadNPYHeader(r io.Reader) (h NPYHeader, err error) {
	read := func(b []byte) error {
		n, err := io.ReadFull(r, b)
		h.Size += int64(n)
		return err
	}
	var head [8]byte
	if err := read(head[:]); err != nil {
		return h, err
	}
	if string(head[:6]) != "\x93NUMPY" || head[6] < 1 || head[6] > 3 {
		return h, fmt.Errorf("the file starts with % x, want \\x93NUMPY and a version from 1 to 3", head)
	}
	var length [4]byte
	if err := read(length[:min(2*head[6], 4)]); err != nil {
		return h, err
	}
	n := binary.LittleEndian.Uint32(length[:])
	if n > maxDictionary {
		return h, fmt.Errorf("the header is too large: %d bytes, want at most %d", n, maxDictionary)
	}
	text := make([]byte, n)
	if err := read(text); err != nil {
		return h, err
	}
	err = h.parse(string(text))
	return h, err
}

func (h *NPYHeader) parse(text string) error {
	descr := descrEntry.FindStringSubmatch(text)
	fortran := fortranEntry.FindStringSubmatch(text)
	shape := shapeEntry.FindStringSubmatch(text)
	if descr == nil || fortran == nil || shape == nil {
		return fmt.Errorf("the header is %.200q, expected a plain dtype in 'descr', 'fortran_order' and 'shape'", text)
	}
	h.Descr, h.Type, h.BigEndian, h.Fortran = descr[1]+descr[2], descr[2], descr[1] == ">", fortran[1] == "True"
	sizes := strings.Trim(shape[1], ", \t\r\n\f")
	if sizes == "" {
		return nil
	}
	for size := range strings.SplitSeq(sizes, ",") {
		d, err := strconv.Atoi(strings.TrimSpace(size))
		if err != nil {
			return fmt.Errorf("invalid shape (%.200s)", shape[1])
		}
		h.Shape = append(h.Shape, d)
	}
	return nil
}

// Float32NPYHeader returns the header of an .npy file with a little-endian, row-major matrix of float32.
func Float32NPYHeader(rows, columns int) []byte {
	const size, prefix = 128, "\x93NUMPY\x01\x00"
	const length = size - len(prefix) - 2
	dictionary := fmt.Sprintf("{'descr': '<f4', 'fortran_order': False, 'shape': (%d, %d), }", rows, columns)
	header := binary.LittleEndian.AppendUint16([]byte(prefix), uint16(length))
	return fmt.Appendf(header, "%-*s\n", length-1, dictionary)
}

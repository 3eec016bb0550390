package arrays

import (
	"bufio"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// MaxIDXBytes is the maximum size of the data in an IDX file.
const MaxIDXBytes = min(4<<30, math.MaxInt>>1+1)

// IDX is a decoded IDX file. dataset.IDX documents the format.
type IDX struct {
	Dims []int  // one or more, each at least 1
	Data []byte // product of Dims
}

// Len returns the number of records.
func (x *IDX) Len() int { return x.Dims[0] }

// RecordLen returns the size of one record in bytes.
func (x *IDX) RecordLen() int { return ndarray.Size(x.Dims[1:]) }

const (
	idxUbyte   = 0x08 // the element type of every image dataset in this format
	idxMaxDims = 8    // images have 3, color images 4
)

// DecodeIDX reads a complete IDX file, plain or gzip-compressed, with at most maxBytes of data.
func DecodeIDX(r io.Reader, maxBytes int64) (*IDX, error) {
	plain, err := gunzip(r)
	if err != nil {
		return nil, err
	}
	in := &countingReader{r: plain}
	dims, size, err := readIDXHeader(in, maxBytes)
	if err != nil {
		return nil, err
	}
	if err := checkMemory(size, "an IDX file", "save the images as NumPy arrays, which need not fit"); err != nil {
		return nil, err
	}
	data, err := readExactly(in, size)
	if err != nil {
		return nil, fmt.Errorf("offset %d: %w after %d of %d bytes of data (dimensions %v)", in.n, err, len(data), size, dims)
	}
	if err := expectEnd(in); err != nil {
		return nil, err
	}
	return &IDX{Dims: dims, Data: data}, nil
}

// ReadIDX decodes the file at path.
func ReadIDX(path string) (*IDX, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err // includes the path
	}
	defer f.Close() // only read from
	x, err := DecodeIDX(f, MaxIDXBytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return x, nil
}

// gunzip returns the decompressed bytes of r, or r itself if it is not gzip.
func gunzip(r io.Reader) (io.Reader, error) {
	br := bufio.NewReaderSize(r, 64<<10)
	magic, err := br.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("offset 0: %w", err)
	}
	if len(magic) < 2 || magic[0] != 0x1f || magic[1] != 0x8b {
		return br, nil
	}
	z, err := gzip.NewReader(br)
	if err != nil {
		return nil, fmt.Errorf("gzip header: %w", truncated(err))
	}
	return z, nil
}

// readIDXHeader returns the dimensions and their product in bytes.
func readIDXHeader(in *countingReader, maxBytes int64) (dims []int, size int64, err error) {
	var b [4 * idxMaxDims]byte
	if _, err := io.ReadFull(in, b[:4]); err != nil {
		return nil, 0, fmt.Errorf("offset %d: %w in the IDX header", in.n, truncated(err))
	}
	switch {
	case b[0] != 0 || b[1] != 0:
		return nil, 0, fmt.Errorf("offset 0: IDX magic starts with %02x %02x, want 00 00 (or 1f 8b, gzip)", b[0], b[1])
	case b[2] != idxUbyte:
		return nil, 0, fmt.Errorf("offset 2: IDX element type is 0x%02x, want 0x%02x (unsigned byte)", b[2], idxUbyte)
	case b[3] < 1 || b[3] > idxMaxDims:
		return nil, 0, fmt.Errorf("offset 3: IDX has %d dimensions, want 1 to %d", b[3], idxMaxDims)
	}
	sizes := b[:4*int(b[3])]
	if _, err := io.ReadFull(in, sizes); err != nil {
		return nil, 0, fmt.Errorf("offset %d: %w in the IDX header", in.n, truncated(err))
	}
	return parseDims(sizes, maxBytes)
}

// parseDims parses the dimensions and returns their product, which must not exceed maxBytes.
func parseDims(sizes []byte, maxBytes int64) (dims []int, size int64, err error) {
	size = 1
	for axis := range len(sizes) / 4 {
		d := int64(binary.BigEndian.Uint32(sizes[4*axis:]))
		if d == 0 && axis == 0 {
			return nil, 0, errors.New("offset 4: zero samples, want at least 1")
		}
		if d == 0 {
			return nil, 0, fmt.Errorf("offset %d: IDX dimension %d is 0, want at least 1", 4+4*axis, axis)
		}
		if size > maxBytes/d {
			return nil, 0, fmt.Errorf("offset %d: IDX dimension %d is %d, so the data exceeds %d bytes",
				4+4*axis, axis, d, maxBytes)
		}
		size *= d
		dims = append(dims, int(d))
	}
	return dims, size, nil
}

// expectEnd makes sure that nothing follows; for gzip, this is also where its
// checksum is verified.
func expectEnd(in *countingReader) error {
	end := in.n
	var b [1]byte
	switch _, err := io.ReadFull(in, b[:]); {
	case err == nil:
		return fmt.Errorf("offset %d: trailing bytes after the last record, the first is 0x%02x", end, b[0])
	case errors.Is(err, gzip.ErrHeader):
		return fmt.Errorf("offset %d: trailing bytes after the gzip stream", end)
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("offset %d: %w", end, truncated(err))
	}
	return nil
}

// Package safetensors parses and validates the header of a safetensors file. It reads no tensor data, so callers can load a whole
// file (internal/format/tensorfile) or one tensor at a time (internal/interop/weights).
package safetensors

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

const (
	// MaxHeader is the maximum size of a header in bytes.
	MaxHeader = 16 << 20
	// MetadataKey is the only header entry that is not a tensor.
	MetadataKey = "__metadata__"
	// BaseKey is the entry of the metadata that has the relative path of a file with the model's other tensors.
	BaseKey = "dlnode.base"
)

// BasePath matches the values of BaseKey, which lead from a checkpoint to a directory in its store. The group is the name of that
// directory, which has the SHA-256 of the file, or the digest of its pieces.
var BasePath = regexp.MustCompile(`^\.\./\.\./(base-(?:pieces-)?[0-9a-f]{64})/frozen\.safetensors$`)

var dtypes = map[string]ndarray.DType{
	"F16": ndarray.Float16, "BF16": ndarray.BFloat16, "F32": ndarray.Float32, "F64": ndarray.Float64, "BOOL": ndarray.Bool,
	"I8": ndarray.Int8, "I16": ndarray.Int16, "I32": ndarray.Int32, "I64": ndarray.Int64,
	"U8": ndarray.Uint8, "U16": ndarray.Uint16, "U32": ndarray.Uint32, "U64": ndarray.Uint64,
	"F8_E4M3": {Name: "float8_e4m3", Size: 1}, "F8_E5M2": {Name: "float8_e5m2", Size: 1},
}

// Entry describes a tensor.
type Entry struct {
	Name   string
	DType  floats.Type // as the header names it
	Type   ndarray.DType
	Shape  []int
	Offset int64 // of its data from the start of the file, in bytes
	Size   int64 // of its data, in bytes
}

// ReadHeader reads the header of a file of size bytes and leaves r at the start of the data. It returns the tensors in file order,
// and checks that they cover the data without gaps or overlaps. It allocates no more than a small multiple of the header's size.
//
// With strict, only dtype F32 is accepted, and empty names, unknown fields and non-string metadata are errors.
func ReadHeader(r io.Reader, size int64, strict bool) ([]Entry, error) {
	header, err := readJSON(r, size)
	if err != nil {
		return nil, err
	}
	entries, err := parseHeader(header, strict)
	if err != nil {
		return nil, fmt.Errorf("header: %w", err)
	}
	return entries, locate(entries, 8+int64(len(header)), size)
}

// ReadMetadata returns the metadata in the header of a file of size bytes. It skips values that are not strings.
func ReadMetadata(r io.Reader, size int64) (map[string]string, error) {
	var fields struct {
		Metadata map[string]string `json:"__metadata__"`
	}
	header, err := readJSON(r, size)
	if err == nil {
		err = json.Unmarshal(header, &fields)
	}
	if errors.As(err, new(*json.UnmarshalTypeError)) {
		err = nil
	}
	return fields.Metadata, err
}

// readJSON reads the bytes of the header.
func readJSON(r io.Reader, size int64) ([]byte, error) {
	if size < 8 {
		return nil, fmt.Errorf("a safetensors file must have at least 8 bytes, got %d", size)
	}
	var n uint64
	if err := binary.Read(r, binary.LittleEndian, &n); err != nil {
		return nil, fmt.Errorf("read the header length: %w", err)
	}
	if n > MaxHeader || n > uint64(size-8) {
		return nil, fmt.Errorf("invalid header length %d: %d bytes follow, and the limit is %d", n, size-8, MaxHeader)
	}
	header := make([]byte, n)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, fmt.Errorf("read the header: %w", err)
	}
	return header, nil
}

// parseHeader decodes the header token by token, because json.Unmarshal ignores duplicate keys.
func parseHeader(header []byte, strict bool) (entries []Entry, err error) {
	dec := json.NewDecoder(bytes.NewReader(header))
	if strict {
		dec.DisallowUnknownFields()
	}
	if _, err := dec.Token(); err != nil || header[0] != '{' {
		return nil, errors.New("does not start with {")
	}
	seen := map[string]bool{}
	for dec.More() {
		token, err := dec.Token()
		if err != nil {
			return nil, err
		}
		name, ok := token.(string)
		if !ok || strict && name == "" || seen[name] {
			return nil, fmt.Errorf("tensor name %q is invalid or used twice", name)
		}
		seen[name] = strict || name != MetadataKey
		switch {
		case name != MetadataKey:
			entries = append(entries, Entry{Name: name})
			err = entries[len(entries)-1].decode(dec, strict)
		case strict:
			err = dec.Decode(new(map[string]string))
		default:
			err = dec.Decode(new(json.RawMessage))
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
	}
	if _, err := dec.Token(); err != nil {
		return nil, err
	}
	if _, err := dec.Token(); err != io.EOF {
		return nil, errors.New("unexpected data follows the closing brace")
	}
	return entries, nil
}

// decode reads the fields of an entry. Its Offset is relative to the start of the data.
func (e *Entry) decode(dec *json.Decoder, strict bool) error {
	var fields struct {
		DType string  `json:"dtype"`
		Shape []int   `json:"shape"`
		Range []int64 `json:"data_offsets"`
	}
	if err := dec.Decode(&fields); err != nil {
		return err
	}
	e.DType, e.Type, e.Shape = floats.Type(fields.DType), dtypes[fields.DType], fields.Shape
	if e.DType.Quantized() { // only in the shared base of a run; no block has more bytes than its elements in 16 bits
		e.Type = ndarray.DType{Name: fields.DType, Size: 2}
	}
	switch {
	case strict && fields.DType != "F32":
		return fmt.Errorf("dtype is %q, only F32 is supported", fields.DType)
	case e.Type.Size == 0:
		return fmt.Errorf("unknown dtype %q", fields.DType)
	case strict && e.Shape == nil || len(fields.Range) != 2:
		return errors.New("shape or data_offsets is missing or malformed")
	}
	n, err := Elements(e.Shape, e.Type.Size)
	if err != nil {
		return err
	}
	e.Offset, e.Size = fields.Range[0], int64(n*e.Type.Size)
	if e.DType.Quantized() {
		if !e.DType.Holds(n) {
			return fmt.Errorf("shape %v does not consist of whole blocks of %s", e.Shape, e.DType)
		}
		e.Size = e.DType.Bytes(n)
	}
	if end := fields.Range[1]; e.Offset < 0 || end < e.Offset || end-e.Offset != e.Size {
		return fmt.Errorf("%s of shape %v needs %d bytes, but data_offsets is [%d, %d]", e.Type.Name, e.Shape, e.Size, e.Offset, end)
	}
	return nil
}

// Elements returns the product of the dimensions. It fails if that many elements of size bytes can't be addressed.
func Elements(shape []int, size int) (int, error) {
	n := 1
	for _, d := range shape {
		if d < 0 {
			return 0, fmt.Errorf("shape %v has a negative dimension", shape)
		}
		if d > 0 && n > math.MaxInt/size/d {
			return 0, fmt.Errorf("shape %v is too large", shape)
		}
		n *= d
	}
	return n, nil
}

// locate sorts the entries, checks that they fill the file from byte start to size, and makes their offsets absolute.
func locate(entries []Entry, start, size int64) error {
	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Size, b.Size)) })
	end := int64(0) // can't overflow: it is the end in data_offsets
	for i, e := range entries {
		if e.Offset != end {
			return fmt.Errorf("tensor %q starts at byte %d, but the previous one ends at %d", e.Name, e.Offset, end)
		}
		end += e.Size
		entries[i].Offset += start
	}
	if have := size - start; have < end {
		return fmt.Errorf("the file is truncated: %d of %d data bytes are missing; copy it again", end-have, end)
	} else if have > end {
		return fmt.Errorf("%d unexpected bytes after the last tensor", have-end)
	}
	return nil
}

package onnxpb

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// MaxFile is the maximum size of a file in bytes, a limit of Protocol Buffers. Larger models keep their weights in external files.
const MaxFile = 1<<31 - 1

const (
	// maxMessages limits the nodes, tensors, attributes and so on in a file. An empty one needs two bytes on disk but several hundred
	// in memory. A model with a thousand layers has about 20,000.
	maxMessages = 1 << 20
	// maxDescription limits the encoded name, shape and type of an initializer, in bytes.
	maxDescription = 4 << 10
)

var errNoGraph = errors.New("not an ONNX file: it has no graph")

// field is the position of a field in a file.
type field struct {
	name          protoreflect.Name              // "" if unknown
	message       protoreflect.MessageDescriptor // the type of its content; nil unless that is a message
	start, lo, hi int64                          // its tag is at start, and its content at [lo, hi)
}

// root returns a whole file as a field.
func root(size int64) field {
	return field{message: (*ModelProto)(nil).ProtoReflect().Descriptor(), hi: size}
}

// scanner finds fields in a file without reading their content.
type scanner struct {
	r    io.ReaderAt
	head [20]byte // a tag and a varint
}

// each calls visit for each field of a message, in order. It does nothing if parent is not a message.
func (s *scanner) each(parent field, visit func(field) error) error {
	for at := parent.lo; parent.message != nil && at < parent.hi; {
		head := s.head[:min(int64(len(s.head)), parent.hi-at)]
		if n, err := s.r.ReadAt(head, at); n < len(head) {
			return err
		}
		number, wire, n := protowire.ConsumeTag(head)
		length, k := uint64(0), n
		if n > 0 && wire == protowire.BytesType {
			length, k = protowire.ConsumeVarint(head[n:])
		} else if n > 0 {
			k = protowire.ConsumeFieldValue(number, wire, head[n:])
		}
		f := field{start: at, lo: at + int64(n+k)}
		if k < 0 || length > uint64(parent.hi-f.lo) {
			return fmt.Errorf("the file is corrupt or truncated: invalid field at byte %d", at)
		}
		f.hi = f.lo + int64(length)
		if d := parent.message.Fields().ByNumber(number); d != nil {
			f.name = d.Name()
			if wire == protowire.BytesType {
				f.message = d.Message()
			}
		}
		if err := visit(f); err != nil {
			return err
		}
		at = f.hi
	}
	return nil
}

// Check scans the top-level fields of a file of size bytes, and returns an error if it can't be an ONNX file.
func Check(r io.ReaderAt, size int64) error {
	if size > MaxFile {
		return fmt.Errorf("the file has %d bytes, but the ONNX size limit is %d bytes", size, MaxFile)
	}
	fields, result := 0, errNoGraph
	err := (&scanner{r: r}).each(root(size), func(f field) error {
		if fields++; fields > maxMessages || f.start == 0 && f.name == "" {
			return fmt.Errorf("unexpected field at byte %d", f.start)
		}
		if f.name == "graph" && f.message != nil {
			result = nil
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("not an ONNX file: %w", err)
	}
	return result
}

// Decode decodes a whole file; the model that it returns has a graph. Memory use is at most a small multiple of the file's size,
// whatever sizes the file declares.
func Decode(file []byte) (*ModelProto, error) {
	s, size := &scanner{r: bytes.NewReader(file)}, int64(len(file))
	if err := Check(s.r, size); err != nil {
		return nil, err
	}
	m, messages := &ModelProto{}, 0
	var count func(field) error
	count = func(f field) error {
		if f.message != nil {
			if messages++; messages > maxMessages {
				return fmt.Errorf("the file has more than %d nodes, tensors and attributes", maxMessages)
			}
		}
		return s.each(f, count)
	}
	err := count(root(size))
	if err == nil {
		err = proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(file, m)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid ONNX file: %w", err)
	}
	return m, nil
}

// Metadata returns the metadata_props of a file without reading its graph.
func Metadata(r io.ReaderAt, size int64) (map[string]string, error) {
	all := map[string]string{}
	return all, (&scanner{r: r}).each(root(size), func(f field) error {
		if f.name != "metadata_props" || f.message == nil {
			return nil
		}
		content, err := io.ReadAll(io.NewSectionReader(r, f.start, f.hi-f.start))
		var one ModelProto
		if err == nil && proto.Unmarshal(content, &one) == nil { // frameworks may store bytes that are not UTF-8
			maps.Copy(all, one.MetadataProps)
		}
		return err
	})
}

// Initializers calls visit for each initializer of the graph without reading its elements, so the file may be larger than memory.
// Only the name, shape, type and data location of t are set. data is its raw_data, float_data or double_data; nil if it has none.
func Initializers(r io.ReaderAt, size int64, visit func(t *TensorProto, data *io.SectionReader) error) error {
	s := &scanner{r: r}
	var descend func(field) error
	descend = func(f field) error {
		switch f.name {
		case "graph":
			return s.each(f, descend)
		case "initializer":
			t, data, err := s.initializer(f)
			if err != nil {
				return err
			}
			return visit(t, data)
		}
		return nil
	}
	return s.each(root(size), descend)
}

// initializer decodes the fields that describe a tensor, and locates its elements.
func (s *scanner) initializer(tensor field) (t *TensorProto, data *io.SectionReader, err error) {
	var description []byte
	var name string
	err = s.each(tensor, func(f field) error {
		switch f.name {
		case "raw_data", "float_data", "double_data":
			data = io.NewSectionReader(s.r, f.lo, f.hi-f.lo)
		case "name", "dims", "data_type", "data_location":
			n := len(description)
			if int64(n)+f.hi-f.start > maxDescription {
				return fmt.Errorf("the name and shape of a tensor exceed %d bytes", maxDescription)
			}
			description = append(description, make([]byte, f.hi-f.start)...)
			_, err := s.r.ReadAt(description[n:], f.start)
			if f.name == "name" { // ONNX allows any bytes, while Unmarshal requires UTF-8
				name, description = string(description[n+int(f.lo-f.start):]), description[:n]
			}
			return err
		}
		return nil
	})
	t = new(TensorProto)
	if err == nil {
		err = proto.Unmarshal(description, t)
	}
	t.Name = name
	return t, data, err
}

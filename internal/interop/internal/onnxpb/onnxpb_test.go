package onnxpb

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

func marshal(t *testing.T, m *ModelProto) []byte {
	t.Helper()
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestInvalidModelsAreRejected(t *testing.T) {
	good := marshal(t, &ModelProto{IrVersion: 8, Graph: &GraphProto{Name: "g", Node: []*NodeProto{{OpType: "Relu"}}}})
	if m, err := Decode(good); err != nil || m.Graph.Node[0].OpType != "Relu" {
		t.Fatalf("got %v, %v", m, err)
	}
	// A graph that claims ten gigabytes.
	huge := protowire.AppendVarint(protowire.AppendTag(nil, 7, protowire.BytesType), 10<<30)
	for name, c := range map[string]struct {
		file []byte
		want string
	}{
		"cut off":  {good[:len(good)-1], "corrupt or truncated"},
		"a claim":  {append(huge, "some bytes"...), "corrupt or truncated"},
		"a text":   {[]byte("name: job\ndata: mnist\n"), "not an ONNX file"},
		"nothing":  {nil, "it has no graph"},
		"no graph": {marshal(t, &ModelProto{IrVersion: 8}), "it has no graph"},
	} {
		if _, err := Decode(c.file); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error with %q", name, err, c.want)
		}
	}
}

// Empty nodes take two bytes each in a file, and hundreds in memory.
func TestSmallFilesCantTakeMuchMemory(t *testing.T) {
	nodes := []byte(strings.Repeat("\x0a\x00", 20<<20))
	file := protowire.AppendBytes(protowire.AppendTag(nil, 7, protowire.BytesType), nodes)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := Decode(file)
	runtime.ReadMemStats(&after)
	if err == nil || !strings.Contains(err.Error(), "more than 1048576 nodes") {
		t.Errorf("got %v, want an error", err)
	}
	if used := after.TotalAlloc - before.TotalAlloc; used > 1<<20 {
		t.Errorf("rejecting %d bytes took %d bytes of memory", len(file), used)
	}
}

func TestTensorsOfEveryTypeAndForm(t *testing.T) {
	le := binary.LittleEndian
	of := func(kind DataType, n int64, fill func(x *TensorProto)) *TensorProto {
		x := &TensorProto{DataType: int32(kind), Dims: []int64{n}}
		fill(x)
		return x
	}
	halves := []uint16{0x3c00, 0xc000, 0x0001, 0x7bff, 0xfc00} // 1, -2, the smallest, the greatest, -infinity
	wantHalves := []float32{1, -2, 1.0 / (1 << 24), 65504, float32(math.Inf(-1))}
	for name, c := range map[string]struct {
		t    *TensorProto
		want []float32
	}{
		"float":       {of(Float, 2, func(x *TensorProto) { x.FloatData = []float32{1.5, -2} }), []float32{1.5, -2}},
		"float, raw":  {of(Float, 1, func(x *TensorProto) { x.RawData = le.AppendUint32(nil, math.Float32bits(0.1)) }), []float32{0.1}},
		"double":      {of(Double, 1, func(x *TensorProto) { x.DoubleData = []float64{0.1} }), []float32{0.1}},
		"double, raw": {of(Double, 1, func(x *TensorProto) { x.RawData = le.AppendUint64(nil, math.Float64bits(-0.1)) }), []float32{-0.1}},
		"half": {of(Float16, 5, func(x *TensorProto) {
			for _, h := range halves {
				x.Int32Data = append(x.Int32Data, int32(h))
			}
		}), wantHalves},
		"half, raw": {of(Float16, 5, func(x *TensorProto) {
			for _, h := range halves {
				x.RawData = le.AppendUint16(x.RawData, h)
			}
		}), wantHalves},
		"bfloat16": {of(BFloat16, 1, func(x *TensorProto) { x.RawData = []byte{0xc0, 0x3f} }), []float32{1.5}},
		"int64":    {of(Int64, 2, func(x *TensorProto) { x.Int64Data = []int64{-1, 7} }), []float32{-1, 7}},
		"int8":     {of(Int8, 2, func(x *TensorProto) { x.Int32Data = []int32{-1, 7} }), []float32{-1, 7}},
		"empty":    {of(Float, 0, func(*TensorProto) {}), []float32{}},
	} {
		if got, err := c.t.Floats(nil); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, c.want)
		}
	}
	ints := of(Int32, 2, func(x *TensorProto) { x.RawData = []byte{255, 255, 255, 255, 3, 0, 0, 0} })
	if got, err := ints.Ints(nil); err != nil || !slices.Equal(got, []int64{-1, 3}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestLargeTensorsMayBeInExternalFiles(t *testing.T) {
	files := fstest.MapFS{"model.data": {Data: []byte{9, 9, 9, 9, 0, 0, 0x80, 0x3f, 0, 0, 0, 0x40}}}
	tensor := func(location, offset string, dims ...int64) *TensorProto {
		return &TensorProto{
			DataType: int32(Float), Dims: dims, DataLocation: 1,
			ExternalData: map[string]string{"location": location, "offset": offset},
		}
	}
	if got, err := tensor("model.data", "4", 2).Floats(files); err != nil || !slices.Equal(got, []float32{1, 2}) {
		t.Errorf("got %v, %v", got, err)
	}
	for want, bad := range map[string]*TensorProto{
		"needs 8 at offset 8":              tensor("model.data", "8", 2),
		"needs 4294967296 at offset 4":     tensor("model.data", "4", 1<<30),
		"must be in the model's directory": tensor("../model.data", "4", 2),
		"file does not exist":              tensor("other.data", "4", 2),
		`offset "four" is not an integer`:  tensor("model.data", "four", 2),
		"invalid shape":                    tensor("model.data", "0", 1<<40, 1<<40),
	} {
		if _, err := bad.Floats(files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if _, err := tensor("model.data", "4", 2).Floats(nil); err == nil {
		t.Error("another file was read without its directory")
	}
}

// countingReader counts the bytes that are read.
type countingReader struct {
	*bytes.Reader
	n int
}

func (r *countingReader) ReadAt(b []byte, at int64) (int, error) {
	r.n += len(b)
	return r.Reader.ReadAt(b, at)
}

func TestInitializersAreListedWithoutReadingTheirData(t *testing.T) {
	w := &TensorProto{Name: "w", DataType: int32(Float), Dims: []int64{512, 512}, RawData: make([]byte, 1<<20)}
	r := &countingReader{Reader: bytes.NewReader(marshal(t, &ModelProto{IrVersion: 8, Graph: &GraphProto{Initializer: []*TensorProto{w}}}))}
	listed := false
	err := Initializers(r, r.Size(), func(got *TensorProto, data *io.SectionReader) error {
		listed = got.Name == w.Name && slices.Equal(got.Dims, w.Dims) && got.Type().Name == "float32" && data.Size() == 1<<20
		return nil
	})
	if err != nil || !listed || r.n > 1<<10 {
		t.Errorf("listed: %t, after reading %d bytes: %v", listed, r.n, err)
	}
}

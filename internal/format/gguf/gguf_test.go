package gguf

import (
	"bytes"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
)

func tensor(name string, x []float32, shape ...int) Tensor {
	return Tensor{Name: name, Shape: shape, Data: func() ([]float32, error) { return x, nil }}
}

func TestAFileHasTheSpecifiedLayout(t *testing.T) {
	t.Parallel()
	blocks := make([]float32, 64) // the second one stays zero
	copy(blocks, []float32{-254, 1, -5, 2.9})
	f := File{
		Type:     Q8,
		Metadata: Metadata{"b": []string{"x"}, "a": true, "c": []float64{1}, "d": int32(-1)},
		Tensors:  []Tensor{tensor("matrix", blocks, 2, 32), tensor("vector", []float32{1}, 1), tensor("narrow", []float32{1, -2}, 1, 2)},
	}
	u32 := func(n uint32) string { return string(le.AppendUint32(nil, n)) }
	u64 := func(n uint32) string { return u32(n) + u32(0) }
	text := func(s string) string { return u64(uint32(len(s))) + s }
	padded := func(s string, n int) string { return s + strings.Repeat("\x00", (n-len(s)%n)%n) }
	header := "GGUF" + u32(3) + u64(3) + u64(6) +
		text("a") + u32(7) + "\x01" +
		text("b") + u32(9) + u32(8) + u64(1) + text("x") +
		text("c") + u32(9) + u32(6) + u64(1) + u32(0x3f800000) +
		text("d") + u32(5) + u32(0xffffffff) +
		text("general.file_type") + u32(4) + u32(7) +
		text("general.quantization_version") + u32(4) + u32(2) +
		text("matrix") + u32(2) + u64(32) + u64(2) + u32(8) + u64(0) +
		text("vector") + u32(1) + u64(1) + u32(0) + u64(96) +
		text("narrow") + u32(2) + u64(2) + u64(1) + u32(1) + u64(128)
	want := padded(header, 32) + padded("\x00\x40\x81\x01\xfd\x01", 96) + padded(u32(0x3f800000), 32) + padded("\x00\x3c\x00\xc0", 32)
	var got strings.Builder
	if n, err := f.WriteTo(&got); err != nil || got.String() != want || n != int64(len(want)) {
		t.Errorf("%d bytes, error %v:\n got %q\nwant %q", n, err, got.String(), want)
	}
}

func TestTheChunksOfATensorAreContiguous(t *testing.T) {
	t.Parallel()
	x := slices.Repeat([]float32{1, 2}, chunkLen+512)
	for _, kind := range []*Type{F32, F16, BF16, Q8} {
		var got bytes.Buffer
		_, err := File{Type: kind, Tensors: []Tensor{tensor("x", x, 1, len(x))}}.WriteTo(&got)
		if want, _ := kind.encode(nil, x); err != nil || !bytes.HasSuffix(got.Bytes(), want) {
			t.Errorf("%s: wrong bytes, or the error %v", kind.Name, err)
		}
	}
}

func TestValuesOutOfRangeAreRejected(t *testing.T) {
	t.Parallel()
	for _, kind := range []*Type{F16, BF16, Q8} {
		for _, v := range []float32{-math.MaxFloat32, float32(math.NaN())} {
			x := append(make([]float32, 31), v)
			_, err := File{Type: kind, Tensors: []Tensor{tensor("x", x, 1, 32)}}.WriteTo(io.Discard)
			if err == nil || !strings.Contains(err.Error(), "out of the range of "+kind.Name) {
				t.Errorf("%s: got %v for %g", kind.Name, err, v)
			}
		}
	}
}

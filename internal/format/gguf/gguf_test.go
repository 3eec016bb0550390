package gguf

import (
	"bytes"
	"errors"
	"io"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/floats"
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
		_, err := File{Type: kind, Tensors: []Tensor{tensor("x", x, len(x)/32, 32)}}.WriteTo(&got)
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

func TestBlocksOfEveryFormatAreReadAsTheyWereWritten(t *testing.T) {
	t.Parallel()
	const rows, width = 3, chunkLen / 2
	matrix := func(name string, v floats.Values) Tensor {
		return Tensor{Name: name, Shape: []int{v.Len() / width, width}, Type: TypeOf(v), Rows: func(lo, hi int) (floats.Values, error) {
			return v.Slice(lo*width, hi*width), nil
		}}
	}
	// The values of llama_ftype for a file without Q6_K in its layers, and with it.
	fileTypes := map[string][2]int{"Q4_0": {2, 2}, "Q4_1": {3, 3}, "Q5_0": {8, 8}, "Q5_1": {9, 9}, "Q8_0": {7, 7}, "Q4_K": {14, 15}, "Q5_K": {16, 17}, "Q6_K": {18, 18},
		"Q3_K": {12, 12}, "IQ4_NL": {25, 25}, "IQ4_XS": {30, 30}}
	for _, format := range kernel.BlockFormats {
		want := floats.Make(floats.Type(format.Name), rows*width)
		for i := range want.Blocks.Data {
			want.Blocks.Data[i] = byte(i % 251)
		}
		for i, other := range []string{"output.weight", "blk.0.ffn_down.weight"} {
			var file bytes.Buffer
			_, errWrite := File{Type: Q8, Tensors: []Tensor{matrix(other, floats.Make("Q6_K", width)), matrix("blk.0.x", want)}}.WriteTo(&file)
			metadata, entries, err := parse(bytes.NewReader(file.Bytes()), int64(file.Len()))
			if err := errors.Join(errWrite, err); err != nil {
				t.Fatal(err)
			}
			got := floats.Make(entries[1].Type, want.Len())
			if err := got.Read(entries[1].Part(0, 1)); err != nil || got.Type() != want.Type() || !got.Equal(want) {
				t.Errorf("%s: got other blocks, of the type %s (%v)", format.Name, got.Type(), err)
			}
			if got := metadata["general.file_type"]; got != fileTypes[format.Name][i] {
				t.Errorf("%s beside %s: general.file_type is %v, want %d", format.Name, other, got, fileTypes[format.Name][i])
			}
		}
	}
}

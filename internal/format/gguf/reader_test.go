package gguf

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func encoded(t testing.TB, m Metadata, tensors ...Tensor) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := (File{Type: Q8, Metadata: m, Tensors: tensors}).WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

var sampleMetadata = Metadata{"texts": []string{"x", ""}, "on": true, "epsilon": 1e-5, "ids": []int32{-1, 2}, "count": 7, "scores": []float64{0.1}}

// sample is a file that ends with the last byte of a tensor.
func sample(t testing.TB) []byte {
	return encoded(t, sampleMetadata, tensor("matrix", slices.Repeat([]float32{127, -3}, 32), 2, 32), tensor("vector", make([]float32, 8), 8))
}

func TestAWrittenFileIsRead(t *testing.T) {
	t.Parallel()
	b := sample(t)
	m, entries, err := parse(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range sampleMetadata {
		if !reflect.DeepEqual(m[key], want) {
			t.Errorf("%s is %#v, want %#v", key, m[key], want)
		}
	}
	e, row := entries[0], floats.Make("Q8_0", 32)
	if err := row.Read(e.Part(1, 2)); err != nil || e.Type != "Q8_0" || !slices.Equal(e.Shape, []int{2, 32}) {
		t.Fatalf("got %+v (%v)", e, err)
	}
	if got := row.As(floats.F32).Float32; !slices.Equal(got, slices.Repeat([]float32{127, -3}, 16)) {
		t.Errorf("the second row is %v", got)
	}
}

func TestAFileThatIsCutOffAnywhereIsRejected(t *testing.T) {
	t.Parallel()
	b := sample(t)
	for size := len(magic); size < len(b); size++ {
		if _, _, err := parse(bytes.NewReader(b[:size]), int64(size)); err == nil || !strings.Contains(err.Error(), "truncated") {
			t.Errorf("%d of %d bytes: %v", size, len(b), err)
		}
	}
}

func TestAnInvalidHeaderIsNamedInLittleMemory(t *testing.T) {
	valid := sample(t)
	after := func(text string) int { return bytes.Index(valid, []byte(text)) + len(text) }
	const huge, pretended = "\x00\x00\x00\x10", 8 << 30 // a count that a file of that size could hold
	for _, c := range []struct {
		at          int
		bytes, want string
	}{
		{0, "GGML", "not a GGUF file"},
		{4, "\x01", "version 1 "},
		{4, "\x00\x00\x00\x03", "big-endian"},
		{8, huge, "asks for more"},
		{16, huge, "asks for more"},
		{24, huge, "asks for more"},
		{after("texts") + 8, huge, "asks for more"},
		{after("texts") + 4, "\x09", "elements of the type 9"},
		{after("count"), "\x63", "unknown type 99"},
		{after("matrix"), "\x05", "5 axes"},
		{after("matrix") + 4, "\x21", "[2 33], which is invalid for Q8_0"},
		{after("matrix") + 19, "\x40", "invalid for Q8_0"},
		{after("matrix") + 16, "\x01", "overlaps"},
		{after("matrix") + 20, "\x0a", "the type Q2_K"},
		{after("matrix") + 20, "\x63", "the type 99"},
		{after("vector") + 23, "\xff", "truncated"},
	} {
		b := slices.Clone(valid)
		copy(b[c.at:], c.bytes)
		var before, then runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, err := parse(bytes.NewReader(b), pretended*128)
		runtime.ReadMemStats(&then)
		if err == nil || !strings.Contains(err.Error(), c.want) || then.TotalAlloc-before.TotalAlloc > 1<<20 {
			t.Errorf("%q at byte %d: got %v after %d bytes, want %q", c.bytes, c.at, err, then.TotalAlloc-before.TotalAlloc, c.want)
		}
	}
}

func TestASplitFileNeedsAllItsParts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	parts := Parts(filepath.Join(dir, "m-00002-of-00002.gguf"))
	for i, name := range []string{"first", "second"} {
		if err := os.WriteFile(parts[i], encoded(t, Metadata{"split.no": i, "split.count": 2, "part": name}, tensor(name, []float32{1}, 1)), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Open(parts[1])
	if err != nil {
		t.Fatal(err)
	}
	if r.Metadata["part"] != "first" || len(r.Tensors) != 2 {
		t.Errorf("got %v and %v", r.Metadata, r.Tensors)
	}
	renamed := filepath.Join(dir, "m.gguf")
	if err := cmp.Or(r.Close(), os.Rename(parts[1], renamed)); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{parts[0]: "m-00002-of-00002.gguf", renamed: "is part 2 of 2"} {
		if _, err := Open(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add(sample(f))
	f.Add(encoded(f, bytePairs()))
	f.Add(encoded(f, pieces()))
	fuzz.Run(f, func(t *testing.T, b []byte) {
		m, entries, err := parse(bytes.NewReader(b), int64(len(b)))
		if err != nil {
			return
		}
		total := int64(0)
		for _, e := range entries {
			n, err := io.Copy(io.Discard, e.Part(0, 1))
			if total += n; err != nil || n != e.Size() || total > int64(len(b)) {
				t.Fatalf("%+v has %d bytes (%v)", e, n, err)
			}
		}
		RepairTokenizer(m)
		if tokenizer, err := ReadTokenizer(m); err == nil && len(tokenizer.JSON) == 0 {
			t.Fatal("the tokenizer is empty")
		}
	})
}

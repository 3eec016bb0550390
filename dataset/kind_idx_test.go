package dataset

import (
	"bytes"
	"encoding/hex"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func hexOf(sum [32]byte) string { return hex.EncodeToString(sum[:]) }

func TestDecodingInvertsEncoding(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		dims := rapid.SliceOfN(rapid.IntRange(1, 6), 1, 4).Draw(rt, "dims")
		n := 1
		for _, d := range dims {
			n *= d
		}
		want := &IDX{Dims: dims, Data: rapid.SliceOfN(rapid.Byte(), n, n).Draw(rt, "data")}
		file := idx(want.Dims, want.Data)
		if rapid.Bool().Draw(rt, "gzip") {
			file = zipped(t, file)
		}
		got, err := DecodeIDX(bytes.NewReader(file), MaxIDXBytes)
		if err != nil {
			rt.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			rt.Fatal(diff)
		}
		if got.Len()*got.RecordLen() != len(got.Data) {
			rt.Fatalf("%d records of %d bytes are not %d bytes", got.Len(), got.RecordLen(), len(got.Data))
		}
	})
}

// Each error names the offset, what was seen there and what was wanted.
func TestErrorsInIDXFilesNameOffsetAndValue(t *testing.T) {
	good := idx([]int{2, 3}, []byte{1, 2, 3, 4, 5, 6})
	edit := func(at int, b ...byte) []byte {
		return append(append(bytes.Clone(good[:at]), b...), good[at+len(b):]...)
	}
	z := zipped(t, good)
	badSum := bytes.Clone(z)
	badSum[len(badSum)-6] ^= 1
	for _, c := range []struct {
		name string
		file []byte
		want string
	}{
		{"empty", nil, "offset 0: the file is truncated in the IDX header"},
		{"short magic", good[:3], "offset 3: the file is truncated in the IDX header"},
		{"short sizes", good[:9], "offset 9: the file is truncated in the IDX header"},
		{"truncated", good[:15], "offset 15: the file is truncated after 3 of 6 bytes of data (dimensions [2 3])"},
		{"no data", good[:12], "offset 12: the file is truncated after 0 of 6 bytes of data (dimensions [2 3])"},
		{"trailing", append(bytes.Clone(good), 9), "offset 18: trailing bytes after the last record, the first is 0x09"},
		{"text", []byte("<html>not found"), "offset 0: IDX magic starts with 3c 68, want 00 00 (or 1f 8b, gzip)"},
		{"floats", edit(2, 0x0d), "offset 2: IDX element type is 0x0d, want 0x08 (unsigned byte)"},
		{"no dimension", edit(3, 0), "offset 3: IDX has 0 dimensions, want 1 to 8"},
		{"many dimensions", edit(3, 200), "offset 3: IDX has 200 dimensions, want 1 to 8"},
		{"zero samples", edit(7, 0), "offset 4: zero samples, want at least 1"},
		{"zero width", edit(11, 0), "offset 8: IDX dimension 1 is 0, want at least 1"},
		{"huge", edit(4, 0xff, 0xff, 0xff, 0xff, 0xff), "offset 8: IDX dimension 1 is 4278190083, so the data exceeds 4294967296 bytes"},
		{"short gzip header", z[:5], "gzip header: the file is truncated"},
		{"truncated gzip", z[:len(z)-12], "offset 18: the file is truncated"},
		{"no gzip checksum", z[:len(z)-8], "offset 18: the file is truncated"},
		{"gzip checksum", badSum, "offset 18: gzip: invalid checksum"},
		{"trailing gzip", append(bytes.Clone(z), "garbage, long enough"...), "offset 18: trailing bytes after the gzip stream"},
		{"second gzip", append(bytes.Clone(z), z...), "offset 18: trailing bytes after the last record, the first is 0x00"},
	} {
		_, err := DecodeIDX(bytes.NewReader(c.file), MaxIDXBytes)
		if err == nil || err.Error() != c.want {
			t.Errorf("%s:\n got %v\nwant %s", c.name, err, c.want)
		}
	}
}

func TestAFlippedBitOfAGzipFileIsFound(t *testing.T) {
	want := idx([]int{4, 4}, bytes.Repeat([]byte{7, 8}, 8))
	file := zipped(t, want)
	for i := range 8 * len(file) {
		bad := bytes.Clone(file)
		bad[i/8] ^= 1 << (i % 8)
		x, err := DecodeIDX(bytes.NewReader(bad), 1<<20)
		if err == nil && !bytes.Equal(idx(x.Dims, x.Data), want) {
			t.Errorf("bit %d flipped: decoded to something else without an error", i)
		}
	}
}

func TestAFalseHeaderAllocatesNoMemory(t *testing.T) {
	file := append(idx([]int{1 << 30}, nil), make([]byte, 1000)...)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := DecodeIDX(bytes.NewReader(file), MaxIDXBytes/4); err == nil {
		t.Error("a truncated file was accepted")
	}
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > 4<<20 {
		t.Errorf("%d bytes allocated for a file of %d", used, len(file))
	}
}

func TestDecompressionStopsAtTheLimit(t *testing.T) {
	file := zipped(t, idx([]int{1 << 22}, make([]byte, 1<<22)))
	_, err := DecodeIDX(bytes.NewReader(file), 1<<20)
	const want = "offset 4: IDX dimension 0 is 4194304, so the data exceeds 1048576 bytes"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// FuzzDecodeIDX checks that the data stay below the limit, and that an accepted plain file can be
// encoded again. Its seeds are in testdata.
func FuzzDecodeIDX(f *testing.F) {
	fuzz.Run(f, func(t *testing.T, file []byte) {
		const limit = 1 << 20
		x, err := DecodeIDX(bytes.NewReader(file), limit)
		if err != nil {
			return
		}
		if x.Len()*x.RecordLen() != len(x.Data) || len(x.Data) > limit {
			t.Fatalf("dimensions %v with %d bytes", x.Dims, len(x.Data))
		}
		if file[0] == 0 && !bytes.Equal(idx(x.Dims, x.Data), file) {
			t.Fatal("the file decodes to something else than it holds")
		}
	})
}

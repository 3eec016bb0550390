package table

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	spec "github.com/parquet-go/parquet-go/format"
)

// pageFiles returns the names of the files in testdata that pages.py has written.
func pageFiles(t testing.TB) (names []string) {
	all, err := os.ReadDir(filepath.Join("testdata", "pages"))
	if err != nil || len(all) == 0 {
		t.Fatalf("%d files (%v)", len(all), err)
	}
	for _, file := range all {
		names = append(names, filepath.Join("pages", file.Name()))
	}
	return names
}

func TestAllCodecsAndEncodingsGiveTheSameRows(t *testing.T) {
	t.Parallel()
	want := [][]string{{"number", "text", "flag", "list"}}
	for i := range 300 { // row 0 has only nulls
		list := []string{"[]", "[null]", "[null,1]", "[null,1,2]"}[i%4]
		row := []string{strconv.Itoa(i * i % 101), fmt.Sprint("word ", i/9), strconv.FormatBool(i%50 < 30), list}
		for column, every := range []int{7, 5, 11, 13} {
			if i%every == 0 {
				row[column] = ""
			}
		}
		want = append(want, row)
	}
	for _, name := range pageFiles(t) {
		if _, got := read(t, fixture(t, name), Options{}); !cmp.Equal(got, want) {
			t.Errorf("%s: %.500s", name, cmp.Diff(want, got))
		}
	}
}

func TestTheOldLZ4IsReadWithAndWithoutFrames(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("abc", 100)
	block, err := parquet.Lz4Raw.Encode(nil, []byte(text))
	check(t, err)
	frame := string(binary.BigEndian.AppendUint64(nil, uint64(len(text))<<32|uint64(len(block)))) + string(block)
	for page, want := range map[string]string{string(block): text, frame + frame: text + text} {
		if got, err := decompress(spec.Lz4, make([]byte, len(want)), []byte(page)); string(got) != want {
			t.Errorf("got %q (%v)", got, err)
		}
		if _, err := decompress(spec.Lz4, make([]byte, len(want)-1), []byte(page)); err == nil {
			t.Error("a page has expanded beyond its size")
		}
	}
}

func TestAPageMustMatchItsChecksum(t *testing.T) {
	t.Parallel()
	var file strings.Builder
	check(t, parquet.Write(&file, []struct{ A string }{{"first"}, {"middle"}, {"second"}}))
	err := readError(t, []byte(strings.Replace(file.String(), "middle", "muddle", 1)))
	if !strings.Contains(fmt.Sprint(err), "a page of column A is corrupt: it does not match its checksum") {
		t.Error(err)
	}
}

func TestTheWideDeltasOfDuckDBGiveItsIntegers(t *testing.T) {
	t.Parallel()
	want := [][]string{{"i32", "u32", "i64", "u64"}}
	for i := uint64(1); i <= 40; i++ {
		h := i * i * i * 0x9E3779B97F4A7C15
		want = append(want, strings.Fields(fmt.Sprint(int32(h>>32), h>>32, int64(h), h)))
	}
	if _, got := read(t, fixture(t, "wide-deltas.parquet"), Options{}); !cmp.Equal(got, want) {
		t.Error(cmp.Diff(want, got))
	}
}

func TestThePaddingOfFastparquetIsIgnored(t *testing.T) {
	t.Parallel()
	_, got := read(t, fixture(t, "padded.parquet"), Options{})
	if len(got) != 3 || !strings.HasPrefix(got[2][0], "1969-07-20 20:17:40") || got[2][1] != "def" {
		t.Errorf("got %q", got)
	}
}

func TestAPageGivesItsValuesOrAnError(t *testing.T) {
	t.Parallel()
	const deltas = "\x80\x01\x04\x02\x02\x00" // two values, of which the first is 1, and the least delta 0
	for _, c := range []struct {
		kind          parquet.Type
		scheme        spec.Encoding
		content, want string
	}{
		{parquet.ByteArrayType, spec.Plain, "\x01\x00\x00\x00a\x01\x00\x00\x00b\x00\x00\x00\x00", "[a b]"},
		{parquet.ByteArrayType, spec.Plain, "\x01\x00\x00\x00a", "fewer values"},
		{parquet.Int32Type, spec.Plain, "\x01\x00\x00\x00\x02\x00\x00\x00?", "[1 2]"},
		{parquet.Int32Type, spec.ByteStreamSplit, "\x01\x02\x00\x00\x00\x00\x00\x00????", "more values"},
		{parquet.Int32Type, spec.DeltaBinaryPacked, deltas + "\x20\xff\xff\xff" + "\xfe\xff\xff\xff", "[1 -1]"},
		{parquet.Int32Type, spec.DeltaBinaryPacked, deltas + "\x20\x00\x00\x00" + "\xfe", "unexpected EOF"},
		{parquet.Int64Type, spec.DeltaBinaryPacked, deltas + "\x41\x00\x00\x00", "65 bits"},
		{parquet.ByteArrayType, spec.DeltaLengthByteArray, deltas + "\x21\x00\x00\x00", "33 bits"},
	} {
		got := make([]parquet.Value, 2)
		reserve := func(int) error { return nil }
		values, err := new(pageBuffers).decodeValues(c.kind, c.scheme, 2, []byte(c.content), reserve)
		if err == nil {
			_, err = c.kind.NewPage(0, 2, values).Values().ReadValues(got)
		}
		if !strings.Contains(fmt.Sprint(got, err), c.want) {
			t.Errorf("%q in %v: got %v (%v), want %s", c.content, c.scheme, got, err, c.want)
		}
	}
}

// The levels are the example in Encodings.md of apache/parquet-format.
func TestBitPackedLevelsHaveNoLengthAndBeginWithTheHighestBit(t *testing.T) {
	t.Parallel()
	content := []byte{0b00000101, 0b00111001, 0b01110111, 'v'}
	encoded, rest, err := cutLevels(content, spec.BitPacked, 7, 8)
	check(t, err)
	got, err := decodeLevels(nil, encoded, spec.BitPacked, 7, 8)
	if fmt.Sprint(got) != "[0 1 2 3 4 5 6 7]" || string(rest) != "v" {
		t.Errorf("got %v before %q (%v)", got, rest, err)
	}
	if _, _, err := cutLevels(content[:2], spec.BitPacked, 7, 8); err == nil {
		t.Error("two bytes hold eight levels of three bits")
	}
}

package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding"
	spec "github.com/parquet-go/parquet-go/format"

	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

func readError(t *testing.T, file []byte) error {
	_, err := Read(t.Context(), bytes.NewReader(file), "rows.parquet", t.TempDir(), Options{})
	return err
}

func TestAFooterIsCheckedBeforeTheLibraryDecodesIt(t *testing.T) {
	t.Parallel()
	const groups = 50_000 // their paths would take 20 GB
	const version, schema, group = "\x15\x02", "\x19\xfc", "\x48\x01a\x15\x02\x00"
	for want, footer := range map[string]string{
		"schema is nested more than the limit of 255 levels": version + schema +
			string(binary.AppendUvarint(nil, groups)) + strings.Repeat(group, groups) + "\x00",
		"nested more than the limit of 32 levels": strings.Repeat("\x1c", 1000),
		"its footer: unexpected EOF":              version + schema + "\xff\xff\xff\xff\x07",
	} {
		file := binary.LittleEndian.AppendUint32([]byte(parquetMagic+footer), uint32(len(footer)))
		if err := readError(t, append(file, parquetMagic...)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAFileCannotDeclareAHugeRow(t *testing.T) {
	t.Parallel()
	type row struct{ List []int32 }
	var b bytes.Buffer
	const values = 1 << 20 // the least whose varint has the length of that of the declared number
	err := parquet.Write(&b, []row{{make([]int32, values)}}, parquet.PageBufferSize(1<<30), parquet.DataPageVersion(1))
	check(t, err)
	for _, head := range []byte{0x15, 0x16} { // of the 32-bit number in the page, and the 64-bit one in the footer
		field := func(n int64) []byte { return binary.AppendVarint([]byte{head}, n) }
		if err := readError(t, bytes.Replace(b.Bytes(), field(values), field(60e6), 1)); !errors.Is(err, errLongList) {
			t.Errorf("%#x: %v", head, err)
		}
	}
}

func TestAListCannotRepeatALongValueWithoutLimit(t *testing.T) {
	t.Parallel()
	type row struct {
		List []string `parquet:"list,dict"`
	}
	var b bytes.Buffer
	check(t, parquet.Write(&b, []row{{slices.Repeat([]string{strings.Repeat("a", 1<<20)}, 40)}}))
	if err := readError(t, b.Bytes()); !errors.Is(err, errLongList) {
		t.Error(err)
	}
}

func TestThePagesOfAllColumnsMustFitIntoMemory(t *testing.T) {
	t.Parallel()
	var m pageMemory
	var err error
	page := memlimit.Bytes() / 10
	for pages := 0; err == nil; pages++ {
		if pages > 100 {
			t.Fatalf("%d bytes are held", m.held)
		}
		err = m.replace(0, page)
	}
	if !errors.As(err, new(*memlimit.Error)) {
		t.Error(err)
	}
}

// allocatedBy returns the bytes that a function allocates. No other test may run meanwhile.
func allocatedBy(work func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// lyingCodec writes other bytes than those of a page, whose header keeps the true size and number of values.
type lyingCodec struct {
	compress.Codec
	content []byte
}

func (c lyingCodec) Encode(dst, _ []byte) ([]byte, error) { return c.Codec.Encode(dst, c.content) }

// withContent returns a file of one row, whose pages hold the given content and declare that of the row.
func withContent[T any](t *testing.T, row T, codec compress.Codec, content string) []byte {
	var b bytes.Buffer
	lying := parquet.Compression(lyingCodec{codec, []byte(content)})
	check(t, parquet.Write(&b, []T{row}, lying, parquet.DataPageVersion(1)))
	return b.Bytes()
}

func TestAPageCannotExpandBeyondItsDeclaredSize(t *testing.T) {
	content := strings.Repeat("\x00", 16<<20) // Brotli needs half of that for its window
	codecs := []compress.Codec{&parquet.Snappy, &parquet.Gzip, &parquet.Brotli, &parquet.Zstd, &parquet.Lz4Raw}
	for _, codec := range codecs {
		file := withContent(t, struct{ A int64 }{1}, codec, content)
		var err error
		if used := allocatedBy(func() { err = readError(t, file) }); !errors.Is(err, errExpands) || used > 12<<20 {
			t.Errorf("%v: %v, after allocating %d bytes", codec, err, used)
		}
	}
}

func TestAPageCannotHaveMoreValuesThanItDeclares(t *testing.T) {
	t.Parallel()
	const longRun = "\xfe\xff\xff\xff\x0f\x01" // 2,147,483,647 ones
	const prefixed = "\x06\x00\x00\x00" + longRun
	const one, many = "\x80\x01\x04\x01\x00", "\x80\x01\x04\xff\xff\xff\xff\x07\x00" // the heads of lists of deltas
	type levels struct{ A *int64 }
	type deltas struct {
		A int64 `parquet:"a,delta"`
	}
	type prefixes struct {
		A string `parquet:"a,delta"`
	}
	type lengths struct{ A string }
	text := strings.Repeat("a", 100)
	for name, file := range map[string][]byte{
		"levels":   withContent(t, levels{new(int64(1))}, &parquet.Snappy, prefixed),
		"deltas":   withContent(t, deltas{1 << 60}, &parquet.Snappy, many),
		"lengths":  withContent(t, lengths{text}, &parquet.Snappy, many),
		"prefixes": withContent(t, prefixes{text}, &parquet.Snappy, many),
		"suffixes": withContent(t, prefixes{text}, &parquet.Snappy, one+many),
	} {
		if err := readError(t, file); !errors.Is(err, errManyValues) {
			t.Errorf("%s: %v", name, err)
		}
	}
	c := chunkReader{pageBuffers: new(pageBuffers)}
	c.dictionary = parquet.Int32Type.NewDictionary(0, 2, encoding.Int32Values([]int32{5, 6}))
	if err := c.decodeIndices([]byte("\x01"+longRun), 1); err != errManyValues {
		t.Errorf("indices: %v", err)
	}
	if err := checkCounts(parquet.BooleanType, spec.RLE, 1, []byte(prefixed), nil); err != errManyValues {
		t.Errorf("booleans: %v", err)
	}
}

func TestRowsThatShareALongEntryAreNotCopied(t *testing.T) {
	const rows = 5000
	for _, asLines := range []bool{false, true} {
		p := &parquetFile{columns: []*parquetColumn{{}, {}}, asLines: asLines}
		for _, c := range p.columns {
			c.Reset()
			_, err := c.AddValue(bytes.Repeat([]byte("a"), MaxRow/2))
			check(t, err)
			c.AddRows(make([]uint16, rows)...)
			p.builders = append(p.builders, &c.Builder)
		}
		tb := &Table{width: len(p.columns)}
		used := allocatedBy(func() { check(t, p.dropInvalid(tb, 0, rows, true)) })
		want := longRow(MaxRow + 1).Error()
		if len(tb.gaps) != rows || tb.broken[0].Err.Error() != want || used > MaxRow/2 {
			t.Errorf("%d malformed rows, such as %v, after allocating %d bytes", len(tb.gaps), tb.broken[0], used)
		}
	}
}

func TestTheFieldsOfListsCountAgainstTheMemory(t *testing.T) {
	t.Parallel()
	type row struct {
		List []string `parquet:"list,dict"`
	}
	var b bytes.Buffer
	check(t, parquet.Write(&b, []row{{slices.Repeat([]string{strings.Repeat("a", 1000)}, 1000)}}))
	p, err := openParquet(bytes.NewReader(b.Bytes()), int64(b.Len()), Options{})
	check(t, err)
	check(t, errors.Join(p.nextGroup(), p.readBlock(t.Context(), &Table{width: 1}, 0, 1), p.close()))
	if p.memory.held < 2e6 {
		t.Errorf("%d bytes are counted for a field of 1 MB and its copy, from a file of %d", p.memory.held, b.Len())
	}
}

func TestAHugeStringIsCutBeforeItIsCopied(t *testing.T) {
	t.Parallel()
	huge := make([]byte, 1<<28) // its pages are never written
	for size, want := range map[int]int{0: 0, MaxRow + 1: MaxRow + 1, len(huge): 4 * MaxRow} {
		if got := len(shortened(parquet.ByteArrayValue(huge[:size])).ByteArray()); got != want {
			t.Errorf("a string of %d bytes has kept %d, want %d", size, got, want)
		}
	}
}

// The buffer of a page still holds earlier pages beyond its end.
func TestAValueCannotExtendBeyondItsPage(t *testing.T) {
	t.Parallel()
	type row struct {
		A string `parquet:"a,plain"`
	}
	const first = "\x01\x00\x00\x00a"
	if err := readError(t, withContent(t, row{"abcdefgh"}, &parquet.Snappy, first+"\x06\x00\x00\x00bc")); err == nil {
		t.Error("a string of six bytes was read from two")
	}
	const eightPacked = "\x03"
	for run, want := range map[string]error{eightPacked + "abc": nil, eightPacked + "ab": io.ErrUnexpectedEOF} {
		if _, err := runsOf([]byte(run), 8, 3); err != want {
			t.Errorf("three bytes of the run %q: got %v, want %v", run, err, want)
		}
	}
}

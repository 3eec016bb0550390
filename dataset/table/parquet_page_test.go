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

// pageFiles returns the names of the files in testdata that pages.py has written with pyarrow.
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
	for i := 1; i < 300; i++ { // row 0 has only nulls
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

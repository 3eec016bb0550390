package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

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

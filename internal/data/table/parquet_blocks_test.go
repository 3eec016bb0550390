package table

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// The oracle is the scanner of texts, which reads the same fields as lines.
func TestParquetRowsOfNumerics10AreThoseOfTheSameText(t *testing.T) {
	t.Parallel()
	type row struct {
		A *string `parquet:"a,optional,dict"`
		B *string `parquet:"b,optional,plain"`
	}
	values := []string{"", " ", "x", "y", "---", "a\nb", `"`, "\xff", "\x00", "M?nchen"}
	field := rapid.Ptr(rapid.SampledFrom(values), true)
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		rows := make([]row, rapid.IntRange(1, 40).Draw(t, "rows"))
		var text cells
		for i := range rows {
			rows[i] = row{field.Draw(t, "a"), field.Draw(t, "b")}
			for _, value := range []*string{rows[i].A, rows[i].B} {
				if value == nil {
					value = new("")
				}
				text.add([]byte(*value))
			}
			text.endRow()
		}
		want := &Table{columns: []string{"a", "b"}, format: cellFormat, text: text.text}
		var file bytes.Buffer
		group := rapid.Int64Range(1, 50).Draw(t, "group")
		check(t, parquet.Write(&file, rows, parquet.MaxRowsPerRowGroup(group), parquet.PageBufferSize(16)))
		check(t, want.findRows(t.Context()))
		p, err := openParquet(bytes.NewReader(file.Bytes()), int64(file.Len()), Options{Numerics: 10})
		check(t, err)
		got, heap := &Table{}, rapid.SampledFrom([]int{1, 50, math.MaxInt}).Draw(t, "heap")
		check(t, p.read(t.Context(), got, &columnar.Store{Dir: dir, HeapBytes: heap}, math.MaxInt))
		if diff := cmp.Diff(describeRows(t, want), describeRows(t, got)); diff != "" {
			t.Error(diff)
		}
		check(t, got.Close())
	})
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory has %v, %v", left, err)
	}
}

func check(t rapid.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// describeRows lists the valid and the malformed rows of a table with their numbers and lines.
func describeRows(t rapid.TB, tb *Table) (all []string) {
	for i := range tb.Len() {
		fields, err := tb.Row(i, nil)
		check(t, err)
		all = append(all, fmt.Sprintf("%d in line %d: %q", tb.Number(i), tb.Line(i), fields))
	}
	broken, n := tb.Broken()
	return append(all, fmt.Sprint(broken, n))
}

func TestALargeRowGroupIsDividedIntoBlocks(t *testing.T) {
	t.Parallel()
	type row struct {
		Code  int64   `parquet:"code,dict"`
		Items []int32 `parquet:"items,list"`
	}
	rows := make([]row, columnar.MaxRows+2)
	for i := range rows {
		rows[i] = row{int64(i % 1000), slices.Repeat([]int32{int32(i)}, i%3)}
	}
	var file bytes.Buffer
	check(t, parquet.Write(&file, rows))
	tb, got := read(t, file.String(), Options{})
	if len(tb.blocks) != 2 || len(got) != len(rows)+1 {
		t.Fatalf("%d rows in %d blocks", len(got)-1, len(tb.blocks))
	}
	for i, fields := range got[1:] {
		items := []string{"[]", fmt.Sprintf("[%d]", i), fmt.Sprintf("[%d,%[1]d]", i)}[i%3]
		if want := []string{fmt.Sprint(i % 1000), items}; !slices.Equal(fields, want) {
			t.Fatalf("row %d is %q, want %q", i, fields, want)
		}
	}
}

func TestGarbledCharactersOfAParquetFileAreReported(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	check(t, parquet.Write(&file, []struct{ Town string }{{"Ulm"}, {""}, {"M?nchen"}}))
	tb, _ := read(t, file.String(), Options{})
	if notes := fmt.Sprint(tb.Notes()); !strings.Contains(notes, `"M?nchen" in line 3`) {
		t.Errorf("got %s", notes)
	}
}

func TestParquetHasNoBlankRows(t *testing.T) {
	t.Parallel()
	type row struct {
		A *string `parquet:"a,optional"`
	}
	var file bytes.Buffer
	check(t, parquet.Write(&file, []row{{}, {new("---")}, {new("x\x00")}, {new("\xff")}, {}}))
	for _, o := range []Options{{}, {Numerics: 10, Select: &columnar.Selection{AllRows: true}}} {
		got, err := Read(t.Context(), bytes.NewReader(file.Bytes()), "", t.TempDir(), o)
		check(t, err)
		broken, n := got.Broken()
		if got.Len() != 4 || n != 1 || broken[0].Line != 4 || broken[0].Err.Error() != "column a: the string is not UTF-8" {
			t.Errorf("version %d: %q", o.Numerics, describeRows(t, got))
		}
	}
}

package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/data/parquetout"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// copyFiles returns a file with the rows of some files, which have the same columns.
func copyFiles(ctx context.Context, files ...[]byte) ([]byte, error) {
	var footers []*Footer
	for _, file := range files {
		f, err := ParseFooter("", int64(len(file)), file, Options{})
		if err != nil {
			return nil, err
		}
		footers = append(footers, f)
	}
	columns, err := commonColumns(footers)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	w := parquetout.NewWriter(&out, columns)
	for k, f := range footers {
		for group, rows := range f.Rows() {
			rows = min(rows, 1000)
			for i, c := range columns {
				values := f.Copy(group, GroupColumn{Index: i, From: bytes.NewReader(files[k])}, c.Type)
				if err := errors.Join(copyRows(&w.Batch[i], values, rows), values.Close()); err != nil {
					return nil, err
				}
			}
			if err := w.WriteBatch(ctx, rows); err != nil {
				return nil, err
			}
		}
	}
	err = w.Close()
	return out.Bytes(), err
}

var errNoCommonType = errors.New("no common type")

func commonColumns(footers []*Footer) (columns []parquetout.Column, _ error) {
	for i, name := range footers[0].Columns() {
		c, fits := parquetout.Column{Name: cmp.Or(name, "__index_level_0__")}, false
		for _, f := range footers {
			if c.Type, fits = parquetout.Common(c.Type, f.StoredType(i)); !fits || c.Type == nil {
				return nil, errNoCommonType
			}
		}
		columns = append(columns, c)
	}
	return columns, nil
}

func copyRows(to *parquetout.Values, from parquetout.Source, rows int) error {
	for range rows {
		packed, err := from.AppendRow(nil)
		if err != nil {
			return err
		}
		to.AddPacked(string(packed))
	}
	return nil
}

// rowsAsJSON returns the rows of a file in a form that shows types, time zones, line breaks and nulls.
func rowsAsJSON(t *testing.T, file []byte) (rows []string) {
	t.Helper()
	tb, err := Read(t.Context(), bytes.NewReader(file), "", t.TempDir(), Options{JSONFields: true})
	if err != nil {
		t.Fatal(err)
	}
	defer tb.Close()
	for i := range tb.Len() {
		fields, err := tb.Row(i, nil)
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, string(bytes.Join(fields, []byte{' '})))
	}
	return rows
}

// filesToCopy returns files of pyarrow, DuckDB and Polars, by path.
func filesToCopy(t testing.TB) map[string][]byte {
	paths, err := filepath.Glob("testdata/pages/*.parquet")
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, path := range append(paths, "testdata/typed.parquet") {
		if files[path], err = os.ReadFile(path); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func TestACopyHasTheTypesAndTheValuesOfItsFile(t *testing.T) {
	t.Parallel()
	for path, file := range filesToCopy(t) {
		copied, err := copyFiles(t.Context(), file)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if got, want := rowsAsJSON(t, copied), rowsAsJSON(t, file); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

func fileOfValues[T any](t *testing.T, values ...T) []byte {
	var rows []struct{ V T }
	for _, v := range values {
		rows = append(rows, struct{ V T }{v})
	}
	var file bytes.Buffer
	if err := parquet.Write(&file, rows); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestACopyOfSeveralTypesHoldsAllValues(t *testing.T) {
	t.Parallel()
	for want, files := range map[string][][]byte{
		"[-1 4294967295 9007199254740993]": {
			fileOfValues[int32](t, -1), fileOfValues[uint32](t, 1<<32-1), fileOfValues[int64](t, 1<<53+1),
		},
		"[0.10000000149011612 0.1]":  {fileOfValues[float32](t, 0.1), fileOfValues(t, 0.1)},
		`["" "a\nb" "a\nb"  "a\nb"]`: {fileOfValues(t, ""), fileOfValues(t, new("a\nb"), new("a\nb"), nil, new("a\nb"))},
		"[[1] [1,2] [1] [] [1]]":     {fileOfValues(t, [][]int64{{1}, {1, 2}, {1}, {}, {1}}...)},
	} {
		copied, err := copyFiles(t.Context(), files...)
		if err != nil {
			t.Fatalf("%s: %v", want, err)
		}
		if got := fmt.Sprint(rowsAsJSON(t, copied)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for i, other := range [][]byte{fileOfValues[uint64](t, 1), fileOfValues(t, 1.0), fileOfValues(t, []int64{1})} {
		if _, err := copyFiles(t.Context(), fileOfValues[int64](t, 1), other); err != errNoCommonType {
			t.Errorf("type %d beside int64: got %v", i, err)
		}
	}
}

func FuzzCopy(f *testing.F) {
	for _, file := range filesToCopy(f) {
		f.Add(file)
	}
	fuzz.Run(f, func(t *testing.T, file []byte) {
		_, _ = copyFiles(t.Context(), file) // it must not panic
	})
}

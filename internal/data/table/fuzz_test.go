package table

import (
	"archive/zip"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// readAny reads any bytes as a table.
func readAny(t *testing.T, file []byte) {
	tb, err := Read(t.Context(), bytes.NewReader(file), "", t.TempDir(), Options{})
	if err != nil {
		return
	}
	defer tb.Close() // only read from
	checkRows(t, tb)
}

// checkRows fails unless each of the first rows has a field for each column.
func checkRows(t *testing.T, tb *Table) {
	var row [][]byte
	var err error
	for i := range min(tb.Len(), 1000) {
		if row, err = tb.Row(i, row); err != nil || len(row) != len(tb.Columns()) {
			t.Fatalf("row %d has %q, of the columns %q (%v)", i, row, tb.Columns(), err)
		}
	}
}

func seed(f *testing.F, name string) []byte {
	file, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		f.Fatal(err)
	}
	return file
}

func FuzzJSON(f *testing.F) {
	f.Add([]byte(`{"a": 1, "b": {"c": [NaN, "x"]}}` + "\n" + `{"b": null}`))
	f.Add([]byte(`[{"a": "\u00e9"}, {"a": true}]`))
	f.Add([]byte(`{"data": [{"a": 1}, {"a": 2}]}`))
	fuzz.Run(f, readAny)
}

// addParquetSeeds adds files whose pages have no checksums.
func addParquetSeeds(f *testing.F) {
	for _, name := range append(pageFiles(f), "typed.parquet", "wide-deltas.parquet", "padded.parquet") {
		f.Add(seed(f, name))
	}
	for _, writer := range []string{"duckdb-v2", "fastparquet", "spark-legacy"} {
		f.Add(seed(f, "writers/"+writer+".parquet"))
	}
}

func FuzzParquet(f *testing.F) {
	addParquetSeeds(f)
	fuzz.Large.Run(f, readAny)
}

// FuzzRowGroups reads a Parquet file as a part of a table in place: its footer, and then each row group by its extents.
func FuzzRowGroups(f *testing.F) {
	addParquetSeeds(f)
	errEnough := errors.New("one block of rows is enough")
	fuzz.Large.Run(f, func(t *testing.T, file []byte) {
		footer, err := ParseFooter("part.parquet", int64(len(file)), file, Options{})
		if err != nil {
			return
		}
		for group := range footer.Rows() {
			var columns []GroupColumn
			for i, name := range footer.Columns() {
				off, n := footer.Extent(group, i)
				columns = append(columns, GroupColumn{Name: name, Index: i, Content: file[off:][:n]})
				footer.Bounds(group, i)
			}
			_ = footer.Read(t.Context(), group, columns, nil, func(tb *Table) error { // most inputs are invalid
				checkRows(t, tb)
				return errEnough
			})
		}
	})
}

// FuzzArrowSchema changes the schema that Arrow adds to a Parquet file, which Base64 would otherwise hide.
func FuzzArrowSchema(f *testing.F) {
	content := seed(f, "typed.parquet")
	file, err := openParquetFile(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		f.Fatal(err)
	}
	metadata, _ := file.Lookup("ARROW:schema")
	if arrowSchemaOf(metadata) == nil {
		f.Fatal("the seed has no schema")
	}
	f.Add([]byte(arrowSchemaOf(metadata)))
	fuzz.Run(f, func(t *testing.T, schema []byte) {
		for i := range file.Root().Columns() {
			if got := flatBuffer(schema).hints(i, 1)[0]; got.zone != "" && got.unit != 0 {
				t.Errorf("column %d is both a timestamp and a duration", i)
			}
		}
	})
}

// FuzzWorkbook changes the XML of a sheet and of the styles, which the checksums of the zip file would otherwise hide.
func FuzzWorkbook(f *testing.F) {
	const sheetName, stylesName = "xl/worksheets/sheet1.xml", "xl/styles.xml"
	file := seed(f, "typed.xlsx")
	parts, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		f.Fatal(err)
	}
	sheet, sheetErr := fs.ReadFile(parts, sheetName)
	styles, stylesErr := fs.ReadFile(parts, stylesName)
	if err := errors.Join(sheetErr, stylesErr); err != nil {
		f.Fatal(err)
	}
	f.Add(sheet, styles)
	fuzz.Large.Run(f, func(t *testing.T, sheet, styles []byte) {
		changed := map[string][]byte{sheetName: sheet, stylesName: styles}
		var b bytes.Buffer
		out := zip.NewWriter(&b)
		for _, part := range parts.File {
			content, isChanged := changed[part.Name]
			if !isChanged {
				check(t, out.Copy(part))
				continue
			}
			w, err := out.CreateHeader(&zip.FileHeader{Name: part.Name})
			check(t, err)
			_, err = w.Write(content)
			check(t, err)
		}
		check(t, out.Close())
		readAny(t, b.Bytes())
	})
}

package table

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"

	"github.com/dlnode/dlnode/internal/data/buffer"
)

// workbook is an open Excel workbook.
type workbook struct {
	*excelize.File
	parts    *zip.Reader
	from1904 bool // dates count the days since 1904 instead of 1900
	verbatim bool // the cells are texts for Options.JSONFields, which keep their line breaks and digits

	stringBytes []int32 // an upper bound of the size of each shared string; nil until a sheet is read
}

// workbook converts a sheet of an Excel workbook to cellFormat: the named sheet, or else the first visible one with a table.
func (t *Table) workbook(ctx context.Context, b []byte, tmp string, o Options) (text []byte, err error) {
	w := &workbook{verbatim: o.JSONFields}
	if w.parts, err = zip.NewReader(bytes.NewReader(b), int64(len(b))); err == nil {
		err = checkLibraryMemory(w.parts)
	}
	if err == nil {
		limits := excelize.Options{UnzipSizeLimit: maxWorkbook, UnzipXMLSizeLimit: maxLoadedXML, TmpDir: tmp}
		w.File, err = excelize.OpenReader(bytes.NewReader(b), limits)
	}
	if err != nil {
		return nil, fmt.Errorf("reading an Excel workbook: %w", err)
	}
	props, err := w.GetWorkbookProps()
	if err == nil {
		w.from1904 = props.Date1904 != nil && *props.Date1904
		text, err = t.sheet(ctx, w, o)
	}
	return text, errors.Join(err, w.Close())
}

func (t *Table) sheet(ctx context.Context, f *workbook, o Options) ([]byte, error) {
	sheet := o.Sheet
	var names []string
	for _, name := range f.GetSheetList() {
		if shown, err := f.GetSheetVisible(name); err == nil && shown || name == sheet {
			names = append(names, name)
		}
	}
	if sheet != "" {
		if !slices.Contains(names, sheet) {
			return nil, fmt.Errorf("sheet: there is no sheet %q (expected one of %s)", sheet, strings.Join(names, ", "))
		}
		return t.readSheet(ctx, f, sheet, o)
	}
	for i, name := range names {
		text, err := t.readSheet(ctx, f, name, o)
		if err != nil {
			return nil, err
		}
		if bytes.IndexByte(bytes.TrimSpace(text), '\n') < 0 { // empty, or a single line
			continue
		}
		if len(names) > 1 {
			t.notes.Note("reading sheet %s; the others are %s (set sheet to choose another)", name, strings.Join(slices.Delete(names, i, i+1), ", "))
		}
		return text, nil
	}
	return nil, errNoRows
}

func (t *Table) readSheet(ctx context.Context, w *workbook, sheet string, o Options) ([]byte, error) {
	read := w.read
	if !o.typed() {
		read = w.readNumerics3
	}
	text, merged, err := read(ctx, sheet)
	if err == nil && merged.count > 0 {
		t.notes.Note("%d merged cells were filled with the value of their first cell", merged.count)
	}
	return text, err
}

// read converts a sheet to cellFormat.
func (w *workbook) read(ctx context.Context, sheet string) ([]byte, *mergedCells, error) {
	types, merged, err := w.cellTypes(ctx, sheet)
	if err != nil {
		return nil, nil, fmt.Errorf("sheet %s: %w", sheet, err)
	}
	text, width, err := w.writeRows(ctx, sheet, merged, func(n int, row [][]byte) error {
		for ; len(types) > 0 && int(types[0].row) <= n; types = types[1:] {
			if c := types[0]; int(c.row) == n && int(c.column) <= len(row) {
				row[c.column-1] = c.text(row[c.column-1], w.from1904)
				if w.verbatim && c.cellType == numberCell {
					row[c.column-1] = markedDecimals.ReplaceAll(row[c.column-1], []byte("$1"))
				}
			}
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	end := footnotesAt(text) // a sheet omits the empty cells at the end of a row
	rows, err := padRows(text[:end], width)
	if err == nil {
		rows, err = buffer.Grow(rows, len(text)-end)
	}
	if err != nil {
		return nil, nil, err
	}
	return append(rows, text[end:]...), merged, nil
}

// writeRows writes the stored values of a sheet in cellFormat, after convert has changed the cells of row n in place. width is the
// number of cells in the longest row.
func (w *workbook) writeRows(ctx context.Context, sheet string, merged *mergedCells, convert func(n int, row [][]byte) error) (text []byte, width int, err error) {
	rows, err := w.Rows(sheet)
	if err != nil {
		return nil, 0, err
	}
	slices.SortFunc(merged.all, func(a, b mergedCell) int { return a.first - b.first })
	var out cells
	var row [][]byte
	for n := 1; err == nil && out.err == nil && rows.Next(); n++ {
		var values []string
		values, err = rows.Columns(excelize.Options{RawCellValue: true})
		row = row[:0]
		for _, v := range values {
			if w.verbatim {
				v = strings.ReplaceAll(strings.ReplaceAll(v, "\r\n", "\n"), "\n", lineBreak)
			}
			row = append(row, []byte(v))
		}
		err = errors.Join(err, convert(n, row), ctx.Err())
		row = merged.fill(n, row)
		if len(merged.open) > excelize.MaxColumns {
			err = fmt.Errorf("row %d is in more merged cells than the limit of %d columns", n, excelize.MaxColumns)
		}
		size := 0
		for _, cell := range row {
			size += len(cell)
		}
		if size > maxRowText { // merged cells can repeat long values from many rows
			err = errLongSheetRow(n)
			break
		}
		width = max(width, len(row))
		out.addRow(row)
	}
	return out.text, width, errors.Join(err, out.err, rows.Close())
}

// footnotesAt returns the offset of the few rows at the end of a text that may be footnotes, since they have only one cell with
// several words.
func footnotesAt(text []byte) int {
	end := len(text)
	for n := 0; end > 0 && n <= maxFootnotes; {
		begin := bytes.LastIndexByte(text[:end-1], '\n') + 1
		if row := text[begin : end-1]; len(row) > 0 {
			n++
			if bytes.IndexByte(row, cellFormat.sep) >= 0 || !bytes.ContainsAny(row, footnoteMarks) {
				return end
			}
		}
		end = begin
	}
	return len(text)
}

// dateText writes a date, a time, or both.
func dateText(at time.Time, timeOnly bool) string {
	switch {
	case timeOnly:
		return at.Format("15:04:05")
	case at.Equal(at.Truncate(24 * time.Hour)):
		return at.Format("2006-01-02")
	}
	return at.Format("2006-01-02 15:04:05")
}

package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"
)

// maxWorkbook is the maximum decompressed size of a workbook, in bytes. Ten megabytes can expand to gigabytes.
const maxWorkbook = 1 << 30

// workbook converts a sheet of an Excel workbook to cellFormat: the named sheet, or else the first visible one with a table.
func (t *Table) workbook(ctx context.Context, b []byte, sheet, tmp string) ([]byte, error) {
	f, err := excelize.OpenReader(bytes.NewReader(b), excelize.Options{UnzipSizeLimit: maxWorkbook, UnzipXMLSizeLimit: 16 << 20, TmpDir: tmp})
	if err != nil {
		return nil, fmt.Errorf("reading an Excel workbook: %w", err)
	}
	text, err := t.sheet(ctx, f, sheet)
	return text, errors.Join(err, f.Close())
}

func (t *Table) sheet(ctx context.Context, f *excelize.File, sheet string) ([]byte, error) {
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
		return t.readSheet(ctx, f, sheet)
	}
	for i, name := range names {
		text, err := t.readSheet(ctx, f, name)
		if err != nil {
			return nil, err
		}
		if bytes.IndexByte(bytes.TrimSpace(text), '\n') < 0 { // empty, or a single line
			continue
		}
		if len(names) > 1 {
			t.note("reading sheet %s; the others are %s (set sheet to choose another)", name, strings.Join(slices.Delete(names, i, i+1), ", "))
		}
		return text, nil
	}
	return nil, errNoRows
}

func (t *Table) readSheet(ctx context.Context, f *excelize.File, sheet string) ([]byte, error) {
	props, err := f.GetWorkbookProps()
	if err != nil {
		return nil, err
	}
	// A cell has a value, and a format that determines whether it is a date. The library returns either the raw value or the
	// displayed text, so both are read.
	values, err := f.Rows(sheet)
	if err != nil {
		return nil, err
	}
	shown, err := f.Rows(sheet)
	if err != nil {
		return nil, errors.Join(err, values.Close())
	}
	merged, err := findMerged(f, sheet)
	if err != nil {
		return nil, errors.Join(err, values.Close(), shown.Close())
	}
	text, err := writeCells(ctx, values, shown, merged, props.Date1904 != nil && *props.Date1904)
	if merged.count > 0 {
		t.note("%d merged cells were filled with the value of their first cell", merged.count)
	}
	return text, errors.Join(err, values.Close(), shown.Close())
}

func writeCells(ctx context.Context, values, shown *excelize.Rows, merged *mergedCells, from1904 bool) ([]byte, error) {
	var out cells
	var row [][]byte
	for n := 1; values.Next() && shown.Next(); n++ {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		raw, err := values.Columns(excelize.Options{RawCellValue: true})
		if err != nil {
			return nil, err
		}
		texts, err := shown.Columns()
		if err != nil {
			return nil, err
		}
		row = row[:0]
		for i, value := range raw {
			text := value
			if i < len(texts) {
				text = texts[i]
			}
			row = append(row, cellText(value, text, from1904))
		}
		for _, cell := range merged.fill(n, row) {
			out.add(cell)
		}
		out.endRow()
	}
	return out.text, nil
}

// cellText returns a cell as text: a number at full precision regardless of its format, or a date as 2024-01-31.
func cellText(value, shown string, from1904 bool) []byte {
	v, err := strconv.ParseFloat(value, 64)
	switch {
	case err != nil || value == shown && !strings.Contains(value, "."):
		return []byte(value)
	case shown == "TRUE" || shown == "FALSE":
		return []byte(shown)
	case shownDate.MatchString(shown):
		at, err := excelize.ExcelDateToTime(v, from1904)
		if at = at.Round(time.Second); err == nil && (strings.Contains(shown, ":") || strings.Contains(shown, at.Format("06"))) {
			return []byte(dateText(at, v < 1))
		}
	}
	return appendFloat(nil, v, 64)
}

// shownDate matches the displayed text of a date or time: 1/31/24, 31-Jan-24, 12:30.
var shownDate = regexp.MustCompile(`^\d{1,4}[-/.]\d{1,2}[-/.]\d{1,4}\b|\d:\d\d|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)`)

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

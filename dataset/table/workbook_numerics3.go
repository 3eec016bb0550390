package table

import (
	"bytes"
	"context"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"
)

// This file reads sheets as numerics version 3 did, for runs that started with it. It infers the type of a cell from its displayed
// text, and finds merged cells only in sheets of up to 16 MiB.

// readNumerics3 converts a sheet to cellFormat.
func (w *workbook) readNumerics3(ctx context.Context, sheet string) ([]byte, *mergedCells, error) {
	merged, err := findMerged(w.File, sheet)
	if err != nil {
		return nil, nil, err
	}
	shown, err := w.Rows(sheet)
	if err != nil {
		return nil, nil, err
	}
	text, _, err := w.writeRows(ctx, sheet, merged, func(_ int, row [][]byte) error {
		shown.Next()
		texts, err := shown.Columns()
		for i, value := range row {
			text := string(value)
			if i < len(texts) {
				text = texts[i]
			}
			row[i] = cellText(string(value), text, w.from1904)
		}
		return err
	})
	return text, merged, errors.Join(err, shown.Close())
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

// findMerged returns the merged cells of a sheet. The library loads the whole sheet for that, so the raw XML is searched first.
func findMerged(f *excelize.File, sheet string) (*mergedCells, error) {
	m, some := &mergedCells{}, false
	f.Pkg.Range(func(_, part any) bool {
		b, ok := part.([]byte)
		some = ok && bytes.Contains(b, []byte("<mergeCell "))
		return !some
	})
	if !some {
		return m, nil
	}
	list, err := f.GetMergeCells(sheet, true)
	if err != nil {
		return nil, err
	}
	for _, c := range list {
		if err := m.add(c.GetStartAxis(), c.GetEndAxis()); err != nil {
			return nil, err
		}
	}
	return m, nil
}

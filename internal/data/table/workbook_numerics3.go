package table

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"

	"github.com/dlnode/dlnode/internal/data/buffer"
)

// This file reads sheets as numerics version 3 did, for runs that started with it. It infers the type of a cell from its displayed
// text, and finds merged cells only in sheets of up to 16 MiB.

// readNumerics3 converts a sheet to cellFormat.
func (w *workbook) readNumerics3(ctx context.Context, sheet string) ([]byte, *mergedCells, error) {
	merged, err := w.findMerged(ctx, sheet)
	if err != nil {
		return nil, nil, fmt.Errorf("sheet %s: %w", sheet, err)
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
func (w *workbook) findMerged(ctx context.Context, sheet string) (*mergedCells, error) {
	m, some := &mergedCells{}, false
	w.Pkg.Range(func(_, part any) bool {
		b, ok := part.([]byte)
		some = ok && bytes.Contains(b, []byte("<mergeCell "))
		return !some
	})
	var size loadedSheet
	if err := w.scanSheet(ctx, sheet, size.add); err != nil || !some {
		return m, err
	}
	if err := size.check(); err != nil {
		return nil, err
	}
	list, err := w.GetMergeCells(sheet, true)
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

// maxMergedRanges is the limit of merged cells in a sheet that the library loads. It compares each with all others.
const maxMergedRanges = 1 << 16

// loadedSheet measures a sheet as the library loads it: with all rows up to the last, and in each row with all cells up
// to the last.
type loadedSheet struct {
	elements, ranges int64
	rows, gaps       int64 // the highest number of a row; the cells that the XML omits
	column           int   // the highest in the current row
}

func (s *loadedSheet) add(e xml.StartElement) error {
	s.elements++
	switch e.Name.Local {
	case "row":
		row, _ := strconv.Atoi(attribute(e, "r")) // it is optional
		s.rows, s.column = max(s.rows, int64(min(row, excelize.TotalRows))), 0
	case "c":
		column, row, _ := excelize.CellNameToCoordinates(attribute(e, "r")) // likewise
		s.gaps += int64(max(0, column-s.column-1))
		s.rows, s.column = max(s.rows, int64(row)), max(s.column+1, column)
	case "mergeCell":
		s.ranges++
	}
	return nil
}

// check returns an error unless the library can load the sheet.
func (s *loadedSheet) check() error {
	const bytesEach = 400 // a cell or a row, in a slice that grows, and again as the XML that the library writes back
	if s.ranges > maxMergedRanges {
		const text = "it has %d merged cells, and the limit under numerics version 3 is %d (save the table as CSV)"
		return fmt.Errorf(text, s.ranges, maxMergedRanges)
	}
	return buffer.Check(bytesEach * (s.elements + s.rows + s.gaps))
}

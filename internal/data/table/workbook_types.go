package table

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"

	"github.com/dlnode/dlnode/internal/data/buffer"
)

// This file finds the types of the cells of a sheet, and its merged cells. The library reports them only after it has loaded the whole
// sheet, which takes many times the size of its XML in memory.

// cellType is the type of a cell that is stored as a number.
type cellType uint8

const (
	numberCell cellType = iota
	boolCell
	dateCell     // a date, a time of day or both, in days since the epoch
	durationCell // in days
)

// typedCell is a cell that does not hold text.
type typedCell struct {
	row, column int32 // one-based
	cellType
}

// text converts a stored value: a number at full precision regardless of its format, a date as 2024-01-31, a duration in seconds.
func (c cellType) text(value []byte, from1904 bool) []byte {
	v, err := strconv.ParseFloat(string(value), 64)
	switch {
	case err != nil, c == numberCell && !bytes.ContainsAny(value, ".eE"):
		return value
	case c == boolCell:
		return []byte(strings.ToUpper(strconv.FormatBool(v != 0)))
	case c == durationCell:
		v = math.Round(v*86400e3) / 1e3
	case c == dateCell:
		if at, err := excelize.ExcelDateToTime(v, from1904); err == nil { // a negative number is not a date
			return []byte(dateText(at.Round(time.Second), v < 1))
		}
	}
	return appendFloat(nil, v, 64)
}

// The parts of number formats, from ECMA-376, section 18.8.31.
var (
	formatLiteral = regexp.MustCompile(`"[^"]*"|[\\_*].`)
	formatElapsed = regexp.MustCompile(`(?i)\[(h+|m+|s+)\]`)
	formatBracket = regexp.MustCompile(`\[[^\]]*\]`) // a color, condition or locale
)

// typeOf returns the type that the number format of a style implies.
func (w *workbook) typeOf(style int) cellType {
	s, err := w.GetStyle(style)
	if err != nil { // Excel uses the format General for an undefined style
		return numberCell
	}
	code := ""
	if s.CustomNumFmt != nil {
		code = formatLiteral.ReplaceAllString(*s.CustomNumFmt, "")
	}
	switch id := s.NumFmt; { // the built-in formats, from section 18.8.30
	case id == 46, id == 79, formatElapsed.MatchString(code):
		return durationCell
	case 14 <= id && id <= 22, 27 <= id && id <= 36, id == 45, id == 47, 50 <= id && id <= 58, 71 <= id && id <= 81,
		strings.ContainsAny(formatBracket.ReplaceAllString(code, ""), "ymdhsYMDHS"):
		return dateCell
	}
	return numberCell
}

// cellTypes returns the cells of a sheet that do not hold text, row by row, and its merged cells.
func (w *workbook) cellTypes(ctx context.Context, sheet string) (all []typedCell, merged *mergedCells, err error) {
	merged = &mergedCells{}
	styles := map[string]cellType{}
	row, column := 0, 0
	err = w.scanSheet(ctx, sheet, func(e xml.StartElement) (err error) {
		switch e.Name.Local {
		case "row":
			row, column = row+1, 0
			if attribute(e, "r") != "" {
				row, err = strconv.Atoi(attribute(e, "r"))
			}
		case "c":
			column++
			if attribute(e, "r") != "" {
				column, _, err = excelize.CellNameToCoordinates(attribute(e, "r"))
			}
			if t, ok := w.typeOfCell(e, styles); ok && err == nil {
				if all, err = buffer.Grow(all, 1); err != nil {
					return err
				}
				all = append(all, typedCell{int32(row), int32(column), t})
			}
		case "mergeCell":
			if from, to, ok := strings.Cut(attribute(e, "ref"), ":"); ok {
				err = merged.add(from, to)
			}
		}
		return err
	})
	return all, merged, err
}

// typeOfCell returns the type of the element c; ok is false for text. styles caches the results of typeOf.
func (w *workbook) typeOfCell(c xml.StartElement, styles map[string]cellType) (t cellType, ok bool) {
	if stored := attribute(c, "t"); stored != "" && stored != "n" {
		return boolCell, stored == "b"
	}
	style := attribute(c, "s")
	if t, ok = styles[style]; !ok {
		index, _ := strconv.Atoi(style) // the default is 0
		t = w.typeOf(index)
		styles[style] = t
	}
	return t, true
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// openSheet opens the XML of a sheet.
func (w *workbook) openSheet(name string) (fs.File, error) {
	var links relationships
	text, err := fs.ReadFile(w.parts, "xl/_rels/workbook.xml.rels")
	if err = errors.Join(err, xml.Unmarshal(text, &links)); err != nil {
		return nil, err
	}
	for _, sheet := range w.WorkBook.Sheets.Sheet {
		for _, link := range links.Relationship {
			if sheet.Name != name || link.ID != sheet.ID {
				continue
			}
			if absolute, ok := strings.CutPrefix(link.Target, "/"); ok {
				return w.parts.Open(absolute)
			}
			return w.parts.Open(path.Join("xl", link.Target))
		}
	}
	return nil, fmt.Errorf("the workbook is corrupt: %w", fs.ErrNotExist)
}

// mergedCells tracks vertically merged cells. The workbook stores the value only in the first row, but it applies to all.
// Horizontally merged cells are titles: their value stays in the first column.
type mergedCells struct {
	all   []mergedCell // sorted by their first row before fill is called
	open  []mergedCell // those that span the current row
	count int          // cells that got a value
}

type mergedCell struct {
	column      int // zero-based
	first, last int // rows, one-based
	value       []byte
}

// add adds the cells from one corner to another, such as A2 and A5.
func (m *mergedCells) add(from, to string) error {
	column, first, err := excelize.CellNameToCoordinates(from)
	if err != nil {
		return err
	}
	_, last, err := excelize.CellNameToCoordinates(to)
	if err != nil || last <= first {
		return err
	}
	if m.all, err = buffer.Grow(m.all, 1); err == nil {
		m.all = append(m.all, mergedCell{column: column - 1, first: first, last: last})
	}
	return err
}

// fill copies the values of merged cells into a row. Rows must be passed in order.
func (m *mergedCells) fill(row int, cells [][]byte) [][]byte {
	m.open = slices.DeleteFunc(m.open, func(c mergedCell) bool { return c.last < row })
	for _, c := range m.open {
		for len(cells) <= c.column {
			cells = append(cells, nil)
		}
		if len(c.value) > 0 {
			cells[c.column] = c.value
			m.count++
		}
	}
	for len(m.all) > 0 && m.all[0].first <= row {
		c := m.all[0]
		m.all = m.all[1:]
		if c.column < len(cells) {
			c.value = cells[c.column]
		}
		m.open = append(m.open, c)
	}
	return cells
}

package table

import (
	"slices"

	"github.com/xuri/excelize/v2"
)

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
	if last > first {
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
		if m.all = m.all[1:]; c.column < len(cells) {
			c.value = cells[c.column]
		}
		m.open = append(m.open, c)
	}
	return cells
}

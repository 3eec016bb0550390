package ui

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
)

// Table is a table for people and for other programs. A cell is a text, an integer, a float64, a number in JSON (json.RawMessage), or nil
// if it is empty.
type Table struct {
	Columns []string
	Rows    [][]any // as many cells as there are columns
}

// WriteText writes aligned columns. Numbers are rounded.
func (t *Table) WriteText(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, strings.Join(t.Columns, "\t"))
	for _, row := range t.Rows {
		cells := make([]string, len(row))
		for i, c := range row {
			switch c := c.(type) {
			case nil:
				cells[i] = "-"
			case json.RawMessage:
				cells[i] = string(c)
			case float64:
				cells[i] = Value{t.Columns[i], c}.Text()
			default:
				cells[i] = Clean(fmt.Sprint(c))
			}
		}
		fmt.Fprintln(tw, strings.Join(cells, "\t"))
	}
	return tw.Flush()
}

// WriteCSV writes comma-separated values. Non-finite numbers are NaN, Infinity and -Infinity. A text that a spreadsheet would
// interpret as a formula is prefixed with an apostrophe.
func (t *Table) WriteCSV(w io.Writer) error {
	lines := make([][]string, 1+len(t.Rows))
	for _, name := range t.Columns {
		lines[0] = append(lines[0], escapeFormula(name))
	}
	for i, row := range t.Rows {
		for _, c := range row {
			lines[1+i] = append(lines[1+i], csvCell(c))
		}
	}
	return csv.NewWriter(w).WriteAll(lines)
}

func csvCell(c any) string {
	switch c := c.(type) {
	case nil:
		return ""
	case string:
		return escapeFormula(c)
	case json.RawMessage:
		return string(c)
	case float64:
		if math.IsInf(c, 0) {
			return strings.TrimPrefix(strconv.FormatFloat(c, 'g', -1, 64), "+") + "inity"
		}
		return strconv.FormatFloat(c, 'g', -1, 64)
	}
	return fmt.Sprint(c)
}

// escapeFormula escapes a text that a spreadsheet would interpret as a formula.
func escapeFormula(text string) string {
	if text != "" && strings.ContainsRune("=+-@\t\r", rune(text[0])) {
		return "'" + text
	}
	return text
}

// WriteJSON writes an array with an object for each row. Empty cells are absent, and numbers that are not finite are null.
func (t *Table) WriteJSON(w io.Writer) error {
	b := bufio.NewWriter(w)
	before := "[\n  "
	for _, row := range t.Rows {
		b.WriteString(before)
		before = ",\n  "
		if err := t.writeObject(b, row); err != nil {
			return err
		}
	}
	if len(t.Rows) == 0 {
		b.WriteString("[")
	}
	b.WriteString("\n]\n")
	return b.Flush()
}

func (t *Table) writeObject(b *bufio.Writer, row []any) error {
	before := "{"
	for i, c := range row {
		if x, ok := c.(float64); ok && (math.IsNaN(x) || math.IsInf(x, 0)) {
			c = json.RawMessage("null")
		}
		if c == nil {
			continue
		}
		name, err := json.Marshal(t.Columns[i])
		if err != nil {
			return err
		}
		value, err := json.Marshal(c)
		if err != nil {
			return fmt.Errorf("%s: %w", t.Columns[i], err)
		}
		fmt.Fprintf(b, "%s%s: %s", before, name, value)
		before = ", "
	}
	_, err := b.WriteString("}")
	return err
}

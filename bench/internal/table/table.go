// Package table writes the results of the benchmarks as tables in Markdown.
package table

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// Table is a table whose first column names the rows, and whose other columns have figures.
type Table struct {
	Above, Below string // paragraphs; may be empty
	Head         []string
	Rows         [][]string
}

// New returns a table with these column titles and no rows.
func New(head ...string) *Table { return &Table{Head: head} }

// Add begins a row with some cells, which are formatted as by fmt.Sprint.
func (t *Table) Add(cells ...any) {
	t.Rows = append(t.Rows, nil)
	t.Extend(cells...)
}

// Extend appends cells to the last row.
func (t *Table) Extend(cells ...any) {
	row := &t.Rows[len(t.Rows)-1]
	for _, cell := range cells {
		*row = append(*row, fmt.Sprint(cell))
	}
}

// String returns the table and its paragraphs, each followed by an empty line. Short rows are filled with empty cells. A table without
// rows has no text.
func (t *Table) String() string {
	if len(t.Rows) == 0 {
		return ""
	}
	line := func(cells []string) string {
		return "| " + strings.Join(slices.Concat(cells, make([]string, len(t.Head)-len(cells))), " | ") + " |"
	}
	lines := []string{line(t.Head), "|---|" + strings.Repeat("--:|", len(t.Head)-1)}
	for _, row := range t.Rows {
		lines = append(lines, line(row))
	}
	return strings.TrimSpace(t.Above+"\n\n"+strings.Join(lines, "\n")+"\n\n"+t.Below) + "\n\n"
}

// Fixed formats a number with so many decimals.
func Fixed(x float64, decimals int) string { return fmt.Sprintf("%.*f", decimals, x) }

// Millis formats a time in milliseconds, with so many decimals.
func Millis(d time.Duration, decimals int) string { return Fixed(rig.Millis(d), decimals) + " ms" }

// Seconds formats a time in seconds, with so many decimals.
func Seconds(d time.Duration, decimals int) string { return Fixed(d.Seconds(), decimals) + " s" }

// Percent formats a share of 1.
func Percent(share float64) string { return Fixed(100*share, 0) + " %" }

// Bold marks the figure that a row is about.
func Bold(cell string) string { return "**" + cell + "**" }

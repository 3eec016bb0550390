package tabular

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/source"
)

// Needs returns the columns that a transform reads.
func Needs(t *Transform) source.Needs {
	var hadGaps []string
	for _, c := range t.Columns {
		if c.Seen != nil && c.Seen.Missing || slices.Contains(c.Names, "") {
			hadGaps = append(hadGaps, c.Name)
		}
	}
	for _, c := range t.IDs {
		if c.Gaps > 0 {
			hadGaps = append(hadGaps, c.Name)
		}
	}
	for _, c := range t.IDLists {
		if c.Gaps > 0 {
			hadGaps = append(hadGaps, c.Name)
		}
	}
	return source.Needs{Columns: Fields(t), Optional: slices.Compact(wholeColumns(t.Nested, hadGaps))}
}

package dataset

import (
	"context"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/match"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// DelimiterOfTSV returns the delimiter setting for a .tsv input file under a numerics version. Newer versions detect the
// delimiter, since not every .tsv file uses tabs.
func DelimiterOfTSV(version int) string {
	if numerics.PlainTables.In(version) {
		return "tab"
	}
	return "auto"
}

// IsIn reports whether a file without a table extension is nevertheless a table with the text column of t. It is always false in
// numerics version 2, which treats such files as plain text.
func (t *TextCSV) IsIn(ctx context.Context, path string, version int) bool {
	if numerics.PlainTables.In(version) {
		return false
	}
	o := t.options(version)
	o.Lenient = true
	open, err := reader.Open(ctx, path, os.TempDir(), o)
	if err != nil {
		return false
	}
	columns := open.Columns()
	if err := open.Close(); err == nil && len(columns) > 1 && match.Column(columns, t.Text) >= 0 {
		return true
	}
	first := strings.Fields(open.FirstLine()) // a table aligned with spaces
	return len(first) < 20 && slices.Contains(first, t.Text) && slices.Contains(first, t.Label)
}

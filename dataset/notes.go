package dataset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Note is a message about how the files of a dataset were interpreted, for the user to check. Warning marks a probable mistake, and
// Skipped counts the rows that were skipped for the reason in Text.
type Note = diag.Note

// Notes returns the notes made while the files of a training set were decoded and, for a table, the roles and types of its columns.
func Notes(train Dataset) []Note {
	columns := manifestOf(train).fieldNotes()
	if p := train.Info().Preprocess; p != nil && p.Table != nil {
		for _, line := range tabular.Summary(p.Table) {
			columns = append(columns, Note{Text: line})
		}
		columns = diag.About(diag.OnColumns, columns...)
	}
	return slices.Concat(manifestOf(train).Notes, columns)
}

// Skipped returns the files and rows that could not be decoded and were skipped, each with the reason.
func Skipped(train Dataset) []string { return manifestOf(train).Skipped }

// Unused returns the files and rows that were left out because they are not samples, with one line per reason.
func Unused(train Dataset) (lines []string) {
	return mapped(manifestOf(train).Unused, diag.Unused.String)
}

// SkippedText summarizes how many files or rows were skipped, and why. It returns "" if none were.
func SkippedText(train Dataset) string {
	s, reasons := manifestOf(train), Unused(train)
	if len(s.Skipped) > 0 {
		n := max(s.SkippedCount, len(s.Skipped))
		what := "files or rows that cannot be decoded"
		if !slices.ContainsFunc(s.Skipped, func(why string) bool { return !strings.Contains(why, column.ErrMissing.Error()) }) {
			what = "rows with missing values"
		}
		reasons = append(reasons, fmt.Sprintf("%d %s; the first: %s", n, what, s.Skipped[0]))
	}
	for _, n := range s.Notes {
		if n.Skipped > 0 {
			reasons = append(reasons, fmt.Sprintf("rows that are not samples (%d): %s", n.Skipped, n.Text))
		}
	}
	if len(reasons) == 0 {
		return ""
	}
	return "skipped " + strings.Join(reasons, "; ")
}

package dataset

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// This file reports what the columns of a table are used as. The report is stored with the samples.

// account stores the roles of the table's fields with the samples.
func (w *setWriter) account(c *schema.Usage) {
	w.manifest.Fields = c.Fields()
	for i, f := range w.manifest.Fields {
		if f.Ratings != nil && tabular.IsID(f.Name) {
			w.manifest.Fields[i].Ratings = nil
		}
	}
}

// fieldNotes describes the fields, and warns of unused fields that look like ratings.
func (s *manifest) fieldNotes() (notes []Note) {
	if s.Fields != nil {
		notes = []Note{{Text: schema.Describe(s.Fields)}}
	}
	for _, f := range s.Fields {
		if f.Problem != "" {
			notes = append(notes, Note{Warning: true, Text: f.Problem})
		}
		if f.Ratings != nil {
			notes = append(notes, Note{Warning: true, Text: f.Doubt(withFlag) + " (in a job, that is the field where)"})
		}
	}
	return notes
}

// checkFilters returns an error if a filter names an unknown key. It applies to a new job; an existing job gets the warnings of fieldNotes.
func (s *manifest) checkFilters() error {
	if i := slices.IndexFunc(s.Fields, func(f schema.Field) bool { return f.Problem != "" }); i >= 0 {
		return fmt.Errorf("dataset: %s", s.Fields[i].Problem)
	}
	return nil
}

// checkVerdicts is like checkFilters for an unused field that looks like a rating, which messages call a verdict.
func (s *manifest) checkVerdicts() error {
	for _, f := range s.Fields {
		if f.Ratings != nil {
			return fmt.Errorf("dataset: %s", f.Doubt(withFlag))
		}
	}
	return nil
}

func withFlag(filter string) string { return "add " + advice.Flag("where", filter).String() }

// TargetFields returns the columns or keys from which the labels of a training set were read. It returns nil for data
// that is not a table, and for data that an earlier release has decoded.
func TargetFields(train Dataset) []string {
	return schema.Named(manifestOf(train).Fields, schema.Target)
}

package dataset

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Row fills x, of length InputLen, from a table row. field returns the row's value in the named column. It panics unless
// Preprocess.Table is set.
func (m *Preprocessing) Row(field func(column string) string, x []float32) error {
	if err := m.Preprocess.Table.Encode(field, x); err != nil {
		return err
	}
	return checkFinite("input", x)
}

// EncodeText is like [Preprocessing.Text], and calls warn, unless that is nil, if the model does not read s as it is.
func (m *Preprocessing) EncodeText(s string, x []float32, warn func(column.Warning)) {
	tabular.EncodeText(m.Preprocess.Text, "", s, x, warn)
}

// Imputing returns a copy of m that accepts missing values in a row even if training did not. It replaces a missing number by the
// median of the training rows and encodes a missing category as all zeros, each with a warning. It fails if m has no medians.
func (m *Preprocessing) Imputing() (*Preprocessing, error) {
	if m == nil || m.Preprocess == nil || m.Preprocess.Table == nil {
		return nil, errors.New("the model was not trained on a table")
	}
	all, steps, table := *m, *m.Preprocess, *m.Preprocess.Table
	lacksMedian := func(c Column) bool {
		return c.Read == nil || len(c.Names) == 0 && c.Seen == nil && c.Read.Fill == nil && !c.Read.Absent
	}
	if slices.ContainsFunc(table.Columns, lacksMedian) {
		return nil, errors.New("the model was trained by a version that did not store medians (fill in the missing values, or train it again)")
	}
	all.Preprocess, steps.Table, table.Impute = &steps, &table, true
	return &all, nil
}

package dataset

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Warning describes a field or text that was encoded, but is unlike the training data.
type Warning = column.Warning

// WarningKind says what is doubtful about a field.
type WarningKind = column.WarningKind

// The kinds of warnings, which package column explains.
const (
	UnseenCategory = column.UnseenCategory
	OutOfRange     = column.OutOfRange
	TruncatedText  = column.TruncatedText
	UnknownWords   = column.UnknownWords
	AmbiguousValue = column.AmbiguousValue
	MissingValue   = column.MissingValue
	SpecialToken   = column.SpecialToken
	AlteredID      = column.AlteredID
	EmptyColumn    = column.EmptyColumn
	SmallerScale   = column.SmallerScale
	TruncatedList  = column.TruncatedList
)

// RowEncoder fills x, of length [Preprocessing.InputLen], from the fields of a table row. It calls warn, unless that is nil, for each
// field that is unlike the training data. The error for a missing value matches [column.ErrMissing]. It is safe for concurrent use.
type RowEncoder func(fields []string, x []float32, warn func(Warning)) error

// RowEncoder returns an encoder for the rows of a table with the given header. It fails if a feature column is missing, and ignores
// extra columns. Image paths are relative to imageDir. It panics unless Preprocess.Table is set.
func (m *Preprocessing) RowEncoder(header []string, imageDir string) (RowEncoder, error) {
	return rowEncoder(m.Preprocess.Table, header, imageDir)
}

// RowEncoder is like [Preprocessing.RowEncoder], but adapts to the table's decimal separator and date order. The arguments are those of
// [Rows.Encoder].
func (r *Rows) RowEncoder(ctx context.Context, m *Preprocessing, decimal, remedy string) (encode RowEncoder, err error) {
	steps, t := *m.Preprocess.Table, tabular.Table{Records: source.Of(r.t)}
	if steps.Columns, err = t.AdaptDecimals(ctx, t.Train, steps.Columns, decimal, remedy); err != nil {
		return nil, err
	}
	if steps.Columns, err = t.AdaptDates(ctx, t.Train, steps.Columns); err != nil {
		return nil, err
	}
	plain, err := rowEncoder(&steps, r.Header, r.Directory)
	if err != nil {
		return nil, err
	}
	t.AdoptClasses(&steps)
	return func(fields []string, x []float32, warn func(Warning)) error {
		return plain(t.Renumbered(fields), x, warn)
	}, nil
}

func rowEncoder(t *Columns, header []string, dir string) (RowEncoder, error) {
	exact := slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Read == nil }) // numerics version 2
	places, err := match.Columns(header, exact, tabular.Fields(t)...)
	if err != nil {
		return nil, err
	}
	coder := tabular.NewEncoder(t, places, &imagefile.Budget{})
	return func(fields []string, x []float32, warn func(Warning)) error {
		row, all := make([][]byte, len(fields)), []byte(strings.Join(fields, ""))
		for i, f := range fields {
			row[i], all = all[:len(f):len(f)], all[len(f):]
		}
		return cmp.Or(coder.Encode(context.Background(), dir, row, x, warn), checkFinite("input", x))
	}, nil
}

// RowsOf is like [Preprocessing.RowEncoder] with the working directory. Its function returns one message in unknown for each unseen
// category, and no other warnings.
func (m *Preprocessing) RowsOf(header []string) (encode func(fields []string, x []float32) (unknown []string, err error), err error) {
	return listingUnseen(m.RowEncoder(header, ""))
}

// listingUnseen converts an encoder to one that returns its warnings about unseen categories, unless err is set.
func listingUnseen(encode RowEncoder, err error) (func(fields []string, x []float32) ([]string, error), error) {
	if err != nil {
		return nil, err
	}
	return func(fields []string, x []float32) (unknown []string, err error) {
		err = encode(fields, x, func(w Warning) {
			if w.Kind == UnseenCategory {
				unknown = append(unknown, w.String())
			}
		})
		return unknown, err
	}, nil
}

// Row fills x, of length InputLen, from a table row. field returns the row's value in the named column. It panics unless
// Preprocess.Table is set.
func (m *Preprocessing) Row(field func(column string) string, x []float32) error {
	if err := m.Preprocess.Table.Encode(field, x); err != nil {
		return err
	}
	return checkFinite("input", x)
}

// EncodeText is like [Preprocessing.Text], and calls warn, unless that is nil, if the model does not read s as it is.
func (m *Preprocessing) EncodeText(s string, x []float32, warn func(Warning)) {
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

package tabular

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
)

// Transform is the fitted preprocessing of a table. Its public and stored form is dataset.Columns.
type Transform struct {
	Columns []Column      // features
	Targets []Column      // regression targets, or a multi-label target
	Images  []ImageColumn // their values come first in x

	Texts     []string        // text columns, whose token IDs follow the images in x
	Tokenizer *text.Tokenizer // of all text columns
	Impute    bool            // impute missing features even where training did not
}

// Names returns the table column that each feature is read from, followed by the image columns and the text columns.
func (t *Transform) Names() (all []string) {
	for _, c := range t.Columns {
		all = append(all, c.Name)
	}
	for _, c := range t.Images {
		all = append(all, c.Name)
	}
	return append(all, t.Texts...)
}

// Width returns the number of values in x after the images.
func (t *Transform) Width() (n int) {
	for _, c := range t.Columns {
		n += max(1, len(c.Names))
	}
	if len(t.Texts) > 0 {
		n += len(t.Sequences()) * t.Tokenizer.MaxLen
	}
	return n
}

// Sequences returns the text columns that begin a sequence of token IDs: all of them, or the first of a pair.
func (t *Transform) Sequences() []string {
	if len(t.Texts) > 0 && t.Tokenizer.Joins(len(t.Texts)) {
		return t.Texts[:1]
	}
	return t.Texts
}

// Encoder returns an encoder for rows that have the columns of [Transform.Names] at the given indices.
func (t *Transform) Encoder(places []int, budget *imagefile.Budget) *Encoder {
	c := &Encoder{Transform: t, places: places, images: rowImages{t.Images, places[len(t.Columns):], budget}}
	for _, col := range t.Columns {
		c.alike = append(c.alike, sync.OnceValue(func() map[string]int { return match.Folded(col.Names) }))
	}
	return c
}

// Column is the preprocessing of one feature or target. The fields are those of dataset.Column.
type Column struct {
	Name          string
	Names         []string
	Center, Scale float64
	Read          *column.Reading
	Seen          *column.Range
}

// normalize sets Center and Scale from the statistics of the column. how is "standard", "minmax" or "none".
func (c *Column) normalize(how string, stats *column.Stats) {
	switch how {
	case "minmax":
		c.Center, c.Scale = stats.Low, stats.High-stats.Low
	case "standard":
		c.Center, c.Scale = stats.Moments()
	}
	if c.Scale == 0 { // constant column
		c.Scale = 1
	}
}

// normalized returns the normalized value of a field.
func (c *Column) normalized(v float64, field []byte) (float32, error) {
	if math.Abs(v) > math.MaxFloat32 {
		return 0, fmt.Errorf("%q is out of range for float32", column.Short(field))
	}
	x := float32((v - c.Center) / c.Scale)
	if !(math.Abs(float64(x)) <= math.MaxFloat32) {
		return 0, fmt.Errorf("%q is out of range for float32 after normalization (center %v, scale %v)", column.Short(field), c.Center, c.Scale)
	}
	return x, nil
}

// Encoder converts rows to input vectors. It is safe for concurrent use.
type Encoder struct {
	*Transform
	places []int                   // index in a row of each column of Names
	alike  []func() map[string]int // folded categories of each feature
	images rowImages

	ownTexts bool // the vocabulary was built from this table, whose texts Fitted.TextStats reports on
}

// Encode fills x from the fields of a row: first the images, whose paths are relative to dir, then the texts, then the other features.
// It calls warn, unless that is nil, for each field that is unlike those of the training rows.
func (c *Encoder) Encode(ctx context.Context, dir string, fields [][]byte, x []float32, warn func(column.Warning)) error {
	x, err := c.images.values(ctx, dir, fields, x)
	if err != nil {
		return err
	}
	return c.features(fields, x, warn)
}

// features fills x with the values that follow the images.
func (c *Encoder) features(fields [][]byte, x []float32, warn func(column.Warning)) error {
	warnOfText := warn
	if c.ownTexts {
		warnOfText = nil
	}
	texts := c.places[len(c.Columns)+len(c.Images):]
	for k, name := range c.Sequences() {
		if c.Tokenizer.Joins(len(texts)) {
			encodePair(c.Tokenizer, name, string(fields[texts[0]]), string(fields[texts[1]]), x[:c.Tokenizer.MaxLen], warnOfText)
		} else {
			EncodeText(c.Tokenizer, name, string(fields[texts[k]]), x[:c.Tokenizer.MaxLen], warnOfText)
		}
		x = x[c.Tokenizer.MaxLen:]
	}
	for k := range c.Columns {
		col, field := &c.Columns[k], fields[c.places[k]]
		n := max(1, len(col.Names))
		doubt, err := c.feature(k, field, x[:n])
		if err != nil {
			return fmt.Errorf("column %s: %w", col.Name, err)
		}
		if doubt != nil && warn != nil && (k == 0 || c.places[k-1] != c.places[k]) { // once for all parts of a date
			doubt.Column, doubt.Value = col.Name, column.Short(field)
			warn(*doubt)
		}
		x = x[n:]
	}
	return nil
}

// feature encodes feature k. The warning, if any, lacks the column and the value.
func (c *Encoder) feature(k int, field []byte, x []float32) (doubt *column.Warning, err error) {
	col := &c.Columns[k]
	switch {
	case col.Read == nil:
		return nil, col.encodeNumerics2(strings.TrimSpace(string(field)), x)
	case len(col.Names) > 0:
		return c.oneHot(k, field, x)
	}
	v, missing, err := col.Read.Number(field)
	switch {
	case err == nil && missing && col.Seen != nil && !col.Seen.Missing:
		doubt = warning(column.MissingValue, "the value is missing and is imputed, but no training row lacked it")
	case err == nil:
		doubt = col.check(v, field)
	case c.Impute && col.Seen != nil && errors.Is(err, column.ErrMissing):
		v, doubt = col.Seen.Median, warning(column.MissingValue, "the value is missing and is replaced by the median of the training rows")
	default:
		return nil, err
	}
	x[0], err = col.normalized(v, field)
	return doubt, err
}

func warning(kind column.WarningKind, format string, args ...any) *column.Warning {
	return &column.Warning{Kind: kind, Text: fmt.Sprintf(format, args...)}
}

// check returns a warning if a field, which was read as v, is ambiguous or unlike the numbers of the training rows.
func (c *Column) check(v float64, field []byte) *column.Warning {
	if c.Read.Date != "" {
		if c.Read.Open && column.TwoOrders(column.Trim(field)) {
			return warning(column.AmbiguousValue, "the date %q is ambiguous and is read with the day first (write dates as 2024-01-31)", column.Short(field))
		}
		return nil
	}
	if c.Seen != nil && c.Seen.Far(v) {
		return warning(column.OutOfRange, "%q is far outside the range of the training rows, %.6g to %.6g", column.Short(field), c.Seen.Low, c.Seen.High)
	}
	if c.Read.Open && bytes.ContainsAny(field, ".,") {
		if n, ok := column.Parse(column.Trim(field)); ok && (n.Mark == column.PointOrGroup || n.Mark == column.CommaOrGroup) {
			return warning(column.AmbiguousValue, "%q is read as %v, but the separator may mark decimals or thousands", column.Short(field), v)
		}
	}
	return nil
}

// oneHot encodes categorical feature k.
func (c *Encoder) oneHot(k int, field []byte, x []float32) (*column.Warning, error) {
	clear(x)
	switch i, err := c.category(k, column.Trim(field)); {
	case err != nil && c.Impute:
		return warning(column.MissingValue, "the category is missing and is encoded as all zeros"), nil
	case err != nil:
		return nil, err
	case i < 0:
		return warning(column.UnseenCategory, "the category %q was not seen in training and is encoded as all zeros", column.Short(field)), nil
	default:
		x[i] = 1
		return nil, nil
	}
}

// category returns the index of a category, or -1 if it is unseen.
func (c *Encoder) category(k int, b []byte) (int, error) {
	col := &c.Columns[k]
	if len(b) == 0 || col.Read.Marks && column.IsMissing(b) || col.Read.NA.Has(b, col.Read.Comma) {
		if col.Read.Fill == nil {
			return 0, column.ErrMissing
		}
		b = nil
	}
	if i, known := slices.BinarySearch(col.Names, string(b)); known {
		return i, nil
	}
	if i, known := c.alike[k]()[column.Fold(string(b))]; known {
		return i, nil
	}
	return -1, nil
}

// ChunkRows returns the number of rows per parallel task.
func (t *Transform) ChunkRows() int {
	if len(t.Images) > 0 {
		return imageRowsPerTask
	}
	return rowsPerTask
}

package tabular

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// Encoder converts rows to input vectors. It is safe for concurrent use.
type Encoder struct {
	*Transform
	places   []int                   // index in a row of each column of featureNames
	alike    []func() map[string]int // folded categories of each feature
	images   rowImages
	spreader spreader

	idFloats []int // for each ID column, the size in bits of the floats in which it is stored, or 0

	length, compact int // of the two forms of x

	ownTexts bool // the vocabulary was built from this table, whose texts Fitted.TextStats reports on
	guesses  bool // ambiguous fields and markers only get a warning, under numerics.GuessedFields
}

// NewEncoder returns an encoder for rows that have the columns of [Fields] at the given indices.
func NewEncoder(t *Transform, places []int, budget *imagefile.Budget) *Encoder {
	spreader, places := newSpreader(t, places)
	c := newEncoder(t, places, budget)
	c.spreader = spreader
	return c
}

// newEncoder is like NewEncoder for rows that have the columns of [featureNames].
func newEncoder(t *Transform, places []int, budget *imagefile.Budget) *Encoder {
	c := &Encoder{Transform: t, places: places, images: rowImages{t.Pictures, places[len(t.Columns):], budget}}
	c.length, c.compact = t.Len(), CompactLen(t)
	c.idFloats = make([]int, len(t.IDs))
	for _, col := range t.Columns {
		c.alike = append(c.alike, sync.OnceValue(col.foldedNames))
	}
	return c
}

// Encode fills x from the fields of a row: first the images, whose paths are relative to dir, then the texts, the
// lists, the IDs and the other features. It calls warn, unless that is nil, for each field that is unlike those of the
// training rows.
func (c *Encoder) Encode(ctx context.Context, dir string, fields [][]byte, x []float32, warn func(column.Warning)) error {
	rest, err := c.images.values(ctx, dir, fields, x)
	if err == nil {
		err = c.features(c.spreader.spread(fields), rest, warn)
	}
	if err != nil {
		return err
	}
	return Expand(c.Transform, x[:c.length], c.compact)
}

// texts fills the start of x with the token IDs of the text columns, and returns the rest of x.
func (c *Encoder) texts(fields [][]byte, x []float32, warn func(column.Warning)) (rest []float32) {
	if c.ownTexts {
		warn = nil
	}
	texts := c.places[len(c.Columns)+len(c.Pictures):][:len(c.Texts)]
	for k, name := range Sequences(c.Transform) {
		if c.Tokenizer.Joins(len(texts)) {
			first, second := string(fields[texts[0]]), string(fields[texts[1]])
			encodePair(c.Tokenizer, c.Texts, first, second, x[:c.Tokenizer.MaxLen], warn)
		} else {
			EncodeText(c.Tokenizer, name, string(fields[texts[k]]), x[:c.Tokenizer.MaxLen], warn)
		}
		x = x[c.Tokenizer.MaxLen:]
	}
	return x
}

// features fills x with the compact form of the values that follow the images.
func (c *Encoder) features(fields [][]byte, x []float32, warn func(column.Warning)) error {
	x, err := c.lists(fields, c.texts(fields, x, warn), warn)
	if err != nil {
		return err
	}
	for k, at := range c.idPlaces() {
		v, doubt := c.id(k, fields[at])
		if doubt != nil {
			if err := RejectRounding(&c.IDs[k], CheckRounding(fields[at], c.idFloats[k])); err != nil {
				return fmt.Errorf("column %s: %w", c.IDs[k].Name, err)
			}
		}
		if doubt != nil && warn != nil {
			doubt.Column, doubt.Value = c.IDs[k].Name, column.Short(fields[at])
			warn(*doubt)
		}
		x[k] = v
	}
	x = x[len(c.IDs):]
	for k := range c.Columns {
		col, field := &c.Columns[k], fields[c.places[k]]
		v, doubt, err := c.feature(k, field)
		if err != nil {
			return fmt.Errorf("column %s: %w", col.Name, err)
		}
		if doubt != nil && warn != nil && (k == 0 || c.places[k-1] != c.places[k]) { // once for all parts of a date
			doubt.Column, doubt.Value = col.Name, column.Short(field)
			warn(*doubt)
		}
		x[k] = v
	}
	return nil
}

// idPlaces returns the index in a row of each ID column.
func (c *Encoder) idPlaces() []int { return c.places[len(c.places)-len(c.IDs):] }

// id is like feature for ID column k.
func (c *Encoder) id(k int, field []byte) (x float32, doubt *column.Warning) {
	col := &c.IDs[k]
	return col.index(field, c.IDBins), col.check(field, c.idFloats[k])
}

// feature returns the compact form of feature k. The warning, if any, lacks the column and the value.
func (c *Encoder) feature(k int, field []byte) (x float32, doubt *column.Warning, err error) {
	col := &c.Columns[k]
	switch {
	case col.Read == nil:
		x, err = col.encodeNumerics2(strings.TrimSpace(string(field)))
		return x, nil, err
	case len(col.Names) > 0:
		return c.categorical(k, field)
	}
	v, missing, err := col.Read.Number(field)
	switch {
	case err == nil && missing && col.Seen != nil && !col.Seen.Missing:
		doubt = warning(column.MissingValue, "the value is missing and is imputed, but no training row lacked it")
	case err == nil:
		doubt = col.check(v, field)
		if doubt != nil && !c.guesses {
			if err := col.reject(v, field); err != nil {
				return 0, nil, err
			}
		}
	case c.Impute && col.Seen != nil && errors.Is(err, column.ErrMissing):
		v = col.Seen.Median
		doubt = warning(column.MissingValue, "the value is missing and is replaced by the median of the training rows")
	default:
		return 0, nil, err
	}
	x, err = col.normalized(v, field)
	return x, doubt, err
}

func warning(kind column.WarningKind, format string, args ...any) *column.Warning {
	return &column.Warning{Kind: kind, Text: fmt.Sprintf(format, args...)}
}

// check returns a warning if a field, which was read as v, is ambiguous or unlike the numbers of the training rows.
func (c *Column) check(v float64, field []byte) *column.Warning {
	if c.Read.Date != "" {
		if c.Read.IgnoresOffset(field) {
			const text = "the offset of %q is ignored, because the training rows had no time zone " +
				"(write times as they did, without an offset)"
			return warning(column.AmbiguousValue, text, column.Short(field))
		}
		if c.Read.Open && hasTwoOrders(column.Trim(field)) {
			return warning(column.AmbiguousValue, "the date %q is ambiguous and is read with the day first (write dates as 2024-01-31)", column.Short(field))
		}
		return nil
	}
	if c.isFar(v) {
		const text = "%q is far outside the range of the training rows, %.6g to %.6g"
		usual := c.usualRange()
		return warning(column.OutOfRange, text, column.Short(field), usual.Low, usual.High)
	}
	if c.Read.Open && bytes.ContainsAny(field, ".,") {
		if n, ok := column.Parse(column.Trim(field)); ok && (n.Mark == column.PointOrGroup || n.Mark == column.CommaOrGroup) {
			return warning(column.AmbiguousValue, "%q is read as %v, but the separator may mark decimals or thousands", column.Short(field), v)
		}
	}
	return nil
}

// ErrAmbiguousNumber is matched by the error for a number such as 1,234, if nothing shows the decimal separator.
var ErrAmbiguousNumber = errors.New("the separator may mark decimals or thousands")

// reject returns an error if a doubtful field, which was read as v, may well mean something else.
func (c *Column) reject(v float64, field []byte) error {
	b := column.Trim(field)
	if c.Read.Date != "" {
		if c.Read.Open && hasTwoOrders(b) {
			return ambiguousDate(b)
		}
		// Another offset follows the local time, which is what the training rows had. UTC may stand for any.
		if offset, _ := column.Offset(b); c.Read.Date == "hour" && c.Read.IgnoresOffset(b) && offset == 0 {
			const text = "%q is in UTC, but the training rows had no time zone, so its hour is ambiguous " +
				"(write times as they did, without an offset)"
			return fmt.Errorf(text, column.Short(b))
		}
		return nil
	}
	if c.Seen != nil && c.marksFeature(v) {
		const text = "%q seems to mark a missing value, since the training rows have %.6g to %.6g " +
			"(leave the field empty; a model that is trained with %s reads it as a number)"
		keep := advice.Set("na_values", map[string][]string{c.Name: {""}})
		return fmt.Errorf(text, column.Short(b), c.Seen.Low, c.Seen.High, keep)
	}
	thousands := column.CommaOrGroup // 1.234 is how programs write decimals, and is no reason to reject a row
	if c.Read.Comma {
		thousands = column.PointOrGroup
	}
	if n, ok := column.Parse(b); ok && c.Read.Open && n.Mark == thousands {
		return fmt.Errorf("%q is ambiguous: %w", column.Short(b), ErrAmbiguousNumber)
	}
	return nil
}

// categorical is feature for a categorical column.
func (c *Encoder) categorical(k int, field []byte) (float32, *column.Warning, error) {
	switch i, err := c.category(k, column.Trim(field)); {
	case err != nil && c.Impute:
		return -1, warning(column.MissingValue, "the category is missing and is encoded as all zeros"), nil
	case err != nil:
		return 0, nil, err
	case i < 0 && c.Columns[k].lacks(field):
		const text = "the category is missing and is encoded as all zeros, but no training row lacked it"
		return -1, warning(column.MissingValue, text), nil
	case i < 0:
		const text = "the category %q was not seen in training and is encoded as all zeros"
		return -1, warning(column.UnseenCategory, text, column.Short(field)), nil
	default:
		return float32(i), nil, nil
	}
}

// category returns the index of a category, or -1 if it is unseen.
func (c *Encoder) category(k int, b []byte) (int, error) {
	col := &c.Columns[k]
	if col.lacks(b) {
		if col.Read.Fill == nil {
			return 0, column.ErrMissing
		}
		b = nil
	}
	if i, known := slices.BinarySearch(col.Names, string(b)); known {
		return i, nil
	}
	if i, known := c.alike[k]()[folding(col.Read.Signs)(string(b))]; known {
		return i, nil
	}
	return -1, nil
}

// lacks reports whether a field has no value.
func (c *Column) lacks(field []byte) bool {
	b := column.Trim(field)
	hasMarks := c.Read.Marks || len(c.Names) == 0
	return len(b) == 0 || hasMarks && column.IsMissing(b) || c.Read.NA.Has(b, c.Read.Comma)
}

// FoldedNames returns the index that a category gets by its folded form, if the column lacks its exact spelling.
func FoldedNames(c *Column) map[string]int {
	if c.Read == nil { // numerics version 2
		return nil
	}
	return c.foldedNames()
}

package tabular

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/nested"
)

// Transform is the fitted preprocessing of a table. It converts a row to the input vector x: the pixels of each image column, the token
// IDs of each text column, the indices of each list of IDs, one index per ID column, then one value per numeric column
// and a one-hot vector per categorical column.
//
// Transform and its parts are stored in checkpoints, and are public as dataset.Columns. What only this module needs is therefore a
// function, not a method.
type Transform struct {
	Columns []Column `json:"columns"`
	Targets []Column `json:"targets,omitempty"` // regression targets or a multi-label target; empty for classification and with numerics version 2

	Pictures []PictureColumn `json:"pictures,omitempty"` // image columns, whose values come first in x

	Texts     []string        `json:"texts,omitempty"`     // text columns
	Tokenizer *text.Tokenizer `json:"tokenizer,omitempty"` // of all text columns

	IDs    []IDColumn `json:"ids,omitempty"`     // ID columns, which are hashed into one table
	IDBins int        `json:"id_bins,omitempty"` // rows of that table; 0 without ID columns

	IDLists []IDListColumn `json:"id_lists,omitempty"` // columns with lists of IDs, each with a table of its own

	Nested []nested.Shape `json:"nested,omitempty"` // columns of vectors or objects, whose parts are features

	// Classes holds, by column, the names that the training files declare for its values 0, 1, 2 and so on.
	Classes map[string][]string `json:"classes,omitempty"`

	// ValueNumerics is the numerics version with which the transform was fitted, if a job of a later version has
	// inherited it. That version still converts the values of workbooks and Parquet files, such as the units of
	// durations.
	ValueNumerics int `json:"value_numerics,omitempty"`

	Impute bool `json:"-"` // set by Preprocessing.Imputing
}

// Column is the preprocessing of one feature. Several features can have the same Name, such as the parts of a date.
type Column struct {
	Name   string          `json:"name"`
	Names  []string        `json:"names,omitempty"` // categories, sorted, or the labels of a multi-label target; empty for a numeric column
	Center float64         `json:"center"`          // x = (value − Center) / Scale
	Scale  float64         `json:"scale"`
	Log    bool            `json:"log,omitempty"`   // the natural logarithm of the value is normalized; only for a target
	Log1p  bool            `json:"log1p,omitempty"` // log(1 + |value|), with the value's sign, is normalized
	Read   *column.Reading `json:"read,omitempty"`  // how fields are parsed; nil selects the rules of numerics version 2
	Seen   *column.Range   `json:"seen,omitempty"`  // values of a numeric feature in the training rows; nil before numerics version 4

	Gaps float64 `json:"gaps,omitempty"` // share of the training rows without a value; 0 before numerics version 11

	// Usual has the most frequent one of each set of categories that differ only in case. Any further spelling of the
	// set is read as that category.
	Usual []string `json:"usual,omitempty"`

	// NonNegative marks a target whose predictions are at least 0.
	NonNegative bool `json:"non_negative,omitempty"`
	// Clamp marks a trend: the value is limited to the range of Seen before it is normalized.
	Clamp bool `json:"clamp,omitempty"`
	// Limits holds the least and the greatest value; any other is clamped before it is normalized. It may be nil.
	Limits *[2]float64 `json:"limits,omitempty"`
	// Asinh marks a feature that is the inverse hyperbolic sine of (value − Center) / Scale.
	Asinh bool `json:"asinh,omitempty"`
	// If Period is not 0, the feature is sin(2π (value + Phase) / Period). A cycle, such as the hour of a date,
	// has two adjacent features: its sine, and its cosine, whose Phase is a quarter of the Period.
	Period float64 `json:"period,omitempty"`
	Phase  float64 `json:"phase,omitempty"`
}

// Fields returns the table column that each feature is read from, followed by the image, text, list and ID columns.
func Fields(t *Transform) []string { return wholeColumns(t.Nested, featureNames(t)) }

// featureNames is like Fields, but names the parts of nested columns.
func featureNames(t *Transform) (all []string) {
	for _, c := range t.Columns {
		all = append(all, c.Name)
	}
	for _, c := range t.Pictures {
		all = append(all, c.Name)
	}
	return slices.Concat(all, t.Texts, listNames(t.IDLists), idNames(t))
}

// Len returns the length of x.
func (t *Transform) Len() int {
	n := ImagesLen(t.Pictures) + len(t.IDs)
	for _, c := range t.Columns {
		n += max(1, len(c.Names))
	}
	for _, c := range t.IDLists {
		n += c.MaxLen
	}
	if t.Tokenizer != nil {
		n += len(Sequences(t)) * t.Tokenizer.MaxLen
	}
	return n
}

// Sequences returns the text columns that begin a sequence of token IDs: all of them, or the first of a pair, which a published
// model reads as one sequence.
func Sequences(t *Transform) []string {
	if len(t.Texts) > 0 && t.Tokenizer.Joins(len(t.Texts)) {
		return t.Texts[:1]
	}
	return t.Texts
}

// Encode fills x, of length [Transform.Len], from a row. field returns the row's value in the named column. Image paths are relative
// to the working directory.
func (t *Transform) Encode(field func(name string) string, x []float32) error {
	var fields [][]byte
	var places []int
	for i, name := range Fields(t) {
		fields, places = append(fields, []byte(field(name))), append(places, i)
	}
	return NewEncoder(t, places, &imagefile.Budget{}).Encode(context.Background(), "", fields, x, nil)
}

// PredictsAmounts reports whether any regression target is not boolean.
func (t *Transform) PredictsAmounts() bool {
	return slices.ContainsFunc(t.Targets, func(c Column) bool { return c.Read == nil || !c.Read.Truth && !MultiLabel(&c) })
}

// PredictsAmount reports whether the named target is normalized, in which case its predictions are neither class IDs nor
// probabilities.
func (t *Transform) PredictsAmount(name string) bool {
	return slices.ContainsFunc(t.Targets, func(c Column) bool { return c.Name == name && (c.Center != 0 || c.Scale != 1) })
}

// Validate checks a decoded transform.
func Validate(t *Transform) error {
	if len(t.Columns)+len(t.Pictures)+len(t.Texts)+len(t.IDs)+len(t.IDLists) == 0 {
		return errors.New("no columns")
	}
	if (len(t.Texts) > 0) != (t.Tokenizer != nil) {
		return errors.New("texts and tokenizer must be set together")
	}
	if t.Tokenizer != nil {
		if err := t.Tokenizer.Ready(); err != nil {
			return err
		}
	}
	for _, shape := range t.Nested {
		if err := shape.Validate(); err != nil {
			return fmt.Errorf("nested column: %w", err)
		}
	}
	for _, p := range t.Pictures {
		if err := p.Steps.Validate(); err != nil {
			return fmt.Errorf("column %s: %w", diag.Short(p.Name), err)
		}
	}
	return errors.Join(validateIDs(t), validateLists(t), ValidateColumns(slices.Concat(t.Columns, t.Targets)))
}

// ValidateColumns checks decoded features or targets.
func ValidateColumns(all []Column) error {
	for _, col := range all {
		finite := math.Abs(col.Center) <= math.MaxFloat64 && math.Abs(col.Scale) <= math.MaxFloat64
		badScale := len(col.Names) == 0 && (!finite || col.Scale == 0)
		badOrder := !slices.IsSorted(col.Names) && !MultiLabel(&col)
		if badScale || badOrder || col.Limits != nil && col.Limits[0] > col.Limits[1] {
			return fmt.Errorf("column %s: invalid preprocessing (center %v, scale %v, %d categories)", diag.Short(col.Name), col.Center, col.Scale, len(col.Names))
		}
		if err := col.validateTime(); err != nil {
			return fmt.Errorf("column %s: %w", diag.Short(col.Name), err)
		}
		if col.Read != nil {
			if err := col.Read.Validate(); err != nil {
				return fmt.Errorf("column %s: %w", diag.Short(col.Name), err)
			}
		}
	}
	return nil
}

// normalize sets Center and Scale from the statistics of the column, if how is "standard" or "minmax".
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
	v = c.bounded(v)
	if c.Log {
		if v <= 0 {
			return 0, fmt.Errorf("%q is not positive, which normalize_target: log requires", column.Short(field))
		}
		v = fmath.Log(v)
	}
	if c.Log1p {
		v = log1p(v)
	}
	v = (v - c.Center) / c.Scale
	if c.Asinh {
		v = asinh(v)
	}
	x := float32(v)
	if !(math.Abs(float64(x)) <= math.MaxFloat32) {
		return 0, fmt.Errorf("%q is out of range for float32 after normalization (center %v, scale %v)", column.Short(field), c.Center, c.Scale)
	}
	return x, nil
}

// Floor returns the least normalized prediction for a target: that of 0 if it is NonNegative, and otherwise -Inf.
func (c *Column) Floor() float32 {
	if !c.NonNegative {
		return float32(math.Inf(-1))
	}
	return float32(-c.Center / c.Scale)
}

// NeedsFloat64 reports whether the values of a target are so far from 0, compared with their spread, that float32 may
// round away their differences, as with the timestamps of one day. Otherwise, that error stays below 0.0001 of the
// spread for a typical value.
func NeedsFloat64(c *Column) bool {
	const spreads = 1000
	if c.Log { // then the scale is relative to the value
		return spreads*c.Scale < 1
	}
	return spreads*c.Scale < math.Abs(c.Center)
}

// Restore converts a normalized value to the original units of a column.
func Restore(c *Column, y float32) float32 { return float32(Restore64(c, y)) }

// Restore64 is like Restore, but does not round the result to float32.
func Restore64(c *Column, y float32) float64 {
	if c.NonNegative && y == c.Floor() { // the rounding error could be negative
		return 0
	}
	v := float64(y)
	if c.Asinh {
		v = sinh(v)
	}
	v = float64(v*c.Scale) + c.Center
	if c.Log {
		v = fmath.Exp(v)
	}
	if c.Log1p {
		v = expm1(v)
	}
	return v
}

// Original returns the number with the fewest digits that a column normalizes to y. That is the number in the data
// unless float32 has rounded it to another such number.
func Original(c *Column, y float32) float64 {
	if Normalizes(c, 0, y) {
		return 0
	}
	v := float64(float64(y)*c.Scale) + c.Center
	if c.Log {
		v = fmath.Exp(v)
	}
	for digits := 1; digits < 17; digits++ {
		short, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64) // a formatted number is valid
		if Normalizes(c, short, y) {
			return short
		}
	}
	return v
}

// Normalizes reports whether a column normalizes v to y.
func Normalizes(c *Column, v float64, y float32) bool {
	x, err := c.normalized(v, nil)
	return err == nil && x == y
}

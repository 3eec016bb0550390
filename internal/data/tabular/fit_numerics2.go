package tabular

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
)

// maxCategories is the maximum number of categories per column in numerics version 2.
const maxCategories = 1 << 12

// FittedNumerics2 is the preprocessing of a table by the rules of numerics version 2.
type FittedNumerics2 struct {
	Transform *Transform
	Classes   []string // nil for regression

	name  string // of the target
	at    int    // index of the target
	class map[string]int
	coder *Encoder
}

// FitNumerics2 is [Fit] by the rules of numerics version 2.
func FitNumerics2(ctx context.Context, t Table, o Options) (f *FittedNumerics2, err error) {
	f = &FittedNumerics2{name: o.Target}
	if f.at, err = t.Column("target", o.Target); err != nil {
		return nil, err
	}
	at, categorical, err := t.featuresNumerics2(ctx, &o, f.at)
	if err == nil && len(at) == 0 {
		err = errors.New("the table has no feature columns besides the target")
	}
	if err != nil {
		return nil, err
	}
	if f.Transform, err = t.measureNumerics2(ctx, at, categorical, o.Normalize); err != nil {
		return nil, err
	}
	index := match.Index(t.Header)
	for k, i := range at {
		at[k] = index[t.Header[i]] // of columns with the same name, the last one is read
	}
	f.coder = NewEncoder(f.Transform, at, nil)
	if o.TargetType == "class" {
		f.Classes, err = t.ClassesNumerics2(ctx, f.at)
		f.class = match.Index(f.Classes)
	}
	return f, err
}

// featuresNumerics2 returns the indices of the feature columns, and which of them are categorical. Unless the options list them, a column is
// categorical if a training row has a value that is neither empty nor a number. NaN, infinities and out-of-range values count as
// numbers: they make the row invalid, not the column categorical.
func (g Table) featuresNumerics2(ctx context.Context, o *Options, target int) (at []int, categorical map[int]bool, err error) {
	categorical = map[int]bool{}
	if o.Listed() {
		for _, list := range []columnList{{"numeric", o.Numeric}, {"categorical", o.Categorical}} {
			for _, name := range list.Columns {
				i, err := g.Column(list.Field, name)
				if err != nil {
					return nil, nil, err
				}
				at, categorical[i] = append(at, i), list.Field == "categorical"
			}
		}
		slices.Sort(at)
		return at, categorical, nil
	}
	for _, name := range o.Ignore {
		if _, err := g.Column("ignore", name); err != nil {
			return nil, nil, err
		}
	}
	for i, name := range g.Header {
		if i != target && !slices.Contains(o.Ignore, name) {
			at = append(at, i)
		}
	}
	return at, categorical, g.Each(ctx, g.Train, func(_ int, fields [][]byte) error {
		for _, i := range at {
			v := trimmed(fields[i])
			if _, err := strconv.ParseFloat(v, 64); errors.Is(err, strconv.ErrSyntax) && v != "" {
				categorical[i] = true
			}
		}
		return nil
	})
}

func trimmed(field []byte) string { return strings.TrimSpace(string(field)) }

// Encode fills x from a row and returns its target.
func (f *FittedNumerics2) Encode(fields [][]byte, x []float32) (y float32, err error) {
	if err := f.coder.Encode(context.Background(), "", fields, x, nil); err != nil {
		return 0, err
	}
	v := trimmed(fields[f.at])
	if f.Classes == nil {
		n, err := parseNumerics2(v)
		if err != nil {
			err = fmt.Errorf("column %s: %w", f.name, err)
		}
		return float32(n), err
	}
	class, known := f.class[v]
	if !known {
		return 0, fmt.Errorf("column %s: unknown class %q (expected one of %s)", f.name, diag.Short(v), diag.List(slices.Sorted(slices.Values(f.Classes))))
	}
	return float32(class), nil
}

// measureNumerics2 computes the preprocessing of the feature columns from the valid training rows.
func (g Table) measureNumerics2(ctx context.Context, at []int, categorical map[int]bool, normalize string) (*Transform, error) {
	stats := make([]column.Stats, len(at))
	values := make([]float64, len(at))
	categories := make([]map[string]bool, len(at))
	for k := range categories {
		categories[k] = map[string]bool{}
	}
	valid := 0
	err := g.Each(ctx, g.Train, func(_ int, fields [][]byte) error {
		for k, i := range at {
			v, err := trimmed(fields[i]), error(nil)
			if !categorical[i] {
				values[k], err = parseNumerics2(v)
			}
			if err != nil || v == "" {
				return nil // reported when the row is encoded
			}
		}
		valid++
		for k, i := range at {
			if !categorical[i] {
				stats[k].Add(values[k])
				continue
			}
			categories[k][trimmed(fields[i])] = true
			if len(categories[k]) > maxCategories {
				return fmt.Errorf("column %s: more than %d categories (reduce their number, or add the column to ignore)", g.Header[i], maxCategories)
			}
		}
		return nil
	})
	if err == nil && valid == 0 {
		err = errors.Join(fmt.Errorf("column %s: no valid rows", g.Header[at[0]]), g.Failures.Err(0))
	}
	if err != nil {
		return nil, err
	}
	t := &Transform{}
	for k, i := range at {
		col := Column{Name: g.Header[i], Names: slices.Sorted(maps.Keys(categories[k])), Scale: 1}
		if !categorical[i] {
			col.normalize(normalize, &stats[k])
		}
		t.Columns = append(t.Columns, col)
	}
	return t, nil
}

// ClassesNumerics2 returns the distinct non-empty labels in a column of the training rows, by the rules of numerics version 2.
func (g Table) ClassesNumerics2(ctx context.Context, at int) ([]string, error) {
	seen := map[string]bool{}
	err := g.Each(ctx, g.Train, func(_ int, fields [][]byte) error {
		if name := trimmed(fields[at]); name != "" {
			seen[name] = true
		}
		if len(seen) > match.MaxClasses {
			return fmt.Errorf("column %s has more than %d classes (is it the label column?)", g.Header[at], match.MaxClasses)
		}
		return nil
	})
	if err == nil && len(seen) < 2 {
		err = fmt.Errorf("column %s: expected at least 2 classes, found only [%s]", g.Header[at], diag.List(classNames(seen)))
	}
	return classNames(seen), err
}

// classNames sorts distinct names, numerically if all are integers.
func classNames(seen map[string]bool) []string {
	names, values := slices.Sorted(maps.Keys(seen)), map[string]int64{}
	for _, name := range names {
		var err error
		if values[name], err = strconv.ParseInt(name, 10, 64); err != nil {
			return names
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(values[a], values[b]) })
	return names
}

// encodeNumerics2 encodes a field by the rules of numerics version 2. A category becomes its index.
func (c *Column) encodeNumerics2(v string) (float32, error) {
	if len(c.Names) == 0 {
		f, err := parseNumerics2(v)
		x := float32((f - c.Center) / c.Scale)
		if err == nil && !(math.Abs(float64(x)) <= math.MaxFloat32) {
			err = fmt.Errorf("%q is out of range for float32 after normalization (center %v, scale %v)", diag.Short(v), c.Center, c.Scale)
		}
		return x, err
	}
	i, known := slices.BinarySearch(c.Names, v)
	if !known {
		return 0, fmt.Errorf("%q is not among the %d categories of the training set", diag.Short(v), len(c.Names))
	}
	return float32(i), nil
}

// parseNumerics2 parses a number in the range of float32, by the rules of numerics version 2.
func parseNumerics2(v string) (float64, error) {
	f, err := strconv.ParseFloat(v, 64)
	switch {
	case v == "":
		return 0, errors.New("the field is empty, expected a number")
	case err != nil && !errors.Is(err, strconv.ErrRange) || math.IsNaN(f):
		return 0, fmt.Errorf("%q is not a number", diag.Short(v))
	case math.Abs(f) > math.MaxFloat32:
		return 0, fmt.Errorf("%q is out of range for float32", diag.Short(v))
	}
	return f, nil
}

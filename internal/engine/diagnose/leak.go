package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/train/report"
)

// This file looks for target leakage in a table, or in an array of vectors. It reports only rules that are nearly
// exact, since measurements that merely separate the classes well are no mistake.

const (
	suspectError = 0.25 // the share of the baseline's error below which a score is questioned
	exactError   = 0.02 // the share below which a rule gives the target
	minLeakRows  = 50   // with fewer, a rule may be chance
	maxLeakRows  = 4000
	maxTerms     = 6 // of a sum
	rareValue    = 5 // a value in fewer rows says nothing about the class
)

// A feature is a column of a table, with its range in a sample.
type feature struct {
	*dataset.Column
	lo, hi int
}

// featuresOf returns the features of the samples, and the number of their columns, including texts and images.
func featuresOf(info dataset.Info) (all []feature, fields int) {
	switch p := info.Preprocess; {
	case p != nil && p.Table != nil:
		return tableFeatures(info), len(tabular.Fields(p.Table))
	case p != nil && p.Array != nil && len(info.Input) == 1:
		for i := range info.InputLen() {
			all = append(all, feature{&dataset.Column{Name: fmt.Sprintf("x[:, %d]", i)}, i, i + 1})
		}
	}
	return all, len(all)
}

func tableFeatures(info dataset.Info) (all []feature) {
	columns, hi := info.Preprocess.Table.Columns, info.InputLen() // they follow the images and the texts
	for i := range slices.Backward(columns) {
		lo := hi - max(1, len(columns[i].Names))
		all, hi = append(all, feature{&columns[i], lo, hi}), lo
	}
	slices.Reverse(all)
	return all
}

// leak returns a warning if an output is nearly perfect, and a few of a table's columns give its target. c compares it with its baseline.
func leak(t *task.Task, o output, c report.Comparison, train *sample) string {
	info := t.Train.Info()
	model, baseline := o.value(float64(c.Model)), o.value(float64(c.Baseline)) // the errors
	features, fields := featuresOf(info)
	if features == nil || train.N < minLeakRows || !(model < suspectError*baseline) {
		return ""
	}
	rows := train.first(maxLeakRows)
	var found []feature
	rule := "the class follows from the values or the gaps of"
	if o.Numeric && o.Label.Len == 1 {
		found, rule = summands(features, o, rows), "the target is a linear function of"
	} else if o.Kind == recipe.Classes {
		found = slices.DeleteFunc(slices.Clone(features), func(f feature) bool { return !givesClass(f, o, rows) })
	}
	if len(found) == 0 || len(found) == fields { // the model would have no other input
		return ""
	}
	var names []string
	for _, f := range found {
		names = append(names, f.Name)
	}
	names = slices.Compact(names)
	remedy := "remove it from the array"
	if info.Preprocess.Table != nil {
		remedy = fmt.Sprintf("add it to the data's field ignore, as in %s", advice.Set("ignore", names))
	}
	return fmt.Sprintf("%s is nearly perfect, and %s %s: is that known at the time of the prediction? "+
		"If not, it leaks the target (%s, and train from scratch)", c.Metric, rule, diag.List(names), remedy)
}

// givesClass reports whether the class follows from a feature. Each category must have one class, and all rare ones count as one category.
// In a numeric column, a single value must tell two classes apart, such as 0 or the value that fills its gaps.
func givesClass(f feature, o output, rows *sample) bool {
	byValue, all := map[uint64]classCounts{}, classCounts{}
	for i := range rows.N {
		value, class := hash(rows.x(i)[f.lo:f.hi]), o.answerIn(rows.y(i))[0]
		if byValue[value] == nil {
			byValue[value] = classCounts{}
		}
		byValue[value][class]++
		all[class]++
	}
	frequent := slices.DeleteFunc(slices.Collect(maps.Values(byValue)), func(c classCounts) bool { return c.total() < rareValue })
	if f.Names != nil {
		return all.separatedBy(frequent...)
	}
	return slices.ContainsFunc(frequent, func(c classCounts) bool { return all.separatedBy(c) })
}

// classCounts holds the number of rows of each class.
type classCounts map[float32]int

func (c classCounts) total() (rows int) {
	for _, n := range c {
		rows += n
	}
	return rows
}

// minority counts the rows outside the most frequent class.
func (c classCounts) minority() int { return c.total() - slices.Max(slices.Collect(maps.Values(c))) }

// separatedBy reports whether some disjoint groups of the rows, and the remaining rows, each have nearly only one class.
func (c classCounts) separatedBy(groups ...classCounts) bool {
	rest, wrong := maps.Clone(c), 0
	for _, group := range groups {
		wrong += group.minority()
		for class, n := range group {
			rest[class] -= n
		}
	}
	return float64(wrong+rest.minority()) < exactError*float64(c.minority())
}

// summands returns a few numeric features of which the target is a linear function, or nil. None of them can be left out.
func summands(features []feature, o output, rows *sample) []feature {
	numeric := slices.DeleteFunc(slices.Clone(features), func(f feature) bool { return f.Names != nil })
	chosen := selectForward(numeric, o, rows)
	for i := len(chosen) - 1; i >= 0; i-- { // an early choice may only have been correlated with the sum
		if others := slices.Concat(chosen[:i], chosen[i+1:]); selectForward(others, o, rows) != nil {
			chosen = others
		}
	}
	if len(chosen) > maxTerms {
		return nil
	}
	slices.SortFunc(chosen, func(a, b feature) int { return a.lo - b.lo })
	return chosen
}

// selectForward adds the feature that most reduces the error of a least-squares fit, until that fit is exact. It returns nil if twice
// maxTerms features are not enough.
func selectForward(features []feature, o output, rows *sample) (chosen []feature) {
	residual := centered(rows.N, func(i int) float32 { return o.answerIn(rows.y(i))[0] })
	var columns [][]float64 // what the chosen features leave unexplained of each feature
	for _, f := range features {
		columns = append(columns, centered(rows.N, func(i int) float32 { return rows.x(i)[f.lo] }))
	}
	for dot(residual, residual) > exactError*exactError {
		const dependent = 1e-9 // the squared norm that rounding leaves of a column
		best, most := -1, 0.0
		for k, c := range columns {
			if along, norm := dot(c, residual), dot(c, c); norm > dependent && along*along/norm > most {
				best, most = k, along*along/norm
			}
		}
		if best < 0 || len(chosen) == 2*maxTerms {
			return nil
		}
		chosen = append(chosen, features[best])
		direction := slices.Clone(columns[best])
		for _, v := range append(columns, residual) {
			share := dot(v, direction) / dot(direction, direction)
			for i := range v {
				v[i] -= float64(share * direction[i])
			}
		}
	}
	return chosen
}

// centered returns n values minus their mean, scaled to unit length unless they are constant.
func centered(n int, value func(i int) float32) []float64 {
	v, sum := make([]float64, n), 0.0
	for i := range v {
		v[i] = float64(value(i))
		sum += v[i]
	}
	for i := range v {
		v[i] -= sum / float64(n)
	}
	length := cmp.Or(math.Sqrt(dot(v, v)), 1)
	for i := range v {
		v[i] /= length
	}
	return v
}

func dot(a, b []float64) (sum float64) {
	for i := range a {
		sum += float64(a[i] * b[i])
	}
	return sum
}

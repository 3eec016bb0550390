package tabular

import (
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// This file applies the types that a file declares, where the text of the values would suggest others.

// checkTypes returns an error for each column of an unsupported type that the options or the model ask for.
func checkTypes(t *source.Records, o *Options) (err error) {
	roles := []string{o.SampleWeight, o.Grouping.Group, o.Grouping.Time}
	features := slices.Concat(o.Numeric, o.Categorical, o.Names, o.embedded())
	if o.Given.Features != nil {
		features = Fields(o.Given.Features)
	}
	header := match.NewHeader(t.Header)
	for _, name := range slices.Compact(slices.Concat(roles, o.TargetNames(), features)) {
		if at := header.Find(name); at >= 0 && name != "" {
			err = errors.Join(err, t.Type(at).Check(name))
		}
	}
	return err
}

// IsRowIndex reports whether a column, whose survey is s, only labels the rows of a DataFrame. An index of dates
// is data.
func (g Table) IsRowIndex(at int, s *column.Survey) bool {
	return g.Type(at).RowIndex && s.Kind() != column.Date
}

// FindCodes declares those columns categorical whose strings look like numbers, but would merge as such, as the
// versions 1.1 and 1.10 would. There is a survey for each column.
func (g Table) FindCodes(ctx context.Context, surveys []column.Survey) error {
	for at := range surveys {
		s, declared := &surveys[at], g.Type(at)
		if !declared.Strings || s.Kind() != column.Number || s.Distinct() > maxDeclaredCategories {
			continue
		}
		all, err := g.distinct(ctx, slices.Concat(g.Train, g.Test), at, column.MaxNames)
		if err != nil {
			return err
		}
		if !all.Many && RowsPerClass*len(all.Names()) <= all.Rows && mergeAsNumbers(all) {
			declared.Categorical, declared.Codes = true, true
			g.SetType(at, declared)
		}
	}
	return nil
}

// mergeAsNumbers reports whether two different categories of a survey are the same number.
func mergeAsNumbers(s *column.Survey) bool {
	categories := map[float64]string{}
	for name := range s.Names() {
		n, ok := column.Parse([]byte(name))
		if !ok || n.Unit != "" || n.Value(false) == 0 { // -0.00 is a rounded quantity
			continue
		}
		category := column.FoldSigned(name)
		if other, seen := categories[n.Value(false)]; seen && other != category {
			return true
		}
		categories[n.Value(false)] = category
	}
	return false
}

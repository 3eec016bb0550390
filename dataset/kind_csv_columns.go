package dataset

import (
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// This file tells the readers of a table which of its columns a job uses, however the table is read.

// needs returns the columns of the trained model for which the table is read, if there is one. other may be nil.
func (c *CSV) needs(env Env, other *Other) source.Needs {
	features := modelFeatures(other, env)
	if features == nil {
		return source.Needs{}
	}
	needs := tabular.Needs(features)
	needs.Columns = append(needs.Columns, c.ToPredict()...)
	return needs
}

// selection returns the columns that are not decoded: the ignored ones, and in an evaluation all that the model does
// not use. A table that is split by time has none, since the baseline looks for its time series in all columns.
func (c *CSV) selection(env Env, other *Other, filter schema.Filter) *columnar.Selection {
	if c.SplitByTime != "" || other != nil && other.time != "" {
		return nil
	}
	used := slices.Concat(c.needs(env, other).Columns, c.ToPredict(), source.SplitColumns)
	used = slices.Concat(used, c.Numeric, c.Categorical, c.Names, c.Pictures, c.Texts, c.IDs)
	used = append(used, mapped(c.IDLists, IDList.name)...)
	used = append(used, c.SplitByGroup, c.SampleWeight)
	for _, condition := range filter {
		used = append(used, condition.Field, strings.TrimSuffix(condition.Field, path.Ext(condition.Field))) // COLUMN.KEY
	}
	isUsed, isIgnored := match.Set(mapped(used, column.Fold)), match.Set(c.Ignore)
	skips := func(name string) bool { return (other != nil || isIgnored[name]) && !isUsed[column.Fold(name)] }
	return &columnar.Selection{Skips: skips}
}

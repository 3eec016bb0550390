package tabular

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/nested"
	"github.com/dlnode/dlnode/internal/data/source"
)

// The parts of vectors and objects are fitted like any other column. A transform keeps their shapes, so that the rows
// that it encodes need only the nested column.

// spreadNested adds the parts of the nested columns to a table, and replaces these columns by their parts in the
// options. It leaves out the columns that the options read in another way. It first checks the declared types and
// numbers the classes, on which the values of the parts depend.
func spreadNested(ctx context.Context, t *source.Records, o *Options) ([]nested.Shape, error) {
	if err := checkTypes(t, o); err != nil {
		return nil, err
	}
	numberClasses(t, o)
	if o.Given.Features != nil {
		for _, shape := range o.Given.Features.Nested {
			if at := match.Column(t.Header, shape.Name); at >= 0 { // a missing feature is reported later
				t.Spread(at, shape)
			}
		}
		return nil, nil
	}
	if o.OnlyText || numerics.NestedAsText.In(o.Numerics) {
		return nil, nil
	}
	shapes, err := t.NestedColumns(ctx)
	if err != nil {
		return nil, err
	}
	header := match.NewHeader(t.Header)
	roles := []string{o.SampleWeight, o.Grouping.Group, o.Grouping.Time}
	whole := slices.Concat(roles, o.TargetNames(), o.Categorical, o.Names, o.embedded(), o.Ignore)
	for _, name := range whole {
		if at := header.Find(name); at >= 0 && name != "" {
			shapes[at] = nil
		}
	}
	var all []nested.Shape
	for at, shape := range shapes {
		if shape == nil {
			continue
		}
		t.Spread(at, *shape)
		all, o.Ignore = append(all, *shape), append(slices.Clip(o.Ignore), shape.Name)
		if k := slices.IndexFunc(o.Numeric, func(name string) bool { return header.Find(name) == at }); k >= 0 {
			o.Numeric = slices.Concat(o.Numeric[:k], shape.Parts(), o.Numeric[k+1:])
		}
	}
	return all, nil
}

// addNested adds the shapes to a transform, and reports those of which it reads some part.
func addNested(t *Transform, shapes []nested.Shape, log *diag.Log) {
	t.Nested = shapes
	used := match.Set(featureNames(t))
	for _, shape := range shapes {
		if parts := shape.Parts(); slices.ContainsFunc(parts, func(name string) bool { return used[name] }) {
			log.Note("column %s has %v, which are read as the columns %s",
				ShownName(shape.Name), &shape, diag.List(parts))
		}
	}
}

// wholeColumns replaces the names of parts by those of their nested columns, in place.
func wholeColumns(shapes []nested.Shape, names []string) []string {
	whole := map[string]string{}
	for _, shape := range shapes {
		for _, part := range shape.Parts() {
			whole[part] = shape.Name
		}
	}
	for i, name := range names {
		if column, isPart := whole[name]; isPart {
			names[i] = column
		}
	}
	return names
}

// A spreader appends the parts of nested columns to a row.
type spreader struct {
	width  int // the fields of a row that are kept
	shapes []nested.Shape
	places []int // of the nested column of each shape
}

// newSpreader returns the spreader for rows that have the columns of [Fields] at the given places, and the places of
// [featureNames] in its results.
func newSpreader(t *Transform, places []int) (s spreader, spread []int) {
	if len(t.Nested) == 0 {
		return s, places
	}
	s.width, spread = slices.Max(places)+1, slices.Clone(places)
	names, next := featureNames(t), s.width
	for _, shape := range t.Nested {
		parts, at := match.Index(shape.Parts()), -1
		for k, name := range names {
			if i, isPart := parts[name]; isPart {
				at, spread[k] = places[k], next+i
			}
		}
		if at >= 0 {
			s.shapes, s.places, next = append(s.shapes, shape), append(s.places, at), next+shape.Width()
		}
	}
	return s, spread
}

// spread returns the fields of a row with their parts.
func (s *spreader) spread(fields [][]byte) [][]byte {
	if s.shapes == nil {
		return fields
	}
	all := fields[:s.width:s.width]
	for k, at := range s.places {
		all = s.shapes[k].Append(all, fields[at])
	}
	return all
}

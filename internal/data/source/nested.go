package source

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/nested"
)

// spreadColumn is a column whose parts follow the columns of the files.
type spreadColumn struct {
	nested.Shape
	at int
}

// NestedColumns returns the shape of each column that holds vectors or objects, and nil for the others. It reads rows
// at even distances. A column does not count if the table has the name of one of its parts.
func (r *Records) NestedColumns(ctx context.Context) ([]*nested.Shape, error) {
	const mostRows = 1000
	var sample []int
	for row := 0; row < r.Len(); row += 1 + r.Len()/mostRows {
		if !r.isOmitted(row) {
			sample = append(sample, row)
		}
	}
	surveys := make([]nested.Survey, len(r.Header))
	err := r.Each(ctx, sample, func(_ int, fields [][]byte) error {
		for i := range surveys {
			surveys[i].Add(fields[i])
		}
		return nil
	})
	shapes, taken := make([]*nested.Shape, len(surveys)), match.Set(r.Header)
	for i, name := range r.Header {
		shape, ok := surveys[i].Shape(name)
		if ok && !slices.ContainsFunc(shape.Parts(), func(part string) bool { return taken[part] }) {
			shapes[i] = &shape
		}
	}
	return shapes, err
}

// Spread appends the parts of column at to the header, and to the fields of each row.
func (r *Records) Spread(at int, shape nested.Shape) {
	r.spread, r.Header = append(r.spread, spreadColumn{shape, at}), slices.Concat(r.Header, shape.Parts())
	r.spreadParts += shape.Width()
}

// OwnColumns returns the number of columns that are not parts of others. They come first.
func (r *Records) OwnColumns() int { return len(r.Header) - r.spreadParts }

// column returns the index in a file of a column of the header, or -1 if the file lacks it.
func (p *part) column(at int) int {
	if p.order != nil && at < len(p.order) {
		return p.order[at]
	}
	if f := p.rowReader.(*tableFile); p.order != nil || at >= f.stored()+len(f.keys) {
		return -1
	}
	return at
}

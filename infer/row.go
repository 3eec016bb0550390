package infer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/samples"
)

// A Row is an input for a model that was trained on a table, including a model with several inputs. It maps column
// names to values. Every feature column of the training table must be present; other columns, such as the target, are
// ignored. An unseen category is encoded as all zeros and reported in [Prediction.Warnings].
//
// A value is one of the following, or a pointer to one. Numbers, strings and slices may have named types. Any other
// value is an error.
//
//   - nil or NaN, for a missing value
//   - a number or a bool
//   - a string or []byte, parsed like a field of the training table, with its decimal separator and date format
//   - a [time.Time], which is converted to the model's time zone if it has one
//   - a [time.Duration], which a numeric column without a unit reads as seconds
//   - a [fmt.Stringer], which is read by its text unless it is a float
//   - a [database/sql.Null], or another [database/sql/driver.Valuer] that is none of the above
//   - a slice, an array or a map of such values, for a column of vectors, objects or lists of IDs
//
// The value of an image column is the path of an image file, which Predict opens. A server must not let its clients
// choose it.
type Row map[string]any

func (r Row) sample(ctx context.Context, m *Model) (samples.Sample, error) {
	table := m.preprocess().Table
	return m.raw(table != nil, "a table row", func(x []float32, warn func(column.Warning)) error {
		m.rows.once.Do(func() {
			ordered := *table
			ordered.Columns = tabular.WithDateOrder(table.Columns, m.options.DateOrder)
			m.rows.init(&ordered)
		})
		return m.rows.encode(ctx, r, x, warn)
	})
}

// A rowReader encodes the Rows of a model. It is safe for concurrent use after init.
type rowReader struct {
	once    sync.Once
	names   []string      // of the columns that the model reads, each once
	formats []fieldFormat // of each of them
	exact   bool          // a row must spell the names exactly, as in numerics version 2
	encoder *tabular.Encoder
}

func (r *rowReader) init(t *dataset.Columns) {
	index := map[string]int{}
	var places []int
	for _, name := range tabular.Fields(t) {
		if _, known := index[name]; !known {
			index[name], r.names = len(r.names), append(r.names, name)
		}
		places = append(places, index[name])
	}
	r.encoder = tabular.NewEncoder(t, places, &imagefile.Budget{})
	r.formats = make([]fieldFormat, len(r.names))
	for k, c := range t.Columns {
		if c.Read == nil {
			r.exact = true
		} else if f := &r.formats[places[k]]; !c.Read.Absent {
			f.read, f.isNumeric = *c.Read, len(c.Names) == 0
		}
	}
	for k, at := range places[len(places)-len(t.IDs):] {
		r.formats[at].id = &t.IDs[k]
	}
	for _, at := range places[len(places)-len(t.IDs)-len(t.IDLists):][:len(t.IDLists)] {
		r.formats[at].isNested = true
	}
	for _, shape := range t.Nested {
		if at, isRead := index[shape.Name]; isRead {
			r.formats[at] = fieldFormat{isNested: true}
		}
	}
}

func (r *rowReader) encode(ctx context.Context, row Row, x []float32, warn func(column.Warning)) error {
	const usualBytes = 8 // of a field
	values, err := r.valuesOf(row)
	if err != nil {
		return err
	}
	fields, text := make([][]byte, len(values)), make([]byte, 0, usualBytes*len(values))
	for i, value := range values {
		start, format := len(text), &r.formats[i]
		if value, err = plainValue(value, 0); err == nil {
			text, err = format.append(text, value)
		}
		if err != nil {
			return fmt.Errorf("column %s: %w", r.names[i], err)
		}
		fields[i] = slices.Clip(text[start:])
		doubt := format.check(fields[i], value)
		if err := tabular.RejectRounding(format.id, doubt); err != nil {
			return fmt.Errorf("column %s: %w", r.names[i], err)
		}
		if doubt != nil && warn != nil {
			doubt.Column, doubt.Value = r.names[i], column.Short(fields[i])
			warn(*doubt)
		}
	}
	err = r.encoder.Encode(ctx, "", fields, x, warn)
	if errors.Is(err, ErrAmbiguousDate) {
		return fmt.Errorf("%w (set Options.DateOrder to day or month)", err)
	}
	if errors.Is(err, tabular.ErrAmbiguousNumber) {
		return fmt.Errorf("%w (pass a number instead of a string)", err)
	}
	return err
}

// valuesOf returns the value for each of r.names.
func (r *rowReader) valuesOf(row Row) ([]any, error) {
	values, hasAll := make([]any, len(r.names)), true
	for i := 0; i < len(values) && hasAll; i++ {
		values[i], hasAll = row[r.names[i]]
	}
	if hasAll {
		return values, nil
	}
	header := slices.Sorted(maps.Keys(row)) // it may spell them differently
	places, err := match.Columns(header, r.exact, r.names...)
	for i, at := range places {
		values[i] = row[header[at]]
	}
	return values, err
}

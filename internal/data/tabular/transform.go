package tabular

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
)

// Transform is the fitted preprocessing of a table. Its public and stored form is dataset.Columns.
type Transform struct {
	Columns []Column      // features
	Targets []Column      // regression targets
	Images  []ImageColumn // their values come first in x
}

// Names returns the table column that each feature is read from, followed by the image columns.
func (t *Transform) Names() (all []string) {
	for _, c := range t.Columns {
		all = append(all, c.Name)
	}
	for _, c := range t.Images {
		all = append(all, c.Name)
	}
	return all
}

// Encoder returns an encoder for rows that have the columns of [Transform.Names] at the given indices.
func (t *Transform) Encoder(places []int, budget *imagefile.Budget) *Encoder {
	c := &Encoder{columns: t.Columns, places: places, images: rowImages{t.Images, places[len(t.Columns):], budget}}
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
	columns []Column
	places  []int                   // index of each feature's field in a row
	alike   []func() map[string]int // folded categories of each feature
	images  rowImages
}

// Encode fills x from the fields of a row: first the images, whose paths are relative to dir, then the other features. An unseen category
// is encoded as all zeros and reported to unknown, if that is not nil, with the index of its feature.
func (c *Encoder) Encode(ctx context.Context, dir string, fields [][]byte, x []float32, unknown func(k int, field []byte)) error {
	x, err := c.images.values(ctx, dir, fields, x)
	if err != nil {
		return err
	}
	return c.features(fields, x, unknown)
}

// features fills x with the features that are not images.
func (c *Encoder) features(fields [][]byte, x []float32, unknown func(k int, field []byte)) error {
	for k := range c.columns {
		col := &c.columns[k]
		n := max(1, len(col.Names))
		if err := c.feature(k, fields[c.places[k]], x[:n], unknown); err != nil {
			return fmt.Errorf("column %s: %w", col.Name, err)
		}
		x = x[n:]
	}
	return nil
}

func (c *Encoder) feature(k int, field []byte, x []float32, unknown func(k int, field []byte)) error {
	col := &c.columns[k]
	switch {
	case col.Read == nil:
		return col.encodeNumerics2(strings.TrimSpace(string(field)), x)
	case len(col.Names) == 0:
		v, _, err := col.Read.Number(field)
		if err != nil {
			return err
		}
		x[0], err = col.normalized(v, field)
		return err
	}
	clear(x)
	i, err := c.category(k, column.Trim(field))
	if err != nil {
		return err
	}
	if i >= 0 {
		x[i] = 1
	} else if unknown != nil {
		unknown(k, field)
	}
	return nil
}

// category returns the index of a category, or -1 if it is unseen.
func (c *Encoder) category(k int, b []byte) (int, error) {
	col := &c.columns[k]
	if len(b) == 0 || col.Read.Marks && column.IsMissing(b) || col.Read.NA.Has(b, col.Read.Comma) {
		if col.Read.Fill == nil {
			return 0, column.ErrMissing
		}
		b = nil
	}
	if i, known := slices.BinarySearchFunc(col.Names, b, func(name string, b []byte) int {
		switch {
		case name < string(b):
			return -1
		case name > string(b):
			return 1
		}
		return 0
	}); known {
		return i, nil
	}
	if i, known := c.alike[k]()[column.Fold(string(b))]; known {
		return i, nil
	}
	return -1, nil
}

// EncodeTarget parses and normalizes regression target k into y.
func (t *Transform) EncodeTarget(k int, field []byte, y *float32) error {
	if k < len(t.Targets) {
		c := t.Targets[k]
		v, _, err := c.Read.Number(field)
		if err == nil {
			*y, err = c.normalized(v, field)
		}
		return err
	}
	v, err := parseNumerics2(string(column.Trim(field))) // numerics version 2 does not normalize targets
	*y = float32(v)
	return err
}

// ChunkRows returns the number of rows per parallel task.
func (t *Transform) ChunkRows() int {
	if len(t.Images) > 0 {
		return imageRowsPerTask
	}
	return rowsPerTask
}

package tabular

import (
	"context"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/source"
)

// PictureColumn is the preprocessing of a table column that contains image paths.
type PictureColumn struct {
	Name  string        `json:"name"`
	Steps picture.Steps `json:"steps"`
}

// rowImages loads the images that table rows refer to. It is safe for concurrent use.
type rowImages struct {
	columns []PictureColumn
	places  []int // index of each column's field in a row
	room    *imagefile.Budget
}

// ImagesLen returns the number of input values of the images of a row, which come first in x.
func ImagesLen(columns []PictureColumn) (n int) {
	for _, c := range columns {
		n += c.Steps.Len()
	}
	return n
}

// values fills the start of x with the images of a row, and returns the rest of x. Paths are relative to dir.
func (p *rowImages) values(ctx context.Context, dir string, fields [][]byte, x []float32) (rest []float32, err error) {
	for k := range p.columns {
		c, name := &p.columns[k], fields[p.places[k]]
		file, err := imagefile.Read(dir, name)
		if err == nil {
			err = p.room.Decode(ctx, &c.Steps, file, x[:c.Steps.Len()])
		}
		if err != nil {
			return nil, fmt.Errorf("column %s: %s%w", c.Name, shownFile(name), err)
		}
		x = x[c.Steps.Len():]
	}
	return x, nil
}

// shownFile returns the prefix for an error about the file in a field, or "" if the field is missing or contains the file itself.
func shownFile(field []byte) string {
	_, embedded := imagefile.Embedded(field)
	if b := column.Trim(field); len(b) > 0 && !embedded && !column.IsMissing(b) {
		return column.Short(b) + ": "
	}
	return ""
}

// InputName returns the name of the model input for an image column: the column name, with spaces and commas replaced by _.
func InputName(column string) string {
	return strings.NewReplacer(" ", "_", ",", "_").Replace(column)
}

// InputTable is the name of the model input for the other features of a table that has image columns.
const InputTable = "table"

// imageRowsPerTask is the number of rows per parallel task if the rows refer to images.
const imageRowsPerTask = 16

// HashImages adds the contents of all images in the given columns to h. dir is as in [Table.ImageDir].
func (g Table) HashImages(ctx context.Context, dir string, columns []string, h hash.Hash) error {
	places := make([]int, len(columns))
	for k, name := range columns {
		var err error
		if places[k], err = g.Column("pictures", name); err != nil {
			return err
		}
	}
	return source.Map(ctx, g.Records, source.InFileOrder(slices.Concat(g.Train, g.Test)), imageRowsPerTask, func(row int, fields [][]byte) (sums []byte, _ error) {
		for _, at := range places {
			sum := imagefile.Digest(g.ImageDir(dir, row), fields[at])
			sums = append(sums, sum[:]...)
		}
		return sums, nil
	}, func(_ int, sums []byte, err error) error {
		h.Write(sums)
		return err
	})
}

// findImages locates the image columns and sets their preprocessing.
func (r *Fitted) findImages(ctx context.Context) error {
	var errs []error
	seen := map[string]bool{InputTable: true, InputIDs: len(r.IDs) > 0}
	for _, name := range r.Pictures {
		input := InputName(name)
		if seen[input] {
			errs = append(errs, fmt.Errorf("pictures: column %s would duplicate the input name %s (rename the column)", name, input))
		}
		seen[input] = true
		r.images.columns = append(r.images.columns, PictureColumn{name, r.ImageSteps})
	}
	r.images.places = r.places(r.Pictures) // columnUses has checked that they exist
	if err := errors.Join(errs...); err != nil || len(r.Pictures) == 0 {
		return err
	}
	return r.findLevels(ctx)
}

// findLevels sets [picture.Steps.Levels] for all image columns if any image is 16-bit grayscale.
func (r *Fitted) findLevels(ctx context.Context) error {
	rows, places := source.InFileOrder(slices.Concat(r.Train, r.Test)), r.images.places
	levels, err := r.images.room.Levels(ctx, r.log, len(rows)*len(places), func(i int) ([]byte, error) {
		row := rows[i/len(places)]
		fields, err := r.Fields(row, nil)
		if err != nil {
			return nil, err
		}
		file, err := imagefile.Read(r.ImageDir(r.Directory, row), fields[places[i%len(places)]])
		if err != nil || !picture.Look("", file[:min(len(file), picture.HeadBytes)]).Deep {
			return nil, nil
		}
		return file, nil
	})
	for k := range r.images.columns {
		r.images.columns[k].Steps.Levels = levels
	}
	return err
}

// withImages returns the rows whose images can be decoded. It decodes them only if invalid rows are skipped and would otherwise
// affect the statistics of other columns.
func (r *Fitted) withImages(ctx context.Context, rows []int, plans []featurePlan) ([]int, error) {
	statistics := len(plans) > 0 || slices.ContainsFunc(r.target.columns, func(l labelColumn) bool { return l.number != nil })
	dropsRows := r.Failures.Skip || r.Missing == "drop"
	if len(r.Pictures) == 0 || len(rows) == 0 || !statistics || !dropsRows {
		return rows, nil
	}
	return r.Filter(ctx, rows, imageRowsPerTask, func() func(int, [][]byte) bool {
		x := make([]float32, ImagesLen(r.images.columns))
		return func(row int, fields [][]byte) bool {
			_, err := r.images.values(ctx, r.ImageDir(r.Directory, row), fields, x)
			return err == nil
		}
	})
}

// HasImage reports whether the image in column at of a row exists. dir is as in [Table.ImageDir].
func (g Table) HasImage(dir string, row, at int) bool {
	fields, err := g.Fields(row, nil)
	if err == nil {
		_, err = imagefile.Find(g.ImageDir(dir, row), fields[at])
	}
	return err == nil
}

package dataset

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/dataset/picture"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// rowsWithPictures is the number of rows that one goroutine works on at a time if they name pictures.
const rowsWithPictures = 16

// steps returns how the pictures that a table names become numbers.
func (c *CSV) steps() picture.Steps {
	s := picture.Steps{Color: c.Color, Filter: c.Filter, Numerics: numerics.NewestReading}
	if len(c.Size) == 2 {
		s.Height, s.Width = c.Size[0], c.Size[1]
	}
	return s
}

// directoryOf returns what the names of the pictures in a row are relative to.
func (c *CSV) directoryOf(env Env, g *grid, row int) string {
	if c.Directory != "" {
		return env.at(c.Directory)
	}
	return filepath.Dir(g.path(row))
}

// hashPictures returns a function that adds the content of all pictures that columns of the table name to h. It is nil if there
// are no such columns.
func (c *CSV) hashPictures(ctx context.Context, env Env, rows *Table, columns []string) func(tmp string, h hash.Hash) error {
	if len(columns) == 0 {
		return nil
	}
	return func(tmp string, h hash.Hash) error { return c.hashFiles(ctx, env, rows, columns, tmp, h) }
}

func (c *CSV) hashFiles(ctx context.Context, env Env, rows *Table, columns []string, tmp string, h hash.Hash) error {
	if err := os.MkdirAll(tmp, 0o755); err != nil {
		return err
	}
	return rows.with(ctx, env, tmp, func(t *table) error {
		g := t.grid()
		places := make([]int, len(columns))
		for k, name := range columns {
			var err error
			if places[k], err = t.column("pictures", name); err != nil {
				return err
			}
		}
		all := inFile(slices.Concat(g.train, g.test))
		return inChunksOf(ctx, all, rowsWithPictures, func(rows []int) (sums []byte, err error) {
			var fields [][]byte
			for _, row := range rows {
				if fields, err = g.fields(row, fields); err != nil {
					return nil, err
				}
				for _, at := range places {
					file, err := pictureNamed(c.directoryOf(env, g, row), fields[at])
					if err != nil { // decoding the row reports it
						file = []byte(err.Error())
					}
					sum := sha256.Sum256(file)
					sums = append(sums, sum[:]...)
				}
			}
			return sums, ctx.Err()
		}, func(sums []byte) error {
			h.Write(sums)
			return nil
		})
	})
}

// findPictures sets how the rows' pictures are read.
func (r *csvReader) findPictures(ctx context.Context) error {
	r.pictures = &rowPictures{room: &r.w.pictures}
	var errs []error
	seen := map[string]bool{tablePart: true}
	for _, name := range r.Pictures {
		at, err := r.columnNamed("pictures", name)
		if input := inputName(name); err == nil && seen[input] {
			err = fmt.Errorf("pictures: column %s would be a second input %s (give the column another name)", name, input)
		}
		seen[inputName(name)] = true
		errs = append(errs, err)
		r.pictures.columns = append(r.pictures.columns, PictureColumn{name, r.steps()})
		r.pictures.places = append(r.pictures.places, at)
	}
	if err := errors.Join(errs...); err != nil || len(r.Pictures) == 0 {
		return err
	}
	return r.findLevels(ctx)
}

// findLevels sets [picture.Steps.Levels] of all columns if some pictures have 16-bit gray.
func (r *csvReader) findLevels(ctx context.Context) error {
	most, n := -1, 0
	err := inChunksOf(ctx, inFile(slices.Concat(r.train, r.test)), rowsWithPictures, func(rows []int) (peaks []int, err error) {
		var fields [][]byte
		for _, row := range rows {
			if fields, err = r.fields(row, fields); err != nil {
				return nil, err
			}
			for _, at := range r.pictures.places {
				file, err := pictureNamed(r.directoryOf(r.env, r.grid, row), fields[at])
				if err != nil || !picture.Look("", file[:min(len(file), picture.HeadBytes)]).Deep {
					continue
				}
				err = r.w.pictures.decode(ctx, file, func() error {
					if peak, deep := picture.Peak(file); deep {
						peaks = append(peaks, peak)
					}
					return nil
				})
				if err != nil && ctx.Err() != nil {
					return nil, err
				}
			}
		}
		return peaks, nil
	}, func(peaks []int) error {
		n += len(peaks)
		most = max(most, slices.Max(append(peaks, -1)))
		return nil
	})
	if err != nil || n == 0 {
		return err
	}
	levels := picture.LevelsFor(most)
	for k := range r.pictures.columns {
		r.pictures.columns[k].Steps.Levels = levels
	}
	r.w.note("pictures with 16-bit gray: %d, up to %d; all levels are kept, and white is %d", n, most, levels)
	return nil
}

// withPictures returns the rows whose pictures can be decoded. It matters only where others are skipped, and there are columns whose
// statistics these would count for.
func (r *csvReader) withPictures(ctx context.Context, rows []int, plans []inputPlan) (good []int, err error) {
	statistics := len(plans)+len(r.target.numbers()) > 0
	if len(r.Pictures) == 0 || len(rows) == 0 || !statistics || !r.bad.skip && r.missing() != "drop" {
		return rows, nil
	}
	size := (&Columns{Pictures: r.pictures.columns}).picturesLen()
	err = inChunksOf(ctx, rows, rowsWithPictures, func(rows []int) (good []int, err error) {
		var fields [][]byte
		x := make([]float32, size)
		for _, row := range rows {
			if fields, err = r.fields(row, fields); err != nil {
				return nil, err
			}
			if _, err := r.pictures.values(ctx, r.directoryOf(r.env, r.grid, row), fields, x); err == nil {
				good = append(good, row)
			}
		}
		return good, ctx.Err()
	}, func(some []int) error {
		good = append(good, some...)
		return nil
	})
	return good, err
}

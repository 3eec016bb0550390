package samples

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// rows reads one sample from each row of a table, which is parsed with the options of the training table.
func (r *Reader) rows(ctx context.Context, path, kind string, b *bufio.Reader) error {
	table, column := dataset.Table{Delimiter: "auto", Header: true}, "text"
	switch spec := r.Job.Data.(type) {
	case *dataset.CSV:
		table = spec.Table
	case *dataset.TextCSV:
		table, column = spec.Table, spec.Text
	}
	switch {
	case r.Kind == source.TSV:
		table.Delimiter = "tab"
	case kind == source.TSV:
		table.Delimiter = dataset.DelimiterOfTSV(r.Job.Numerics)
	}
	isArray := startsWith(b, "[{")
	rows, err := r.openRows(ctx, table, b)
	if err != nil {
		return r.skipf(path, "%w", err)
	}
	first := 1   // line of the first row
	if isArray { // its objects may span any number of lines
		first = math.MaxInt
	} else if table.Header {
		first = 2 + strings.Count(strings.Join(rows.Header, ""), "\n")
	}
	defer func() {
		for _, n := range rows.Notes() {
			r.Note(path, n.Text)
		}
		if err := rows.Close(); err != nil {
			r.Note(path, err.Error())
		}
	}()
	rows.FindPictures(r.Preprocessing, r.imageDirs(path)...)
	var partitions []string
	if table.Partitions {
		partitions = addPartitions(rows, r.parts.PartitionsOf(path))
	}
	fill, err := r.rowFiller(ctx, rows, cmp.Or(r.Column, column))
	if err != nil {
		return r.skipf(path, "%w", err)
	}
	keep, err := match.Columns(rows.Header, false, r.Keep...)
	if err != nil {
		return r.skipf(path, "FileOptions.Keep: %w", err)
	}
	withPartitions := func(s Sample, fields []string) (Sample, []string) {
		return fill(s, append(slices.Clip(fields), partitions...))
	}
	return r.eachRow(path, rows, keep, withPartitions, first)
}

// addPartitions appends the partition columns that a file does not store to its header, and returns their fields.
func addPartitions(rows *dataset.Rows, values map[string]string) (fields []string) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if match.Column(rows.Header, key) < 0 {
			rows.Header, fields = append(slices.Clip(rows.Header), key), append(fields, values[key])
		}
	}
	return fields
}

func (r *Reader) openRows(ctx context.Context, table dataset.Table, b *bufio.Reader) (*dataset.Rows, error) {
	if isLanguage(r.Preprocessing) || isTagger(r.Preprocessing) {
		return r.promptRows(ctx, b, table.Delimiter)
	}
	return table.Rows(ctx, b, r.Job.Numerics)
}

// A rowFiller returns a sample with the input that a row holds, and the row's fields as plain texts.
type rowFiller func(s Sample, fields []string) (Sample, []string)

func (r *Reader) rowFiller(ctx context.Context, rows *dataset.Rows, column string) (rowFiller, error) {
	if isLanguage(r.Preprocessing) {
		return r.promptFiller(rows.Header)
	}
	encode, err := r.rowEncoder(ctx, rows, column)
	text := dataset.ColumnNamed(rows.Header, column)
	return func(s Sample, fields []string) (Sample, []string) {
		row := slices.Clone(fields)
		if isTagger(r.Preprocessing) {
			row = plainTexts(row)
			s.Text = func() (string, error) { return row[text], nil }
		}
		s.Shape, s.Decode = r.Preprocessing.Input, func(x []float32, warn func(dataset.Warning)) error { return encode(row, x, warn) }
		return s, row
	}, err
}

// eachRow passes the rows of a table to Use. The lines from next on that belong to no row are reported as blank. keep holds the
// indices of the fields to keep.
func (r *Reader) eachRow(path string, rows *dataset.Rows, keep []int, fill rowFiller, next int) error {
	for n := 0; ; n++ {
		fields, line, err := rows.Next()
		s := Sample{File: path, Index: n, Line: line}
		switch broken := (*dataset.BrokenRow)(nil); {
		case err == nil:
			s, fields = fill(s, fields)
			for _, i := range keep {
				s.Kept = append(s.Kept, fields[i])
			}
		case err == io.EOF:
			return nil
		case errors.As(err, &broken):
			s = s.failed(broken.Err)
		default: // the rest of the file can't be read either
			return r.skipf(path, "line %d: %w", line, err)
		}
		for ; next < line; next++ {
			if err := r.blank(path, next); err != nil {
				return err
			}
		}
		if err := r.Use(s); err != nil {
			return err
		}
		for _, f := range fields {
			line += strings.Count(f, "\n")
		}
		next = max(next, line+1)
	}
}

// imageDirs lists the candidate base directories of the image paths in a table.
func (r *Reader) imageDirs(table string) []string {
	switch {
	case r.ImageDir != "":
		return []string{r.ImageDir}
	case r.JobImageDir != "":
		return []string{filepath.Dir(table), r.JobImageDir}
	}
	return []string{filepath.Dir(table)}
}

// rowEncoder returns a function that converts a row to the model's input and returns warnings about it. It fails if a column that
// the model was trained on is missing; other columns are ignored. column is the input of a text model.
func (r *Reader) rowEncoder(ctx context.Context, rows *dataset.Rows, column string) (dataset.RowEncoder, error) {
	if trainedOn(r.Preprocessing) != source.Text {
		return rows.RowEncoder(ctx, r.Preprocessing, r.Decimal, "set FileOptions.Decimal to point or comma")
	}
	i := dataset.ColumnNamed(rows.Header, column)
	if i < 0 {
		return nil, fmt.Errorf("the column %q is missing (the table has %s; set FileOptions.Column to the name of the text column)",
			column, diag.List(rows.Header))
	}
	return func(fields []string, x []float32, warn func(dataset.Warning)) error {
		r.Preprocessing.EncodeText(fields[i], x, warn)
		return nil
	}, nil
}

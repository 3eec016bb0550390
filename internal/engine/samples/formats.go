package samples

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
)

// maxLine is the size limit of a line of text, in bytes.
const maxLine = 64 << 20

// lines reads one text from each non-blank line.
func (r *Reader) lines(path string, b *bufio.Reader) error {
	b, err := dataset.UnicodeText(b, maxFile)
	if err != nil {
		return r.skipf(path, "%w", err)
	}
	s := bufio.NewScanner(b)
	s.Buffer(nil, maxLine)
	s.Split(anyLine)
	for n := 0; s.Scan(); {
		if len(bytes.TrimSpace(s.Bytes())) == 0 {
			continue
		}
		line := bytes.Clone(s.Bytes())
		err := r.Use(Sample{File: path, Index: n, Shape: r.Preprocessing.Input, Decode: func(x []float32) ([]string, error) {
			return nil, r.Preprocessing.TextFile(line, x)
		}})
		if err != nil {
			return err
		}
		n++
	}
	if err := s.Err(); err != nil {
		return r.skipf(path, "%w", err)
	}
	return nil
}

// anyLine is like bufio.ScanLines, but accepts \n, \r\n and \r as line endings.
func anyLine(data []byte, atEOF bool) (advance int, line []byte, err error) {
	i := bytes.IndexAny(data, "\r\n")
	switch {
	case i < 0 && atEOF && len(data) > 0:
		return len(data), data, nil
	case i < 0, data[i] == '\r' && i+1 == len(data) && !atEOF:
		return 0, nil, nil
	case bytes.HasPrefix(data[i:], []byte("\r\n")):
		return i + 2, data[:i], nil
	}
	return i + 1, data[:i], nil
}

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
	case r.Kind == tsvKind:
		table.Delimiter = "tab"
	case kind == tsvKind:
		table.Delimiter = dataset.DelimiterOfTSV(r.Job.Numerics)
	}
	rows, err := table.Rows(ctx, b, r.Job.Numerics)
	if err != nil {
		return r.skipf(path, "%w", err)
	}
	rows.FindPictures(r.Preprocessing, r.imageDirs(path)...)
	encode, err := r.rowEncoder(ctx, rows, cmp.Or(r.Column, column))
	if err != nil {
		return r.skipf(path, "%w", err)
	}
	for _, n := range rows.Notes() {
		r.Note(path, n.Text)
	}
	for n := 0; ; n++ {
		fields, line, err := rows.Next()
		switch {
		case err == io.EOF:
			return nil
		case errors.As(err, new(*dataset.BrokenRow)):
			r.skipf(path, "%w", err)
			continue
		case err != nil: // the rest of the file can't be read either
			return r.skipf(path, "line %d: %w", line, err)
		}
		fields = slices.Clone(fields)
		decode := func(x []float32) ([]string, error) { return encode(fields, x) }
		if err := r.Use(Sample{File: path, Index: n, Shape: r.Preprocessing.Input, Decode: decode}); err != nil {
			return err
		}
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
func (r *Reader) rowEncoder(ctx context.Context, rows *dataset.Rows, column string) (func([]string, []float32) ([]string, error), error) {
	if trainedOn(r.Preprocessing) != textKind {
		return rows.Encoder(ctx, r.Preprocessing, r.Decimal, "set FileOptions.Decimal to point or comma")
	}
	i := dataset.ColumnNamed(rows.Header, column)
	if i < 0 {
		return nil, fmt.Errorf("the column %q is missing (the table has %s; set FileOptions.Column to the name of the text column)",
			column, strings.Join(rows.Header[:min(len(rows.Header), 20)], ", "))
	}
	return func(fields []string, x []float32) ([]string, error) {
		r.Preprocessing.Text(fields[i], x)
		return nil, nil
	}, nil
}

// idx reads 8-bit images and scales them to [0, 1].
func (r *Reader) idx(path string, b *bufio.Reader) error {
	idx, err := dataset.DecodeIDX(b, dataset.MaxIDXBytes)
	if err != nil {
		return r.skipf(path, "%w", err)
	}
	if len(idx.Dims) < 2 {
		return r.skipf(path, "offset 3: %d dimension, expected at least 2: samples × their shape (is this a label file?)", len(idx.Dims))
	}
	width := idx.RecordLen()
	for n := range idx.Len() {
		err := r.Use(Sample{File: path, Index: n, Shape: idx.Dims[1:], Decode: func(x []float32) ([]string, error) {
			for i, b := range idx.Data[n*width : (n+1)*width] {
				x[i] = float32(b) / 255
			}
			return nil, nil
		}})
		if err != nil {
			return err
		}
	}
	return nil
}

// npy reads the samples of a NumPy array. The model must have been trained on such arrays.
func (r *Reader) npy(path string) error {
	if r.isStdin(path) {
		r.Skip(path, errors.New("standard input: NumPy arrays can only be read from files"))
		return nil
	}
	var stop error
	err := r.Job.Data.(*dataset.NPZ).Inputs(path, func(n int, shape []int, values []float32, invalid error) error {
		stop = r.Use(Sample{File: path, Index: n, Shape: shape, Decode: func(x []float32) ([]string, error) {
			copy(x, values)
			return nil, invalid
		}})
		return stop
	})
	if err != nil && stop == nil {
		r.Skip(path, err)
	}
	return stop
}

// json reads a sequence of numeric arrays. It skips a value that is not a valid sample, and after a syntax error the rest of the
// file.
func (r *Reader) json(path string, b *bufio.Reader) error {
	var first []int // shape of the first sample
	dec := json.NewDecoder(b)
	for n := 0; ; n++ {
		var v any
		err := dec.Decode(&v)
		switch {
		case err == io.EOF && n == 0:
			return r.skipf(path, "the file is empty")
		case err == io.EOF:
			return nil
		case err != nil:
			return r.skipf(path, "sample %d: invalid JSON: %w", n, err)
		}
		var x []float32
		shape, err := flatten(v, &x)
		switch {
		case err != nil:
			r.skipf(path, "sample %d: %w", n, err)
		case len(shape) == 0:
			r.skipf(path, "sample %d: %v is not an array; each sample must be an array of numbers", n, v)
		case first != nil && !slices.Equal(shape, first):
			r.skipf(path, "sample %d: the shape is %v, but the previous samples have shape %v", n, shape, first)
		default:
			first = shape
			if err := r.Use(Sample{File: path, Index: n, Shape: shape, Decode: Values(x)}); err != nil {
				return err
			}
		}
	}
}

// flatten appends the numbers of a JSON value to x and returns its shape, which is empty for a scalar.
func flatten(v any, x *[]float32) (shape []int, err error) {
	switch v := v.(type) {
	case float64:
		if math.Abs(v) > math.MaxFloat32 {
			return nil, fmt.Errorf("%v is too large for a float32", v)
		}
		*x = append(*x, float32(v))
		return nil, nil
	case []any:
		if len(v) == 0 {
			return nil, errors.New("an array is empty; expected numbers")
		}
		for i, element := range v {
			inner, err := flatten(element, x)
			if err != nil {
				return nil, err
			}
			if i > 0 && !slices.Equal(inner, shape) {
				return nil, errors.New("the array is ragged; all rows must have the same length")
			}
			shape = inner
		}
		return append([]int{len(v)}, shape...), nil
	}
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("%s is not a number; each sample must be an array of numbers", text)
}

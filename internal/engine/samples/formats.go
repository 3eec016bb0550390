package samples

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/feed"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
)

// maxLine is the size limit of a line of text, in bytes.
const maxLine = 64 << 20

// lines reads one text from each non-blank line.
func (r *Reader) lines(path string, b *bufio.Reader) (err error) {
	if head := feed.Head(b, b.Size()); !utf8.Valid(head) || slices.Contains(head, 0) { // detection waits for more text
		if b, err = source.UnicodeText(b, maxFile); err != nil {
			return r.skipf(path, "%w", err)
		}
	}
	s := bufio.NewScanner(r.flushing(path, b))
	s.Buffer(nil, maxLine)
	s.Split(source.ScanLines)
	for n, line := 0, 1; s.Scan(); line++ {
		if text := bytes.Clone(s.Bytes()); len(bytes.TrimSpace(text)) == 0 {
			err = r.blank(path, line)
		} else {
			err = r.Use(r.withText(Sample{File: path, Index: n, Line: line}, text))
			n++
		}
		if err != nil {
			return err
		}
	}
	if err := s.Err(); err != nil {
		return r.skipf(path, "%w", err)
	}
	return nil
}

// withText returns s with a text as its input.
func (r *Reader) withText(s Sample, text []byte) Sample {
	if limit := folder.Texts.MaxBytes; int64(len(text)) > limit {
		return s.failed(fmt.Errorf("the text is longer than the limit of %d MiB", limit>>20))
	}
	if isLanguage(r.Preprocessing) {
		return s.prompted(r.textPrompt(text))
	}
	s.Text = func() (string, error) { return verbatim(text) }
	s.Shape = r.Preprocessing.Input
	s.Decode = func(x []float32, warn func(column.Warning)) error {
		return r.Preprocessing.EncodeTextFile(text, x, warn)
	}
	return s
}

// blank reports a line that holds no record.
func (r *Reader) blank(path string, line int) error {
	if !r.BlankLines {
		return nil
	}
	return r.Use(Sample{File: path, Line: line})
}

// idx reads 8-bit images and scales them to [0, 1].
func (r *Reader) idx(path string, b *bufio.Reader) error {
	idx, err := dataset.DecodeIDX(b, dataset.MaxIDXBytes)
	if err != nil {
		return r.skipf(path, "%w", err)
	}
	if len(idx.Dims) < 2 {
		return r.skipf(path, "offset 3: the file has %d dimension, but needs one for the samples and at least one for their shape (is this a label file?)", len(idx.Dims))
	}
	width := idx.RecordLen()
	for n := range idx.Len() {
		decode := func(x []float32, warn func(column.Warning)) error {
			for i, b := range idx.Data[n*width : (n+1)*width] {
				x[i] = float32(b) / 255
			}
			return r.Preprocessing.Numbers(x, warn)
		}
		if err := r.Use(Sample{File: path, Index: n, Shape: idx.Dims[1:], Decode: decode}); err != nil {
			return err
		}
	}
	return nil
}

// values is like [Values]. Its warnings say how the job scales the values of files, which is their likely cause.
func (r *Reader) values(values []float64) Decode {
	decode, scaling := Values(r.Preprocessing, values), trait.Of(r.Job.Data).Format.Scaling
	return func(x []float32, warn func(column.Warning)) error {
		if scaling == "" || warn == nil {
			return decode(x, warn)
		}
		return decode(x, func(w column.Warning) {
			w.Text += " (" + scaling + ")"
			warn(w)
		})
	}
}

// inFormat reads a file in the format that the kind of the training data has for itself.
func (r *Reader) inFormat(own trait.Format, path string) error {
	if r.isStdin(path) {
		return r.skip(path, fmt.Errorf("standard input: %s can only be read from files", own.Noun))
	}
	var stop error
	err := own.Read(path, func(n int, shape []int, values []float64, invalid error) error {
		decode := r.values(values)
		if invalid != nil {
			decode = func([]float32, func(column.Warning)) error { return invalid }
		}
		stop = r.Use(Sample{File: path, Index: n, Shape: shape, Decode: decode})
		return stop
	})
	if err != nil && stop == nil {
		return r.skip(path, err)
	}
	return stop
}

// json reads a sequence of numeric arrays. It skips a value that is not a valid sample, and after a syntax error the rest of the
// file.
func (r *Reader) json(path string, b *bufio.Reader) error {
	var first []int        // shape of the first sample
	var unread pendingJSON // what the decoder has read beyond the previous value
	dec := json.NewDecoder(io.TeeReader(r.flushing(path, b), &unread))
	for n, line := 0, 1; ; n++ {
		var v any
		from := dec.InputOffset()
		err := dec.Decode(&v)
		switch {
		case err == io.EOF && n == 0:
			return r.skipf(path, "the file is empty")
		case err == io.EOF:
			return nil
		case buffer.IsShortage(err):
			return r.skipf(path, "sample %d is too large (write one array for each sample): %w", n, err)
		case err != nil:
			return r.skipf(path, "sample %d: invalid JSON: %w", n, err)
		}
		text := unread.Next(int(dec.InputOffset() - from))
		line += bytes.Count(text, []byte{'\n'})
		s := Sample{File: path, Index: n, Line: line - bytes.Count(bytes.TrimSpace(text), []byte{'\n'})}
		var x []float64
		switch shape, err := flatten(v, &x); {
		case err != nil:
			s = s.failed(err)
		case len(shape) == 0:
			s = s.failed(fmt.Errorf("%v is not an array; each sample must be an array of numbers", v))
		case first != nil && !slices.Equal(shape, first):
			s = s.failed(fmt.Errorf("the shape is %v, but the previous samples have shape %v", shape, first))
		default:
			first, s.Shape, s.Decode = shape, shape, r.values(x)
		}
		if err := r.Use(s); err != nil {
			return err
		}
	}
}

// pendingJSON holds text that has been read, but not decoded.
type pendingJSON struct{ bytes.Buffer }

// Write fails if the memory could not hold the decoded values.
func (p *pendingJSON) Write(text []byte) (int, error) {
	const (
		perByte   = 3  // the decoder and p both hold the text in growing buffers
		perNumber = 42 // a float64, and an interface value in a growing slice
	)
	// Only the new text is counted, so that the time stays linear. Earlier numbers are assumed to be as long.
	density := float64(bytes.Count(text, []byte{','})) / float64(max(1, len(text)))
	size := p.Len() + len(text)
	if err := buffer.Check(perByte*int64(size) + perNumber*int64(density*float64(size))); err != nil {
		return 0, err
	}
	return p.Buffer.Write(text)
}

// flatten appends the numbers of a JSON value to x and returns its shape, which is empty for a scalar.
func flatten(v any, x *[]float64) (shape []int, err error) {
	switch v := v.(type) {
	case float64:
		if math.Abs(v) > math.MaxFloat32 {
			return nil, fmt.Errorf("%v is too large for a float32", v)
		}
		*x = append(*x, v)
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

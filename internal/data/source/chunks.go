package source

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"runtime"
	"unicode/utf8"

	"golang.org/x/text/transform"

	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/format/charset"
)

// ChunkBytes is the approximate size of a chunk.
const ChunkBytes = 1 << 20

// Chunk is a chunk of a text file. It ends at a line break if possible.
type Chunk struct {
	File int    // index of the file
	at   int    // offset in the concatenation of all files
	Text []byte // as in the file, except that UTF-16 and UTF-32 are converted to UTF-8
	Last bool   // the last chunk of its file
}

// EachChunk calls produce concurrently for the chunks of the files, and use for each result in order.
func EachChunk[T any](ctx context.Context, files []TextFile, produce func(Chunk) (T, error), use func(Chunk, T) error) error {
	batch := make([]Chunk, 0, 4*runtime.GOMAXPROCS(0))
	flush := func() error {
		err := parallel.Ordered(ctx, len(batch), func(i int) (T, error) {
			v, err := produce(batch[i])
			if err != nil {
				err = fmt.Errorf("%s: %w", files[batch[i].File].Name, err)
			}
			return v, err
		}, func(i int, v T) error { return use(batch[i], v) })
		clear(batch)
		batch = batch[:0]
		return err
	}
	at := 0
	for i, f := range files {
		err := f.read(func(text []byte, last bool) error {
			batch = append(batch, Chunk{i, at, text, last})
			at += len(text)
			if len(batch) == cap(batch) {
				return flush()
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return flush()
}

// read calls use for each chunk of the file.
func (f *TextFile) read(use func(text []byte, last bool) error) (err error) {
	fail := func(err error) error { return fmt.Errorf("%s: %w", f.Name, err) }
	if f.text != nil {
		text, err := f.text()
		if err != nil {
			return fail(err)
		}
		return use(text, true)
	}
	in, err := f.open()
	if err != nil {
		return fail(err)
	}
	defer in.Close() // only read from
	text, err := unpacked(in)
	if err != nil {
		return fail(err)
	}
	var rest []byte
	for last := false; !last; {
		buf := make([]byte, len(rest)+ChunkBytes)
		n := copy(buf, rest)
		more, err := io.ReadFull(text, buf[n:])
		last = err == io.EOF || err == io.ErrUnexpectedEOF
		if err != nil && !last {
			return fail(err)
		}
		buf = buf[:n+more]
		end := len(buf)
		if !last {
			end = lineEnd(buf, len(buf), Nearby)
		}
		rest = buf[end:]
		if err := use(buf[:end], last); err != nil {
			return err
		}
	}
	return nil
}

// unpacked decompresses a stream, and converts UTF-16 and UTF-32 to UTF-8.
func unpacked(in io.Reader) (io.Reader, error) {
	b, err := compressed.NewReader(bufio.NewReaderSize(in, 64<<10))
	if err != nil {
		return nil, err
	}
	name, err := Wide(b)
	if name == "" {
		return b, err
	}
	wide, err := charset.Lookup(name)
	if err != nil {
		return nil, err
	}
	return transform.NewReader(b, wide.NewDecoder()), nil
}

// ScanLines is like bufio.ScanLines, but accepts \n, \r\n and \r as line endings.
func ScanLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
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

// Nearby is the usual number of bytes by which a cut moves back to reach a line break.
const Nearby = 64 << 10

// lineEnd returns an offset of at most limit at which to cut a text. No tokenizer merges a line break with the following letter,
// so a cut there does not change the tokens. Without a nearby line break it cuts before whitespace, or at least between
// characters.
func lineEnd(text []byte, limit, nearby int) int {
	blank := func(i int) bool {
		return i < 0 || i >= len(text) || bytes.IndexByte([]byte(" \t\r\n\v\f"), text[i]) >= 0
	}
	for i := limit - 1; i > max(0, limit-nearby); i-- {
		before := i - 2
		if text[i-1] == '\n' && before >= 0 && text[before] == '\r' {
			before--
		}
		if text[i-1] == '\n' && !blank(i) && !blank(before) {
			return i
		}
	}
	for i := limit - 1; i > max(0, limit-nearby); i-- {
		if blank(i) && !blank(i-1) {
			return i
		}
	}
	for i := limit - 1; i >= max(0, limit-utf8.UTFMax+1); i-- {
		if utf8.RuneStart(text[i]) {
			return i
		}
	}
	return limit
}

// Cut cuts a chunk at an offset in the concatenated files, or at most nearby bytes before it so that no token is cut.
func (p *Chunk) Cut(bytes, nearby int) (before, after []byte) {
	n := bytes - p.at
	switch {
	case n <= 0:
		return nil, p.Text
	case n >= len(p.Text):
		return p.Text, nil
	}
	n = lineEnd(p.Text, n, nearby)
	return p.Text[:n], p.Text[n:]
}

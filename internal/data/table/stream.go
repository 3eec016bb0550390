package table

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/feed"
)

// streamBytes is the size of the blocks of a Stream.
const streamBytes = 4 << 20

// Stream reads a table in blocks of a few megabytes, so that its memory use does not depend on the number of rows. The layout and
// the columns are detected in the first block, and totals are skipped only there. In later blocks they cause a warning.
//
// Delimited UTF-8 text, JSON Lines and Parquet files are divided into blocks. Other files are a single block, and so are all files in
// numerics versions 2 and 3, whose results depend on the whole file.
type Stream struct {
	in      io.Reader
	section *io.SectionReader // all of in, if it has random access
	feed    *feed.Reader      // the source of in, if a block ends where its writer pauses
	tmp     string
	options Options
	size    int // of a block, in bytes

	rest    []byte // input that is not yet part of a block
	eof     bool   // all input has been read
	first   *Table // nil until the first block has been read
	lines   int    // number of lines in the previous blocks
	parquet parquetBlocks
	spool   *os.File // a copy of the Parquet file, which needs random access; closing removes it
}

// parquetBlocks is a *parquetFile, whose fields it hides from the compiler of other packages: see fileOf.
type parquetBlocks interface {
	read(ctx context.Context, t *Table, store *columnar.Store, size int) error
	done() bool
	close() error
}

// NewStream returns a stream that reads from r until ctx is done. Temporary files are created in the directory tmp.
// A Parquet file is copied there, unless it is the whole of an [io.SectionReader].
func NewStream(ctx context.Context, r io.Reader, tmp string, o Options) *Stream {
	o.listAll = true
	section, _ := r.(*io.SectionReader)
	open, _ := r.(*feed.Reader)
	in := archive.Interruptible(ctx, r)
	return &Stream{in: in, section: section, feed: open, tmp: tmp, options: o, size: streamBytes}
}

// Next returns the next block, or io.EOF after the last. A block may have no rows. Its line numbers refer to the whole input, and
// [Table.Broken] lists all its malformed rows.
func (s *Stream) Next(ctx context.Context) (t *Table, err error) {
	switch {
	case s.first == nil:
		t, err = s.firstBlock(ctx)
		s.first = t
	case s.parquet != nil && !s.parquet.done():
		t, err = s.nextParquet(ctx)
	case s.parquet != nil || s.eof && len(s.rest) == 0:
		err = io.EOF
	default:
		t, err = s.nextBlock(ctx)
	}
	if err != nil {
		return nil, err
	}
	s.lines += bytes.Count(t.text, []byte{'\n'})
	return t, nil
}

// Close releases the temporary file, if any.
func (s *Stream) Close() (err error) {
	if s.parquet != nil {
		err = s.parquet.close()
	}
	if s.spool != nil {
		err = errors.Join(err, s.spool.Close())
	}
	s.parquet, s.spool, s.rest, s.eof = nil, nil, nil, true
	return err
}

func (s *Stream) firstBlock(ctx context.Context) (*Table, error) {
	if !s.options.Released && s.options.typed() && isAtParquet(s.section) {
		return s.openParquet(ctx)
	}
	for !s.eof && len(s.rest) < s.size && !s.hasRow() {
		if err := s.fill(); err != nil {
			return nil, err
		}
	}
	o, head := s.options, s.rest[:bytes.LastIndexByte(s.rest, '\n')+1]
	switch {
	case o.Released || !o.typed():
	case bytes.HasPrefix(s.rest, []byte(parquetMagic)):
		return s.openParquet(ctx)
	case !s.eof && isText(head):
		// A block must end with a row, which depends on the format. If the first lines don't parse, the whole input decides.
		t, err := parse(ctx, head, "", s.tmp, o)
		if err != nil || t.format == cellFormat && !jsonLinesStart.Match(bytes.TrimPrefix(head, []byte("\ufeff"))) {
			break
		}
		block, err := s.cut(t.format)
		if err != nil || len(block) == len(head) {
			return t, err
		}
		return parse(ctx, block, "", s.tmp, o)
	}
	in := io.MultiReader(bytes.NewReader(s.rest), s.in)
	if s.eof {
		in = bytes.NewReader(s.rest)
	}
	s.rest, s.eof = nil, true
	return Read(ctx, in, "", s.tmp, o)
}

// hasRow reports whether s.rest has more than a header.
func (s *Stream) hasRow() bool {
	text := bytes.TrimSpace(bytes.TrimPrefix(s.rest, []byte("\ufeff")))
	return bytes.ContainsRune(text, '\n') || jsonLinesStart.Match(text) || s.options.NoHeader && len(text) > 0
}

func (s *Stream) nextBlock(ctx context.Context) (*Table, error) {
	t := &Table{columns: s.first.columns, format: s.first.format, header: s.first.header, before: s.lines, listAll: true}
	block, err := s.cut(t.format)
	if err != nil {
		return nil, err
	}
	encoding := ""
	if !utf8.Valid(block) {
		encoding = s.options.Encoding
	}
	if err := t.decode(block, encoding); err != nil {
		return nil, err
	}
	if t.format == cellFormat {
		t.version, t.columns = s.options.Numerics, s.keys()
		return t, t.parseJSON(ctx, s.options)
	}
	if err := t.findRows(ctx); err != nil {
		return nil, err
	}
	t.warnTotals(s.eof)
	return t, nil
}

// keys returns the columns of a later block of JSON.
func (s *Stream) keys() []string {
	keys := slices.Clip(s.first.columns)
	for i := 0; s.options.Select != nil && i < len(s.options.Select.Keys); i++ {
		key := s.options.Select.Keys[i]
		if !slices.ContainsFunc(s.first.columns, func(name string) bool { return column.Fold(name) == column.Fold(key) }) {
			keys = append(keys, key)
		}
	}
	return keys
}

// fill appends a block of input to s.rest, or the input up to the next pause.
func (s *Stream) fill() (err error) {
	in := &untilPause{Stream: s}
	block := &io.LimitedReader{R: in, N: int64(s.size)}
	s.rest, err = buffer.AppendAll(s.rest, block)
	s.eof = err == nil && block.N > 0 && !in.paused
	return err
}

// untilPause reads the input of a stream, and ends at the next pause.
type untilPause struct {
	*Stream
	paused bool
}

func (u *untilPause) Read(p []byte) (int, error) {
	n, err := u.in.Read(p)
	if u.paused = err == nil && u.feed != nil && u.feed.Paused(); u.paused {
		return n, io.EOF
	}
	return n, err
}

// cut removes the complete rows from s.rest and returns them. It reads more input until there is at least one.
func (s *Stream) cut(f format) (block []byte, err error) {
	for end := 0; err == nil; err = s.fill() {
		end = len(s.rest)
		if !s.eof {
			end = f.completeRows(s.rest)
		}
		if end > 0 || s.eof {
			block, s.rest = s.rest[:end], bytes.Clone(s.rest[end:])
			break
		}
	}
	return block, err
}

// completeRows returns the length of the rows at the start of b that more text cannot change.
func (f format) completeRows(b []byte) (end int) {
	b = b[:bytes.LastIndexByte(b, '\n')+1]
	if f == cellFormat || f.quote == 0 || bytes.IndexByte(b, f.quote) < 0 { // each line is a row
		return len(b)
	}
	var fields [][]byte
	for n, err := 0, error(nil); end < len(b); end += n {
		if fields, n, err = f.split(b[end:], fields[:0]); errors.Is(err, errUnclosed) && len(b)-end < MaxRow {
			break
		}
	}
	return end
}

// isAtParquet reports whether a section, which may be nil, is an unread Parquet file.
func isAtParquet(section *io.SectionReader) bool {
	if section == nil {
		return false
	}
	head := make([]byte, len(parquetMagic))
	_, readErr := section.ReadAt(head, 0) // reading the stream reports the error
	at, err := section.Seek(0, io.SeekCurrent)
	return readErr == nil && err == nil && at == 0 && string(head) == parquetMagic
}

// openParquet returns the first block. It copies the input to a temporary file, if it needs that for random access.
func (s *Stream) openParquet(ctx context.Context) (t *Table, err error) {
	in, size := io.ReaderAt(bytes.NewReader(s.rest)), int64(len(s.rest))
	if isAtParquet(s.section) {
		in, size = s.section, s.section.Size()
	} else if !s.eof {
		whole := io.MultiReader(bytes.NewReader(s.rest), s.in)
		if s.spool, size, err = buffer.Spool(ctx, whole, s.tmp); err != nil {
			return nil, err
		}
		in = s.spool
	}
	file, err := openParquet(in, size, s.options)
	if err != nil {
		return nil, err
	}
	s.parquet = file
	return s.nextParquet(ctx)
}

func (s *Stream) nextParquet(ctx context.Context) (*Table, error) {
	t := &Table{before: s.lines, listAll: true}
	err := s.parquet.read(ctx, t, &columnar.Store{HeapBytes: math.MaxInt}, s.size)
	s.lines += t.Len() + len(t.dropped)
	return t, err
}

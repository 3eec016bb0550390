package journal

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Tail reads a journal incrementally, like tail -f from the start of the file. It keeps no records.
type Tail struct {
	path    string
	offset  int64 // of the first line that it has not read
	lines   int   // read so far
	partial bool  // the last line is not complete yet, or never will be
	checker
}

// ErrReplaced means that a journal has become shorter, so it is a different file.
var ErrReplaced = errors.New("the journal was replaced by another one")

// NewTail returns a Tail at the beginning of the journal at path.
func NewTail(path string) *Tail { return &Tail{path: path, checker: checker{path: path}} }

// Next calls each for the records appended since the last call, including flawed ones. A record is valid only during the call. Next fails
// with ErrReplaced, or if the file can't be read or is not a journal.
func (t *Tail) Next(each func(*Record)) error { return t.next(false, each) }

func (t *Tail) next(final bool, each func(*Record)) error {
	info, err := os.Stat(t.path)
	if err != nil {
		return err
	}
	size := info.Size() - t.offset
	if size < 0 {
		return fmt.Errorf("%s: %w", t.path, ErrReplaced)
	}
	if size == 0 {
		return nil
	}
	f, err := files.OpenStored(t.path)
	if err != nil {
		return err
	}
	defer f.Close() // only read
	if _, err := f.Seek(t.offset, io.SeekStart); err != nil {
		return err
	}
	// A buffer that holds everything is never full, whatever the length of the last line.
	return t.scan(bufio.NewReaderSize(io.LimitReader(f, size), int(min(size+1, MaxLine))), final, each)
}

// Torn counts the lines that killed processes left incomplete. It can include a last line that is still being written.
func (t *Tail) Torn() int {
	n := len(t.torn) + len(t.broken)
	if t.partial {
		n++
	}
	return n
}

// Flaws lists the lines so far that were changed, removed, inserted or moved.
func (t *Tail) Flaws() []Flaw { return t.flaws }

// scan reads all lines. Unless final is set, it leaves an incomplete last line for the next call.
func (t *Tail) scan(in *bufio.Reader, final bool, each func(*Record)) error {
	var r Record
	for ended := false; !ended; {
		line, err := in.ReadSlice('\n')
		ended = errors.Is(err, io.EOF)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return fmt.Errorf("%s is not a journal: line %d has more than %d bytes", t.path, t.lines+1, MaxLine)
		case err != nil && !ended:
			return fmt.Errorf("%s: %w", t.path, err)
		case ended && !final:
			t.partial = len(line) > 0
			return nil
		}
		t.offset += int64(len(line))
		t.lines++
		if t.check(t.lines, bytes.TrimSuffix(line, []byte("\n")), &r) {
			each(&r)
		}
	}
	return nil
}

package journal

import (
	"bufio"
	"fmt"
	"io"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// File is the content of a journal. Corrupt lines are listed; the other records remain usable.
type File struct {
	Path    string
	Records []Record
	Flaws   []Flaw // lines that were changed, removed, inserted or moved
	Torn    []int  // numbers of the lines that killed processes left incomplete
	Old     int    // number of lines that old versions wrote without a checksum
}

// Flaw describes a corrupt line of a journal.
type Flaw struct {
	Path   string
	Line   int // starting at 1
	Reason string
}

func (f Flaw) String() string { return fmt.Sprintf("%s:%d: %s", f.Path, f.Line, f.Reason) }

// Read reads a journal and verifies its checksums. It fails if the file can't be read or is not a journal.
func Read(path string) (*File, error) {
	f, err := files.OpenStored(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read
	return read(path, f)
}

func read(path string, f io.Reader) (*File, error) {
	t, j := NewTail(path), &File{Path: path}
	err := t.scan(bufio.NewReaderSize(f, MaxLine), true, func(r *Record) { j.Records = append(j.Records, *r) })
	if err != nil {
		return nil, err
	}
	t.sortBroken(true)
	j.Flaws, j.Torn, j.Old = t.flaws, t.torn, t.old
	return j, nil
}

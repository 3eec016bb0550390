package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// An appender encodes records and appends them to a journal. It keeps what the disk rejects. After an error it opens
// the file again, since a descriptor may not outlive the restart of a file server.
type appender struct {
	open func() (file, error)
	file file  // nil after an error
	size int64 // of the file, as far as this appender knows

	last    seal     // of the last line of text
	text    []byte   // lines to write; after a failed write, it may start within a line
	records []Record // those whose lines are in text, even in part
}

// newAppender opens a journal. A new process begins with an "open" record.
func newAppender(open func() (file, error)) (*appender, error) {
	a := &appender{open: open, size: -1, records: []Record{{T: "open", Time: time.Now()}}}
	return a, a.reopen()
}

// add appends a line to text. A record that JSON can't represent, such as one with a NaN, becomes an error record.
func (a *appender) add(r Record) {
	r.Number = a.last.number + 1
	b, err := json.Marshal(r)
	if err != nil {
		text := fmt.Sprintf("a record of type %s cannot be encoded: %v", r.T, err)
		a.add(Record{T: "error", Time: time.Now(), Text: text})
		return
	}
	b = b[:len(b)-1] // the brace
	a.last = a.last.next(b)
	a.text = append(a.text, fmt.Appendf(b, sumField+"%x\"}\n", a.last.sum)...)
	a.records = append(a.records, r)
}

// flush writes text.
func (a *appender) flush() error {
	if len(a.text) == 0 {
		return nil
	}
	if a.file == nil {
		if err := a.reopen(); err != nil {
			return err
		}
	}
	n, err := a.file.Write(a.text)
	a.advance(max(n, 0))
	if err != nil {
		_ = a.close() // it would only repeat the error
	}
	return err
}

// advance records that the file has received the first n bytes of text.
func (a *appender) advance(n int) {
	if n == 0 {
		return
	}
	a.size += int64(n)
	a.text = a.text[:copy(a.text, a.text[n:])]
	lines := bytes.Count(a.text, []byte("\n"))
	a.records = slices.Delete(a.records, 0, max(0, len(a.records)-lines))
}

func (a *appender) reopen() error {
	f, err := a.open()
	if err != nil {
		return err
	}
	if err := a.adaptTo(f); err != nil {
		return errors.Join(err, f.Close())
	}
	a.file = f
	return nil
}

// adaptTo makes text continue a file. That may have received more than a failed write has reported, or have lost lines.
func (a *appender) adaptTo(f file) error {
	size, err := f.size()
	if err != nil {
		return err
	}
	if extra := size - a.size; a.size >= 0 && extra >= 0 && extra <= int64(len(a.text)) {
		received, err := readRange(f, a.size, size)
		if err != nil {
			return err
		}
		if bytes.HasPrefix(a.text, received) {
			a.advance(len(received))
			return nil
		}
	}
	last, torn, err := readTail(f, size)
	if err != nil {
		return err
	}
	records := a.records
	a.size, a.last, a.text, a.records = size, last, nil, nil
	if torn {
		a.text = []byte("\n")
	}
	if (torn || size == 0) && records[0].T != "open" { // only that may begin a file, or follow a torn line
		a.add(Record{T: "open", Time: records[0].Time})
	}
	for _, r := range records {
		a.add(r)
	}
	return nil
}

// replace closes the file and calls move, which removes it from its path. The next write begins a new journal, with the
// records that the disk has rejected so far.
func (a *appender) replace(move func() error) error {
	if err := errors.Join(a.close(), move()); err != nil {
		return err
	}
	if len(a.records) == 0 || a.records[0].T != "open" {
		a.records = slices.Insert(a.records, 0, Record{T: "open", Time: time.Now()})
	}
	a.size = -1
	return a.reopen()
}

func (a *appender) close() error {
	f := a.file
	if f == nil {
		return nil
	}
	a.file = nil
	return f.Close()
}

package table

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// Size is the size of a table, estimated from its first rows.
type Size struct {
	Bytes   int64 // length of the text
	Rows    int64
	Columns int
}

// Estimate estimates the size of the table in a text file by reading only its beginning. The result is zero for binary and
// compressed files, whose size is a poor guide.
func Estimate(path string) (s Size, err error) {
	f, err := os.Open(path)
	if err != nil {
		return s, err
	}
	defer f.Close() // only read from
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return s, err
	}
	head := make([]byte, min(info.Size(), headBytes))
	if _, err := io.ReadFull(f, head); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && err != io.EOF {
		return s, err
	}
	rows := int64(bytes.Count(head, []byte{'\n'}))
	if rows == 0 || bytes.IndexByte(head, 0) >= 0 || bytes.HasPrefix(head, []byte{0x1f, 0x8b}) {
		return s, nil
	}
	s = Size{Bytes: info.Size(), Rows: info.Size() * rows / int64(len(head))}
	for _, sep := range separators {
		s.Columns = max(s.Columns, 1+bytes.Count(head, []byte{sep.sep})/int(rows))
	}
	return s, nil
}

// Check returns an error if the estimated row count far exceeds the limit, so that callers can fail early. The exact limit is
// enforced when the table is read.
func (s Size) Check() error {
	if s.Rows > 2*maxRows {
		return fmt.Errorf("about %d million rows exceed the limit of %d million (split the file)", s.Rows/1e6, maxRows/1_000_000)
	}
	return nil
}

// Memory estimates the bytes of memory needed to read the table.
func (s Size) Memory() int64 {
	const (
		perRow    = 48      // offsets, order and ids
		perColumn = 1 << 10 // column statistics, per chunk of rows
		partRows  = 1 << 13
		parts     = 16 // chunks processed concurrently
	)
	need := s.Rows*perRow + int64(s.Columns)*perColumn*(1+min(parts, s.Rows/partRows+1))
	if s.Bytes < mapBytes {
		need += s.Bytes
	}
	return need
}

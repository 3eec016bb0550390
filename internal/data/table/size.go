package table

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"

	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/sys/paging"
)

// Size is the size of a table, estimated from its first rows.
type Size struct {
	Bytes   int64 // length of the text
	Rows    int64
	Columns int

	inMemory bool // the text is converted or decompressed, so it cannot be memory-mapped
	inBlocks bool // the table is stored by column, and memory-mapped from heapBytes on
}

// Estimate estimates the size of the table in a text or Parquet file by reading only a small part of it. The
// result is zero for workbooks, whose size is a poor guide.
func Estimate(path string) (s Size, err error) {
	f, err := os.Open(path)
	if err != nil {
		return s, err
	}
	defer f.Close() // only read from
	return EstimateFile(f)
}

// EstimateFile is like [Estimate] for an open file, which may be a member of a zip file. It moves the read position.
func EstimateFile(f fs.File) (s Size, err error) {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return s, err
	}
	head, err := io.ReadAll(io.LimitReader(f, headBytes))
	disk, onDisk := f.(*os.File)
	stored := float64(len(head)) // the bytes of the file that head stands for
	if compressed.Is(head) {
		head, stored = decompressHead(head)
	}
	lines := bytes.Count(head, []byte{'\n'})
	whole := func(n int) int64 { return int64(float64(n) * float64(info.Size()) / stored) }
	switch {
	case err != nil:
	case bytes.HasPrefix(head, []byte("PAR1")) && onDisk:
		s = parquetSize(disk, info.Size())
	case bytes.IndexByte(head, 0) >= 0, compressed.Is(head):
		if !onDisk {
			s.Bytes, s.inMemory = info.Size(), true
		}
	case isJSON(head):
		head = head[:min(len(head), kindBytes)]
		if keys := jsonKey.FindAll(head, -1); keys != nil { // only the values are kept, twice while the rows are padded
			rows := bytes.Count(head, bytes.TrimSpace(keys[0]))
			values := len(head) - len(bytes.Join(keys, nil))
			s = Size{Bytes: 2 * whole(values), Rows: whole(rows), Columns: len(keys) / rows, inMemory: true}
		}
	case lines > 0:
		s = Size{Bytes: whole(len(head)), Rows: whole(lines), inMemory: !onDisk}
		for _, sep := range separators {
			s.Columns = max(s.Columns, 1+bytes.Count(head, []byte{sep.sep})/lines)
		}
	}
	return s, err
}

// decompressHead returns the first text in the head of a compressed file, and how many bytes of the file such a text
// takes on average. It returns its argument if that is not valid.
func decompressHead(head []byte) (text []byte, stored float64) {
	const mostText = 64 * headBytes
	rest := bytes.NewReader(head)
	in := bufio.NewReader(rest)
	z, err := compressed.NewReader(in)
	if err == nil {
		text, _ = io.ReadAll(io.LimitReader(z, headBytes)) // the head may end anywhere
	}
	if len(text) == 0 {
		return head, float64(len(head))
	}
	more, _ := io.Copy(io.Discard, io.LimitReader(z, mostText)) // likewise
	share := float64(len(text)) / float64(int64(len(text))+more)
	return text, share * float64(len(head)-rest.Len()-in.Buffered())
}

// jsonKey matches the key of an object member, with the surrounding whitespace.
var jsonKey = regexp.MustCompile(`\s*"[^"]*"\s*:\s*`)

// Check returns an error if the estimated row count far exceeds the limit, so that callers can fail early. The exact limit is
// enforced when the table is read.
func (s Size) Check() error {
	if s.Rows > 2*maxRows {
		return fmt.Errorf("too many rows: about %d million, but the limit is %d million (split the file)", s.Rows/1e6, maxRows/1_000_000)
	}
	return nil
}

// Disk estimates the bytes of the temporary file that holds the decoded columns of a Parquet file.
func (s Size) Disk() int64 {
	if !s.inBlocks || s.Bytes < heapBytes {
		return 0
	}
	return s.Bytes
}

// Memory estimates the bytes of memory needed to read the table.
func (s Size) Memory() int64 { return s.memory(paging.Maps) }

// memory is Memory on a system that maps files, or on one that reads them whole.
func (s Size) memory(maps bool) int64 {
	const (
		perRow    = 48      // offsets, order and ids
		perColumn = 1 << 10 // column statistics, per chunk of rows
		partRows  = 1 << 13
		parts     = 16 // chunks processed concurrently
	)
	need := s.Rows*perRow + int64(s.Columns)*perColumn*(1+min(parts, s.Rows/partRows+1))
	switch {
	case !maps:
		need += s.Bytes
	case s.inBlocks:
		need += min(s.Bytes, heapBytes)
	case s.Bytes < mapBytes || s.inMemory:
		need += s.Bytes
	}
	return need
}

package table

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
)

// maxLine is the length in bytes at which a line ends the decompression of a file. Up to there, a line above MaxRow is
// only a malformed row, which can be skipped. A row of MaxRow bytes may have that many in UTF-32.
const maxLine = 4 * MaxRow

var errLongLine = fmt.Errorf("a line has more than %d MiB, and the limit of a row is %d MiB", maxLine>>20, MaxRow>>20)

// limitLines returns a reader that fails at a line of more than maxLine bytes, unless the rows of the file need not be
// lines: in Parquet, a workbook, or a JSON document.
func limitLines(in *bufio.Reader) io.Reader {
	head, _ := in.Peek(in.Size())                                   // an error recurs when the content is read
	text := bytes.TrimLeft(head, " \t\r\n\x00\xef\xbb\xbf\xfe\xff") // with the byte order marks of all encodings
	for _, start := range []string{parquetMagic, "PK\x03\x04", "[", "{"} {
		if bytes.HasPrefix(text, []byte(start)) {
			return in
		}
	}
	return &shortLines{in: in}
}

type shortLines struct {
	in   io.Reader
	line int // bytes since the last line ending
}

func (s *shortLines) Read(p []byte) (int, error) {
	if s.line > maxLine {
		return 0, errLongLine
	}
	n, err := s.in.Read(p)
	s.line += n
	if bytes.IndexByte(p[:n], '\n') >= 0 || bytes.IndexByte(p[:n], '\r') >= 0 { // far faster than the search below
		s.line = n - 1 - bytes.LastIndexAny(p[:n], "\r\n")
	}
	return n, err
}

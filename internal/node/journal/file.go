package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// file is a journal that is open for appending.
type file interface {
	io.WriteCloser
	io.ReaderAt
	size() (int64, error)
}

// osFile is a file of the operating system.
type osFile struct {
	io.Writer // usually the file
	*os.File
}

func (f osFile) Write(b []byte) (int, error) { return f.Writer.Write(b) }

func (f osFile) size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// openFile opens or creates a journal, which must be a regular file and no link.
func openFile(path string) (*os.File, error) {
	return files.OpenStoredFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o666)
}

// AppendLines appends text to a journal, and returns the part that the disk has rejected.
func AppendLines(path string, text []byte) (rest []byte, err error) {
	if len(text) == 0 {
		return nil, nil
	}
	f, err := openFile(path)
	if err != nil {
		return text, err
	}
	n, err := f.Write(text)
	return text[n:], errors.Join(err, f.Close())
}

// readRange returns the bytes of a file from one offset to another.
func readRange(f file, from, to int64) ([]byte, error) {
	b := make([]byte, to-from)
	if n, err := f.ReadAt(b, from); n < len(b) {
		return nil, err
	}
	return b, nil
}

// readTail returns the seal of the last line that has one, and whether the file ends within a line, as after a crash.
func readTail(f file, size int64) (last seal, torn bool, err error) {
	tail, err := readRange(f, max(0, size-2*MaxLine), size)
	if err != nil {
		return seal{}, false, err
	}
	torn = len(tail) > 0 && tail[len(tail)-1] != '\n'
	lines := bytes.Split(tail, []byte("\n"))
	for _, line := range slices.Backward(lines[:len(lines)-1]) {
		var r Record
		if _, sum, ok := cutSum(line); ok && json.Unmarshal(line, &r) == nil {
			return seal{r.Number, sum}, torn, nil
		}
	}
	return seal{}, torn, nil
}

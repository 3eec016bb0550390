package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// The limits of files that are read whole, in bytes.
const (
	MaxText = 16 << 20 // of a text that people write, such as a job, a search or a prompt
	MaxJSON = 1 << 30  // of what dlnode records, such as the preprocessing or the history of a run
)

// checkedBytes is the size from which an allocation is compared with the memory, which reads several system files.
const checkedBytes = 64 << 20

// ReadFile reads a file of at most limit bytes, whose path the user has named. It may be a link or a pipe. Every error
// is an [*fs.PathError].
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	return readAndClose(f, path, limit)
}

// OpenRegular is like [Open], but rejects a pipe or a device before it can block.
func OpenRegular(path string) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "open", Path: path, Err: checkRegular(info)}
	}
	return Open(path)
}

// ReadRegular is like [ReadFile] for a file that [OpenRegular] accepts.
func ReadRegular(path string, limit int64) ([]byte, error) {
	f, err := OpenRegular(path)
	if err != nil {
		return nil, err
	}
	return readAndClose(f, path, limit)
}

func readAndClose(f *os.File, path string, limit int64) ([]byte, error) {
	defer f.Close() // only read from
	size := int64(0)
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	content, err := readAll(f, size, limit)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: WithoutPath(err)}
	}
	return content, nil
}

// ReadAll is like [io.ReadAll] for a stream of at most limit bytes.
func ReadAll(r io.Reader, limit int64) ([]byte, error) { return readAll(r, 0, limit) }

// ReadDeclared reads the n bytes that a stream has declared, into buf if they fit. Beyond a few megabytes, it allocates
// only in proportion to the bytes that arrive. Its errors are those of [io.ReadFull].
func ReadDeclared(r io.Reader, n int, buf []byte) ([]byte, error) {
	const believed = 8 << 20
	for buf = buf[:0]; len(buf) < n; {
		have := len(buf)
		size := min(n, max(cap(buf), believed, 4*have))
		buf = slices.Grow(buf, size-have)[:size]
		if _, err := io.ReadFull(r, buf[have:]); err == io.EOF && have > 0 {
			return nil, io.ErrUnexpectedEOF
		} else if err != nil {
			return nil, err
		}
	}
	return buf, nil
}

// readAll reads a stream that is expected to have size bytes.
func readAll(r io.Reader, size, limit int64) (content []byte, _ error) {
	const extra = 512 // the first buffer of a stream, and the room in which the end of a file is noticed
	for {
		if len(content) == cap(content) {
			size = max(size, min(2*int64(len(content)), limit))
			if err := CheckSize(size, limit); err != nil {
				return nil, err
			}
			content = append(make([]byte, 0, size+extra), content...)
		}
		n, err := r.Read(content[len(content):cap(content)])
		content = content[:len(content)+n]
		switch {
		case int64(len(content)) > limit:
			return nil, tooLarge(limit)
		case err == io.EOF:
			return content, nil
		case err != nil:
			return nil, err
		}
	}
}

// CheckSize returns an error unless a file of size bytes may be read whole: a [Refusal] if it exceeds its limit, and a
// [*memlimit.Error] if it exceeds the memory.
func CheckSize(size, limit int64) error {
	if size > limit {
		return tooLarge(limit)
	}
	if size < checkedBytes {
		return nil
	}
	if err := memlimit.CheckMore(size); err != nil {
		err.What, err.Remedy = "reading the file", "check that the file is intact, or use a machine with more memory"
		return err
	}
	return nil
}

// The bytes of memory that a decoded value takes at most, by what it is decoded into.
const (
	TypedValue = 32  // a field or an element of a Go type
	AnyValue   = 160 // a part of a map[string]any
	YAMLValue  = 400 // a node, and its tokens in the parser
)

// CheckValues returns a [*memlimit.Error] if the values in a text of JSON or YAML may exceed the memory once they are
// decoded. Two bytes of text can be a value.
func CheckValues(text []byte, bytesPerValue int64) error {
	marks := ",:[{" // one precedes each value
	if bytesPerValue == YAMLValue {
		marks += "-?"
	}
	var need int64
	for _, mark := range []byte(marks) {
		need += bytesPerValue * int64(bytes.Count(text, []byte{mark}))
	}
	if need < checkedBytes {
		return nil
	}
	if err := memlimit.CheckMore(need); err != nil {
		err.What, err.Remedy = "decoding the file", "check that the file is intact, or use a machine with more memory"
		return err
	}
	return nil
}

// MayBeIntact reports whether a file was not read because of a [Refusal] or of the memory. Such a file is not corrupt,
// so no other may take its place.
func MayBeIntact(err error) bool { return IsRefusal(err) || errors.As(err, new(*memlimit.Error)) }

func tooLarge(limit int64) error {
	return Refusal(fmt.Sprintf("the file has more than %d bytes, which is the limit", limit))
}

package source

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/format/charset"
)

// This file detects the character encoding of a collection of text files and converts them to UTF-8.

// sniffBytes is the number of bytes needed to detect UTF-16 and UTF-32.
const sniffBytes = 4 << 10

// DecodeText converts a text file to UTF-8 with \n line endings. usual is the encoding to assume if the file is not Unicode; if it
// is empty, the encoding is detected.
func DecodeText(file []byte, usual string) (string, error) {
	encoding, err := charset.Detect(file)
	escapes := encoding == charset.UTF8 && bytes.IndexByte(file, '\x1b') >= 0 // as in ISO-2022-JP, which has only ASCII bytes
	if usual != "" && (err != nil || !strings.HasPrefix(encoding, "utf-") || escapes) {
		encoding, err = usual, nil
	}
	if err != nil {
		return "", err
	}
	b, _, err := charset.Decode(file, encoding)
	return text.UnixLines(string(b)), err
}

// Detector detects the encoding shared by the files that are not Unicode. It pools their contents, since one short text is too
// little evidence. The zero value is ready to use.
type Detector struct {
	count  map[string]int // number of files in each Unicode encoding other than UTF-8
	others int            // number of files that are not Unicode
	Other  string         // name of one of them
	sample []byte         // pooled from them
}

// Evidence is the evidence from one file.
type Evidence struct {
	encoding string // of a file that is Unicode
	sample   []byte // of any other file
}

// Examine examines the contents of a file.
func Examine(file []byte) Evidence {
	name, err := charset.Detect(file)
	if err == nil && strings.HasPrefix(name, "utf-") || bytes.IndexByte(file, 0) >= 0 {
		return Evidence{encoding: cmp.Or(name, charset.UTF8)} // or a binary file, which the reader reports
	}
	return Evidence{sample: file[:min(len(file), 64<<10)]}
}

// Add records the evidence from the named file.
func (e *Detector) Add(name string, s Evidence) {
	switch {
	case s.sample == nil && s.encoding != charset.UTF8:
		if e.count == nil {
			e.count = map[string]int{}
		}
		e.count[s.encoding]++
	case s.sample != nil:
		e.others++
		e.Other = name
		if len(e.sample) < 1<<20 {
			e.sample = append(append(e.sample, s.sample...), '\n')
		}
	}
}

// Encoding returns the encoding of the files that are not Unicode, or "" if there are none.
func (e *Detector) Encoding() (string, error) {
	if e.others == 0 {
		return "", nil
	}
	name, err := charset.Detect(e.sample)
	if err != nil || strings.HasPrefix(name, "utf-") {
		if e.others == 1 {
			return "", fmt.Errorf("encoding: %s is not UTF-8, and %w", e.Other, charset.ErrUnknown)
		}
		return "", fmt.Errorf("encoding: %d files are not UTF-8, such as %s, and %w", e.others, e.Other, charset.ErrUnknown)
	}
	return name, nil
}

// List returns the number of files in each encoding other than UTF-8, for a message.
func (e *Detector) List(usual string) string {
	var all []string
	for name, n := range e.count {
		all = append(all, fmt.Sprintf("%d in %s", n, name))
	}
	slices.Sort(all)
	if e.others > 0 {
		all = append(all, fmt.Sprintf("%d in %s", e.others, usual))
	}
	return strings.Join(all, ", ")
}

// Wide peeks at the start of a text and returns its encoding if that is UTF-16 or UTF-32, and "" otherwise.
func Wide(b *bufio.Reader) (string, error) {
	head, err := b.Peek(sniffBytes)
	if err != nil && err != io.EOF {
		return "", err
	}
	name, err := charset.Detect(head[:len(head)&^3])
	if err != nil || !strings.HasPrefix(name, "utf-") || name == charset.UTF8 {
		return "", nil // other encodings are detected when the text is decoded
	}
	return name, nil
}

// UnicodeText converts a UTF-16 or UTF-32 stream to UTF-8, and returns any other stream unchanged. A stream that needs conversion is
// read into memory, and must not be longer than limit bytes.
func UnicodeText(b *bufio.Reader, limit int64) (*bufio.Reader, error) {
	name, err := Wide(b)
	if err != nil {
		return nil, err
	}
	if name == "" {
		return b, nil
	}
	whole, err := buffer.AppendAll(nil, io.LimitReader(b, limit+1))
	if err == nil && int64(len(whole)) > limit {
		err = fmt.Errorf("the text is encoded in %s and exceeds %d bytes (convert it to UTF-8)", name, limit)
	}
	if err == nil {
		err = buffer.Check(int64(len(whole)))
	}
	if err != nil {
		return nil, err
	}
	plain, _, err := charset.Decode(whole, name)
	return bufio.NewReader(bytes.NewReader(plain)), err
}

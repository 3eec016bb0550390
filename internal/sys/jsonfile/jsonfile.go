// Package jsonfile reads and writes small files that hold one JSON value.
package jsonfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// maxBytes is the size of the largest file that is read.
const maxBytes = 1 << 30

// Write replaces a file atomically by one line of JSON.
func Write(path string, v any) error { return WriteIndented(path, v, "") }

// WriteIndented is like Write with a line for each field.
func WriteIndented(path string, v any, indent string) error {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetIndent("", indent)
	if err := e.Encode(v); err != nil {
		return err
	}
	return files.Replace(path, text.Bytes())
}

// Read returns the value in a file, or the zero value and an error that names the file.
func Read[T any](path string) (v T, err error) {
	text, err := files.ReadFile(path, maxBytes)
	if err != nil {
		return v, err
	}
	if err := json.Unmarshal(text, &v); err != nil {
		return *new(T), fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

// ReadOptional is like Read, but a missing file is no error.
func ReadOptional[T any](path string) (T, error) {
	v, err := Read[T](path)
	if errors.Is(err, fs.ErrNotExist) {
		return v, nil
	}
	return v, err
}

package files

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Create is like Write, but keeps an existing file, and returns fs.ErrExist then. On a file system without hard links, several concurrent
// calls may succeed.
func Create(path string, text []byte) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	temp, release, err := Temp(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	if err := Write(temp, bytes.NewReader(text)); err != nil {
		return err
	}
	if err := os.Link(temp, path); err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	if Exists(path) {
		return fs.ErrExist
	}
	return Rename(temp, path)
}

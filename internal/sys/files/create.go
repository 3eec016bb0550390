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
func Create(path string, text []byte) error { return create(path, text, 0o777) }

// CreatePrivate is like Create, but only the owner can read the file, and the directories that it creates.
func CreatePrivate(path string, text []byte) error { return create(path, text, 0o700) }

// create gives new directories a mode, and the file that mode without the right to execute.
func create(path string, text []byte, mode fs.FileMode) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), mode); err != nil {
		return err
	}
	temp, release, err := Temp(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	if err := replace(temp, mode&^0o111, writing(bytes.NewReader(text))); err != nil {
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

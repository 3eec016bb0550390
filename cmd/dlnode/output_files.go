package main

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// makeFolderOf creates the parent directories of an output file.
func makeFolderOf(path string) error { return os.MkdirAll(filepath.Dir(path), 0o777) }

// writeNew writes the file of the flag --output, which must not exist.
func writeNew(path string, text []byte) error {
	return createNew(path, files.Shared, func(w io.Writer) error { _, err := w.Write(text); return err })
}

// createNew is like writeNew for content that a function writes. perm is as in files.WriteAs.
func createNew(path string, perm fs.FileMode, write func(io.Writer) error) error {
	if err := makeFolderOf(path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm&0o666)
	if errors.Is(err, fs.ErrExist) {
		return existsAlready(path)
	}
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}

// overwrite is like createNew for a file that may exist. A new file is private.
func overwrite(path string, write func(io.Writer) error) error {
	if err := makeFolderOf(path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}

func existsAlready(path string) error {
	return usage("%s already exists: specify another file with --output, or - for standard output", path)
}

// writeInPlace is like files.Write for a path that may also be a device or a pipe, such as /dev/stdout.
func writeInPlace(path string, content []byte) error {
	return writeInPlaceAs(path, content, files.Shared)
}

// writeInPlaceAs is like writeInPlace, with permissions as for files.WriteAs.
func writeInPlaceAs(path string, content []byte, perm fs.FileMode) error {
	if err := makeFolderOf(path); err != nil {
		return err
	}
	if files.IsStoredObject(path) {
		return files.WriteAs(path, bytes.NewReader(content), perm)
	}
	return os.WriteFile(path, content, perm&0o666)
}

package onnx

import (
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// ExternalData returns the files from which the ONNX file at path may read tensors: those in its directory or below it. As in ONNX
// Runtime, a symbolic link must lead to that directory, or to the directory that path itself links to. The cache of the Hugging Face
// Hub consists of such links. Like any file of a model, a link may also lead into a store such as that of git-annex.
func ExternalData(path string) (fs.FS, error) {
	dir, err := files.Resolve(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	target, err := files.Resolve(path)
	if err != nil {
		return nil, err
	}
	return modelDirectory{dir, filepath.Dir(target)}, nil
}

// modelDirectory is the directory of a model file, and that of the file it links to.
type modelDirectory struct{ own, linked string }

// Open implements [fs.FS].
func (d modelDirectory) Open(name string) (fs.File, error) {
	path, err := files.Resolve(filepath.Join(d.own, filepath.FromSlash(name)))
	if err != nil {
		return nil, err
	}
	for _, dir := range []string{d.own, d.linked} {
		if below, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(below) {
			return files.Root(dir).Open(below)
		}
	}
	f, err := files.Root(d.own).Open(name)
	if err != nil {
		const text = "external data file %q is outside of the model's directory: %w"
		return nil, fmt.Errorf(text, name, files.WithoutPath(err))
	}
	return f, nil
}

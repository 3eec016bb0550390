package samples

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/sys/jsonfile"
)

// FileName is the name of the file in a node's directory that stores its Results.
const FileName = "samples.json"

// Files reads the results in the run directory of a node, or of a launch with a subdirectory for each node.
type Files struct {
	dir   string
	known map[string]file // by path
}

// file is a file as it was read.
type file struct {
	fs.FileInfo
	results Results
}

// NewFiles returns the Files of a run directory.
func NewFiles(dir string) *Files { return &Files{dir, map[string]file{}} }

// Read returns what the nodes have written so far, and rereads only files that have changed. The error names the unreadable files; the
// results come from the others.
func (f *Files) Read() (Results, error) {
	var all Results
	var bad error
	for _, pattern := range []string{FileName, "*/" + FileName} {
		paths, err := fs.Glob(os.DirFS(f.dir), pattern)
		bad = errors.Join(bad, err)
		for _, path := range paths {
			r, err := f.read(filepath.Join(f.dir, filepath.FromSlash(path)))
			bad = errors.Join(bad, err)
			all = all.join(r)
		}
	}
	return all, bad
}

func (f *Files) read(path string) (Results, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Results{}, err
	}
	old, known := f.known[path]
	if known && os.SameFile(info, old) && info.ModTime().Equal(old.ModTime()) {
		return old.results, nil
	}
	r, err := jsonfile.ReadOptional[Results](path)
	if err == nil {
		f.known[path] = file{info, r}
	}
	return r, err
}

package samples

import (
	"errors"
	"io/fs"
	"os"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// FileName is the name of the file in a node's directory that stores its Results.
const FileName = rundir.SamplesName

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
	dirs, _ := rundir.Dir(f.dir).WithNodes() // a directory that can't be listed may still have the file
	var readErrs error
	for _, d := range dirs {
		if files.Exists(d.Samples()) {
			r, err := f.read(d.Samples())
			readErrs = errors.Join(readErrs, err)
			all = all.join(r)
		}
	}
	return all, readErrs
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
	r, err := files.ReadOptionalJSON[Results](path)
	if err == nil {
		f.known[path] = file{info, r}
	}
	return r, err
}

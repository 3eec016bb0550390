// Package testdir gives tests a directory with data files, and a disk that a file has filled.
package testdir

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// Dir is a temporary directory of a test. Its methods end the test if they fail.
type Dir struct {
	*testing.T
	Path string
}

// New returns a directory with some files, given by their relative paths.
func New(t *testing.T, contents map[string]string) Dir {
	d := Dir{t, t.TempDir()}
	for name, content := range contents {
		d.Write(name, []byte(content))
	}
	return d
}

// At returns the path of a file in the directory.
func (d Dir) At(name string) string { return filepath.Join(d.Path, name) }

// Must ends the test if there is an error.
func (d Dir) Must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

// Write writes a file, and creates its directory.
func (d Dir) Write(name string, content []byte) {
	d.Must(os.MkdirAll(filepath.Dir(d.At(name)), 0o755))
	d.Must(os.WriteFile(d.At(name), content, 0o644))
}

// Job parses the lines of a job file, in which $ stands for the directory.
func (d Dir) Job(lines ...string) *job.Job {
	d.Helper()
	j, err := job.Parse("job.yaml", []byte(strings.ReplaceAll(strings.Join(lines, "\n"), "$", d.Path)))
	d.Must(err)
	return j
}

// CrowdedBy returns the file system of this machine, which is full for as long as a file exists.
func CrowdedBy(path string) checkpoint.FS { return crowdedFS{checkpoint.OS(), path} }

type crowdedFS struct {
	checkpoint.FS
	by string
}

func (f crowdedFS) Create(path string) (checkpoint.File, error) {
	if files.Exists(f.by) {
		return nil, &fs.PathError{Op: "create", Path: path, Err: syscall.ENOSPC}
	}
	return f.FS.Create(path)
}

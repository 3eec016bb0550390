// Package artifact recognizes what dlnode writes, so that the readers of a folder don't take it for data: run directories, checkpoints,
// models, packed data, the cache, job files and plots. Directories are recognized by their content, since users choose their names.
package artifact

import (
	"bytes"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/rundir"
)

// CacheMarker is the name of an empty file that marks the cache directory.
const CacheMarker = ".dlnode-cache"

// A marker is a file that identifies its directory.
type marker struct {
	text   string   // occurs near its start
	beside []string // the other artifacts in the directory, which matter if that is the data's own directory
}

// markers are listed by their file names.
var markers = map[string]marker{
	rundir.LockName:       {"\x00process ", rundir.Names()}, // a run that has just started
	rundir.JournalName:    {`{"t":"open",`, rundir.Names()},
	rundir.JobPointerName: {"", rundir.Names()},
	rundir.OriginName:     {`"data_sha256":`, []string{rundir.TrialsName}}, // a search
	"manifest.json":       {`"dlnode checkpoint"`, nil},
	"dataset.json":        {"{\n \"version\": 1,\n \"kind\":", nil}, // packed data
	"index.json":          {`"records_per_block":`, nil},            // a downloaded pack
	CacheMarker:           {"", []string{"decoded"}},
}

// jobText matches a top-level field of a job file or search file.
var jobText = regexp.MustCompile(`(?m)^(data|model|pretrained|job):`)

// Filter recognizes the artifacts in a tree of files. What cannot be read is no artifact, so that the reader of the data reports the
// error. A Filter is safe for concurrent use.
type Filter struct {
	tree   fs.FS
	atRoot []string // artifacts that a marker in the root implies
}

// In returns the Filter of a tree. The root itself is never an artifact.
func In(tree fs.FS) *Filter {
	f := &Filter{tree: tree}
	for name, m := range markers {
		if f.isMarker(name) {
			f.atRoot = append(append(f.atRoot, name), m.beside...)
		}
	}
	return f
}

// Is reports whether a file or directory is an artifact.
func (f *Filter) Is(name string) bool {
	info, err := fs.Stat(f.tree, name)
	switch {
	case err != nil || name == ".":
		return false
	case info.IsDir():
		return f.Dir(name)
	}
	return f.File(name, info.Size())
}

// Without returns the names that neither are artifacts nor are inside one. It modifies names.
func (f *Filter) Without(names []string) []string {
	known := map[string]bool{".": false}
	var inside func(name string) bool
	inside = func(name string) bool {
		if _, ok := known[name]; !ok {
			known[name] = inside(path.Dir(name)) || f.Is(name)
		}
		return known[name]
	}
	return slices.DeleteFunc(names, inside)
}

// Dir reports whether a directory is an artifact, or contains nothing but artifacts.
func (f *Filter) Dir(name string) bool {
	entries, err := fs.ReadDir(f.tree, name)
	if err != nil {
		return false
	}
	var weights, config bool
	for _, e := range entries {
		if _, named := markers[e.Name()]; named && f.isMarker(path.Join(name, e.Name())) {
			return true
		}
		weights = weights || strings.HasSuffix(e.Name(), ".safetensors")
		config = config || strings.HasSuffix(e.Name(), "config.json")
	}
	if weights && config || slices.Contains(f.atRoot, name) {
		return true
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), ".") })
	if len(entries) == 0 { // the default parent of runs, after they were removed or before the first file is written
		return path.Base(name) == rundir.Parent || path.Base(path.Dir(name)) == rundir.Parent
	}
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Type()&fs.ModeSymlink != 0 || !f.Is(path.Join(name, e.Name())) // links may form a cycle
	})
}

// File reports whether a file of the given size in bytes is an artifact.
func (f *Filter) File(name string, size int64) bool {
	switch path.Ext(name) {
	case ".safetensors", ".onnx", ".gguf":
		return true
	case ".yaml", ".yml":
		return jobText.Match(f.head(name, headBytes))
	case ".svg":
		return bytes.Contains(f.head(name, headBytes), []byte(svgMark))
	case ".png":
		return size >= smallestPlot && bytes.HasSuffix(f.head(name, pngHeader+len(pngMark)), []byte(pngMark))
	}
	return path.Base(name) == "tokenizer.json" || slices.Contains(f.atRoot, name)
}

func (f *Filter) isMarker(name string) bool {
	head := f.head(name, headBytes)
	return head != nil && bytes.Contains(head, []byte(markers[path.Base(name)].text))
}

// headBytes is how much of a text file is examined.
const headBytes = 4 << 10

// head returns up to n bytes from the start of a file, or nil if it cannot be read.
func (f *Filter) head(name string, n int) []byte {
	file, err := f.tree.Open(name)
	if err != nil {
		return nil
	}
	defer file.Close() // only read from
	head, err := io.ReadAll(io.LimitReader(file, int64(n)))
	if err != nil {
		return nil
	}
	return head
}

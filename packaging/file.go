package main

import (
	"cmp"
	"io/fs"
	"os"
	"slices"
)

// file is a file of a package, or a directory if its name ends with a slash. Its time is that of the source.
type file struct {
	name string // with slashes
	mode os.FileMode
	data []byte
}

// readFiles returns the files below a directory, by name.
func readFiles(dir string) (all []file, err error) {
	tree := os.DirFS(dir)
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(tree, name)
		all = append(all, file{name, 0o644, data})
		return err
	})
	return all, err
}

// inFolder returns files with a prefix before their names.
func inFolder(prefix string, files []file) (moved []file) {
	for _, f := range files {
		moved = append(moved, file{prefix + f.name, f.mode, f.data})
	}
	return moved
}

// withParents returns files and the directories above them, each directory before its contents.
func withParents(files []file) []file {
	all := slices.Clone(files)
	for _, f := range files {
		for i, c := range f.name {
			if dir := f.name[:i+1]; c == '/' && !slices.ContainsFunc(all, func(f file) bool { return f.name == dir }) {
				all = append(all, file{name: dir, mode: 0o755})
			}
		}
	}
	sortFiles(all)
	return all
}

func sortFiles(files []file) {
	slices.SortFunc(files, func(a, b file) int { return cmp.Compare(a.name, b.name) })
}

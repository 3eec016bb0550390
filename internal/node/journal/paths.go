package journal

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// noRunError is fs.ErrNotExist for a directory without journals.
type noRunError struct{ dir string }

func (e noRunError) Error() string {
	return fmt.Sprintf("%s is not a run directory: there is no %s in it or in a directory below", e.dir, FileName)
}
func (e noRunError) Unwrap() error { return fs.ErrNotExist }

// Paths returns the journals of a run directory: that of a node, or that of a launch with one for each node. The error is
// fs.ErrNotExist if there is none.
func Paths(dir string) (found []string, err error) {
	info, err := os.Stat(dir)
	if err != nil {
		return nil, err
	}
	dirs := []string{dir}
	if info.IsDir() {
		below, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, e := range below {
			dirs = append(dirs, filepath.Join(dir, e.Name()))
		}
	}
	for _, d := range dirs {
		path := filepath.Join(d, FileName)
		if _, err := os.Stat(path); err == nil {
			found = append(found, path)
		}
	}
	if len(found) == 0 {
		return nil, noRunError{dir}
	}
	return found, nil
}

//go:build !linux && !darwin

package disk

import (
	"path/filepath"
	"strings"
)

// Same reports whether two paths exist, and are on the same volume.
func Same(a, b string) bool {
	first, exists := volumeOf(a)
	second, alsoExists := volumeOf(b)
	return exists && alsoExists && strings.EqualFold(first, second)
}

func volumeOf(path string) (name string, exists bool) {
	path, err := filepath.EvalSymlinks(path)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	return filepath.VolumeName(path), err == nil
}

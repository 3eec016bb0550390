package source

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// artifactsIn returns what a numerics version excludes from a directory of images or texts.
func artifactsIn(dir string, version int) archive.Filter {
	tree := os.DirFS(dir)
	if numerics.ArtifactsAsData.In(version) {
		return withoutSamples{tree, artifact.In(tree)}
	}
	return artifact.In(tree)
}

// samplesAmong returns the matches of a pattern that are neither artifacts nor left behind by a system, such as the
// files ._NAME of macOS. As in a shell, hidden files count if the pattern asks for them.
func samplesAmong(pattern string, matches []string, version int) ([]string, error) {
	root, wildcards, _, err := cutPath(pattern)
	if err != nil {
		return nil, err
	}
	for i, path := range matches {
		name, err := filepath.Rel(root, path)
		if err != nil {
			return nil, err
		}
		matches[i] = filepath.ToSlash(name)
	}
	matches = artifact.In(os.DirFS(root)).Without(matches)
	if !numerics.HiddenMatches.In(version) {
		matches = slices.DeleteFunc(matches, func(name string) bool { return isUnasked(name, wildcards) })
	}
	for i, name := range matches {
		matches[i] = filepath.Join(root, name)
	}
	return matches, nil
}

// isUnasked reports whether an element of a path is left behind by a system, unlike that element of its pattern.
func isUnasked(name, pattern string) bool {
	wanted := strings.Split(pattern, "/")
	for i, element := range strings.Split(name, "/") {
		asked := i < len(wanted) && archive.LeftBehind(wanted[i])
		if archive.LeftBehind(element) && !asked {
			return true
		}
	}
	return false
}

// withoutSamples selects only the artifacts that contain no images or texts, on which an older run may have been trained.
type withoutSamples struct {
	tree fs.FS
	all  *artifact.Filter
}

func mayBeSample(name string) bool {
	return KindOf(name) == Image || slices.Contains(CorpusExtensions, extension(name))
}

func (w withoutSamples) File(name string, size int64) bool {
	return !mayBeSample(name) && w.all.File(name, size)
}

func (w withoutSamples) Dir(name string) bool {
	if !w.all.Dir(name) {
		return false
	}
	found := false
	err := fs.WalkDir(w.tree, name, func(name string, _ fs.DirEntry, err error) error {
		found = found || mayBeSample(name)
		return files.IgnoreMissing(err) // a run removes its old checkpoints
	})
	return err == nil && !found
}

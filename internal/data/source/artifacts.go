package source

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/compute/numerics"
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

// withoutArtifacts removes the artifacts from the matches of a pattern.
func withoutArtifacts(pattern string, matches []string) ([]string, error) {
	root, _, _, err := cutPath(pattern)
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
	for i, name := range matches {
		matches[i] = filepath.Join(root, name)
	}
	return matches, nil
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

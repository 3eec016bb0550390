package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// IsPublished reports whether path refers to a published model and not to checkpoints: it is a name of Ollama or on the Hugging Face Hub,
// a GGUF file, or a directory with the configuration of a model or an adapter. A run stays a run if its user keeps a config.json in it.
func IsPublished(path string) bool {
	if !files.Exists(filepath.Join(path, family.ConfigFile)) && !files.Exists(filepath.Join(path, family.AdapterFile)) {
		return hub.IsName(path, "") || hub.IsOllama(path) || gguf.IsFile(path) || hub.HasGGUFName(path) && !files.Exists(rundir.Dir(path).Checkpoints()) ||
			isMistakenForGGUF(path)
	}
	_, findErr := locate.Find(path)
	return findErr != nil
}

// isMistakenForGGUF reports whether path is not a directory, and looks like a misspelled GGUF model for which
// [hub.Open] has advice.
func isMistakenForGGUF(path string) bool {
	info, err := os.Stat(path)
	return (err != nil || !info.IsDir()) && hub.Meant(path, "") != ""
}

// published opens a published model with its own head and labels. The weights are downloaded only if the settings are supported.
func (l Loader) published(ctx context.Context, name string, embeddings bool) (*Run, error) {
	source, err := locate.Model(ctx, name, l.Env)
	if err != nil {
		return nil, err
	}
	model, err := family.Open(source.Dir, family.Options{Absent: source.Absent})
	if err != nil {
		return nil, err
	}
	_, downloadErr := source.Files(ctx, family.EmbeddingHeadFiles)
	loadHead, err := model.UseEmbeddingHead(source.Dir)
	if err := cmp.Or(downloadErr, err); err != nil {
		return nil, err
	}
	switch {
	case model.Head != family.Embedding || model.Length == 0:
	case embeddings:
		if err := model.ForPairs(); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	default:
		return nil, fmt.Errorf("%s is a text encoder without a head that classifies whole texts: compute embeddings with dlnode embed or "+
			"infer.LoadEncoder, or train a classifier with %s", name, advice.Dlnode("init", "DATA").Flag("from", name))
	}
	weights, err := source.Weights(ctx)
	if err != nil {
		return nil, err
	}
	snap, err := model.Snapshot(weights)
	if err != nil {
		return nil, err
	}
	for _, doubt := range source.Doubts {
		l.notify("warning: %s", doubt)
	}
	for _, warning := range model.Warnings() {
		l.notify("warning: %s: %s", name, warning)
	}
	if len(model.Dropped) > 0 {
		l.notify("warning: %s: unused tensors in the file: %s", name, diag.List(model.Dropped))
	}
	return &Run{Name: name, Path: source.Name, Snapshot: snap}, loadHead(snap)
}

// ErrRun is matched by the error of [Encoder] for a run that did not start from a published model.
var ErrRun = errors.New("this is a dlnode run, not a Hugging Face model directory")

// Encoder returns the directory of a published or fine-tuned model that is to compute embeddings. For a name on the Hub, it downloads the weights, but
// only if the model's configuration is supported.
func Encoder(ctx context.Context, name string, env dataset.Env) (dir string, err error) {
	source, err := locate.Model(ctx, name, env)
	if errors.Is(err, family.ErrNoOrigin) {
		return "", fmt.Errorf("%s: %w", name, ErrRun)
	}
	if err != nil {
		return "", err
	}
	if _, err := family.Open(source.Dir, family.Options{Head: family.Embedding, Absent: source.Absent}); err != nil {
		return "", err
	}
	_, err = source.Weights(ctx)
	return source.Dir, err
}

package locate

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/family"
)

// IsPublished reports whether path refers to a published model and not to checkpoints: it is a name on the Hugging Face Hub, or a
// directory with a model's configuration. A run stays a run if its user keeps a config.json in it.
func IsPublished(path string) bool {
	if !exists(filepath.Join(path, family.ConfigFile)) {
		return hub.IsName(path, "")
	}
	_, noRun := Find(path)
	return noRun != nil
}

// Published is a published model in the form of a checkpoint, so that inference treats it like a trained one.
type Published struct {
	Name     string // with the commit, for a model from the Hub
	Snapshot *checkpoint.Snapshot
	Warnings []string
}

// LoadPublished loads a published model with its own head and labels. The weights are downloaded only if the settings are supported.
func LoadPublished(ctx context.Context, name string, env dataset.Env) (*Published, error) {
	files, err := hub.Open(ctx, name, env)
	if err != nil {
		return nil, err
	}
	model, err := family.Open(files.Dir, family.Options{})
	if err != nil {
		return nil, err
	}
	if model.Head == family.Embedding && model.Length > 0 {
		return nil, fmt.Errorf("%s is a text encoder without a head that classifies whole texts: compute embeddings with dlnode embed or "+
			"infer.LoadEncoder, or train a classifier with dlnode init DATA --from %[1]s", name)
	}
	weights, err := files.Weights(ctx)
	if err != nil {
		return nil, err
	}
	p := &Published{Name: files.Name}
	if p.Snapshot, err = model.Snapshot(weights); err != nil {
		return nil, err
	}
	if len(model.Dropped) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s: unused tensors in the file: %s", name, diag.List(model.Dropped)))
	}
	return p, nil
}

package locate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/family"
)

// ErrRun is matched by the error of [Encoder] for the directory of a run.
var ErrRun = errors.New("this is a dlnode run, not a Hugging Face model directory")

// Encoder returns the directory of a published model that is to compute embeddings. For a name on the Hub, it downloads the weights, but
// only if the model's configuration is supported.
func Encoder(ctx context.Context, name string, env dataset.Env) (dir string, err error) {
	files, err := hub.Open(ctx, name, env)
	if err != nil {
		if _, noRun := Find(name); noRun == nil {
			err = fmt.Errorf("%s: %w", name, ErrRun)
		}
		return "", err
	}
	config, err := os.ReadFile(filepath.Join(files.Dir, family.ConfigFile))
	if err != nil {
		return "", err
	}
	if _, err := family.FromConfig(config, family.Options{Head: family.Embedding}); err != nil {
		return "", fmt.Errorf("%s: %s: %w", name, family.ConfigFile, err)
	}
	_, err = files.Weights(ctx)
	return files.Dir, err
}

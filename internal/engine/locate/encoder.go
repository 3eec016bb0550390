package locate

import (
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/family"
)

// ErrRun is matched by the error of [Encoder] for the directory of a run.
var ErrRun = errors.New("this is a dlnode run, not a Hugging Face model directory")

// Encoder returns the directory of a published model that is to compute embeddings. For a name on the Hub, it downloads the weights, but
// only if the model's settings are supported.
func Encoder(ctx context.Context, name string, env dataset.Env) (dir string, err error) {
	files, err := hub.Open(ctx, name, env)
	if err != nil {
		if _, noRun := Find(name); noRun == nil {
			err = fmt.Errorf("%s: %w", name, ErrRun)
		}
		return "", err
	}
	if hub.IsName(name, env.Dir) {
		if _, err := family.Open(files.Dir, family.Options{Head: family.Embedding}); err != nil {
			return "", err
		}
	}
	_, err = files.Weights(ctx)
	return files.Dir, err
}

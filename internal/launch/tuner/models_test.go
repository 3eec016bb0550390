package tuner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/tune"
)

func TestACorruptModelIsTrainedAgainAndAFailureOfThatIsReported(t *testing.T) {
	t.Parallel()
	s, err := tune.Parse("search.yaml", []byte(`data: {synthetic: {samples: 40, features: 2, classes: 2}}
model: [{dense: {units: {name: units, min: 2, max: 4}}}, {dense: {units: 2, activation: softmax}}]
loss: sparse_categorical_crossentropy
epochs: 1
tune: {trials: 1}
`))
	check(t, err)
	var warning string
	cfg := Config{Search: s, Dir: Dir(t.TempDir()), Ended: func(Ended) {}, Warn: func(err error) { warning = err.Error() }}
	search := func(want string) tune.Result {
		results, err := Run(t.Context(), cfg)
		check(t, err)
		if !strings.Contains(warning, want) {
			t.Errorf("the warning is %q, want %q", warning, want)
		}
		return results[0]
	}
	best := search("")
	models, err := filepath.Glob(filepath.Join(cfg.Dir.Trial(0).Checkpoints(), "*", "*", "model.safetensors"))
	check(t, err)
	check(t, os.Truncate(models[0], 1))
	search("the model of trial 0 can't be used")
	check(t, cfg.Dir.verifyModel(best))

	best.Values["units"] = -1
	check(t, cfg.Dir.save(best))
	check(t, cfg.Dir.prune(0))
	search("trial 0 can't be trained again")
}

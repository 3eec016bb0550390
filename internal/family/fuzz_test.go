package family

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzConfig takes any text for a config.json, and builds the network of an accepted one.
func FuzzConfig(f *testing.F) {
	configs, err := filepath.Glob(filepath.Join("testdata", "*", ConfigFile))
	must(f, err)
	for _, path := range configs {
		config, err := os.ReadFile(path)
		must(f, err)
		f.Add(config)
	}
	fuzz.Large.Run(f, func(t *testing.T, config []byte) {
		m, err := FromConfig(config, Options{})
		if err != nil {
			return
		}
		if net, err := Build(m.Layers, []int{1}); err == nil && net.NumParams() < 1 {
			t.Errorf("the model has %d parameters", net.NumParams())
		}
	})
}

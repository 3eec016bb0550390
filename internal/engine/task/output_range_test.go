package task

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
)

func TestAnOutputMustReachStandardizedTargets(t *testing.T) {
	t.Parallel()
	const text = `
numerics: %d
data: {csv: {path: homes.csv, target: price, normalize_target: %s}}
model: [{dense: {units: 1, activation: %s}}]
loss: mean_squared_error
optimizer: adam`
	env := dataset.Env{Dir: t.TempDir(), CacheDir: t.TempDir()}
	homes := []byte("area,price\n40.5,190\n70.5,300\n55.5,260\n")
	if err := os.WriteFile(filepath.Join(env.Dir, "homes.csv"), homes, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		version               int
		normalize, activation string
		isRejected            bool
	}{
		{14, "standard", "relu", true}, {14, "log", "tanh", true}, {13, "standard", "relu", false},
		{14, "minmax", "relu", false}, {14, "none", "relu", false}, {14, "standard", "linear", false},
	} {
		j, err := job.Parse("job.yaml", fmt.Appendf(nil, text, c.version, c.normalize, c.activation))
		if err != nil {
			t.Fatal(err)
		}
		train, test, err := OpenData(t.Context(), j, env)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = dataset.Close(train, test) })
		_, err = New(j, train, test)
		if (err != nil) != c.isRejected || err != nil && !strings.Contains(err.Error(), "remove the activation") {
			t.Errorf("%+v: the error is %v", c, err)
		}
	}
}

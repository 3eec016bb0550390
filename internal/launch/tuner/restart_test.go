//go:build unix

package tuner

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/tune"
)

// The node of the trial reports a step and is killed. Its ninth process ends well.
func TestOnlyATrialThatAdvancesIsRestartedWithoutLimit(t *testing.T) {
	longtest.OnlyOrRaced(t)
	const script = `#!/bin/sh
echo >>"$0.starts"
starts=$(wc -l <"$0.starts")
echo '{"progress": {"world": 1, "steps": 100, "step":' %s '}}'
[ $starts -eq 9 ] || kill -9 $$
`
	for step, want := range map[string]int{"$starts": 9, "1": 1 + supervise.DefaultRestarts} {
		dir := t.TempDir()
		program := filepath.Join(dir, "node")
		if err := os.WriteFile(program, fmt.Appendf(nil, script, step), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			cfg := Config{Search: &tune.Search{Trials: 1}, Dir: Dir(dir), Program: program}
			r := newTrial(newTuner(cfg), tune.Work{})
			r.t.budget, r.job = newBudget(cfg, 1, 100, 10), &job.Job{}
			_, err := r.fleet(t.Context())
			starts, readErr := os.ReadFile(program + ".starts")
			// The progress of the first process may be noticed only after its death, and then cancels that.
			if got := strings.Count(string(starts), "\n"); got < want || got > min(want+1, 9) {
				t.Errorf("got %d starts, want %d (%v, %v)", got, want, err, readErr)
			}
		})
	}
}

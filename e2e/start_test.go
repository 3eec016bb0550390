//go:build unix

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// Measures the time from the start of dlnode launch to the first step of four nodes.
func TestTimeToTheFirstStep(t *testing.T) {
	if !*full {
		t.Skip("measures only: -full")
	}
	j := theJob(t)
	var starts []time.Duration
	for range 5 {
		starts = append(starts, launchTime(newFleet(t, j), 4))
	}
	info, err := os.Stat(program)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("from the start of launch to the first step of four nodes: %s", proc.Summary(starts))
	t.Logf("the binary: %.1f MB (not stripped)", float64(info.Size())/1e6)
}

// launchTime trains the job with dlnode launch and n nodes, and returns the time to the first step.
func launchTime(f *fleet, n int) time.Duration {
	f.t.Helper()
	dir := filepath.Join(f.dir, "launch")
	cmd := exec.Command(program, "launch", "--no-standby", "-n", fmt.Sprint(n), "--dir", dir, f.jobFile())
	cmd.Env = append(os.Environ(), "DLNODE_DATA="+dataDir())
	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		f.t.Fatalf("%v\n%s", err, out)
	}
	var nodes []string
	for i := range n {
		nodes = append(nodes, fmt.Sprintf("node-%d", i+1))
	}
	return firstStep(f.t, readJournals(f.t, dir, nodes), n).Sub(began)
}

// firstStep returns when n nodes completed their first step together.
func firstStep(t *testing.T, all []proc.Incarnation, n int) (first time.Time) {
	t.Helper()
	for _, i := range all {
		i.Steps(func(r journal.Record) {
			if r.World == n && (first.IsZero() || r.Time.Before(first)) {
				first = r.Time
			}
		})
	}
	if first.IsZero() {
		t.Fatalf("%d nodes completed no step together", n)
	}
	return first
}

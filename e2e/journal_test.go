//go:build unix

package e2e

import (
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// journals reads the journals of all nodes.
func (f *fleet) journals() []proc.Incarnation {
	f.t.Helper()
	return readJournals(f.t, f.dir, f.nodes())
}

// readJournals reads journals and checks that no line was changed.
func readJournals(t *testing.T, dir string, nodes []string) []proc.Incarnation {
	t.Helper()
	all, flaws, err := proc.ReadJournals(dir, nodes)
	if err != nil {
		t.Fatal(err)
	}
	for _, flaw := range flaws {
		t.Error(flaw)
	}
	return all
}

func (f *fleet) run(want outcome) proc.Run {
	return proc.Run{Versions: want.version, Microbatches: f.job.micro, Samples: f.job.samples}
}

// audit checks the journals of a whole run.
func (f *fleet) audit(want outcome) []proc.Incarnation {
	f.t.Helper()
	all := f.journals()
	for _, problem := range proc.Check(all, f.run(want)) {
		f.t.Error(problem)
	}
	return all
}

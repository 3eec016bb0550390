//go:build unix

package e2e

import (
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
	parser "github.com/dlnode/dlnode/job"
)

var given = flag.String("jobs", "", "`files`, comma-separated, of jobs that TestGivenJobsAreTheSameEverywhere trains")

// The jobs of the flag -jobs end in the same SHA-256 on 1, 2, 3, 8 and 11 nodes with different kernels, of which two are killed and return:
//
//	go test ./internal/tests/e2e -v -timeout 0 -run GivenJobs -jobs ../../../examples/shakespeare.yaml -wait 1h
func TestGivenJobsAreTheSameEverywhere(t *testing.T) {
	if *given == "" {
		t.Skip("want -jobs FILES, and -wait with a time in which one of them trains")
	}
	needProgram(t)
	for file := range strings.SplitSeq(*given, ",") {
		t.Run(filepath.Base(file), func(t *testing.T) {
			j := readJob(t, file)
			for _, n := range []int{2, 3, 8, 11} {
				t.Run(fmt.Sprintf("nodes=%d", n), func(t *testing.T) { j.trainWithKills(t, n) })
			}
		})
	}
}

// readJob reads a job file, in whose directory the nodes then run.
func readJob(t *testing.T, file string) job {
	t.Helper()
	path, err := filepath.Abs(file)
	check(t, err)
	t.Chdir(filepath.Dir(path))
	text := readFile(t, path)
	parsed, err := parser.Parse(path, []byte(text))
	check(t, err)
	return job{name: "given", yaml: text, file: path, micro: parsed.Units()}
}

// trainWithKills trains on nodes with different kernels. A worker and then the coordinator die and return.
func (j job) trainWithKills(t *testing.T, n int) {
	f := newRun(t, j)
	f.brake()
	f.launchEach(withKernels(n)...)
	for i, victim := range []string{"worker", "coordinator"} {
		t.Log(f.inject(fault{victim: victim, after: 0.2 + 0.3*float64(i), restart: true}, i).what)
	}
	f.finish()
	f.auditWith(rig.CheckResumed)
	for _, p := range f.procs {
		if r := p.Output().Result; r != nil {
			t.Logf("%s, %s: %s", p.ID, p.node.Env, r.ModelSHA256)
		}
	}
}

//go:build unix

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/testutil/proc"
	parser "github.com/dlnode/dlnode/job"
)

// The jobs of the flag -jobs end in the same SHA-256 on 1, 2, 3, 8 and 11 nodes with different kernels, of which two are killed and return:
//
//	go test ./e2e -v -timeout 0 -run GivenJobs -jobs ../examples/shakespeare.yaml -wait 1h
func TestGivenJobsAreTheSameEverywhere(t *testing.T) {
	if *given == "" {
		t.Skip("want -jobs FILES, and -wait with a time in which one of them trains")
	}
	for file := range strings.SplitSeq(*given, ",") {
		t.Run(filepath.Base(file), func(t *testing.T) {
			j := readJob(t, file)
			want := j.oracle(t)
			t.Logf("one node:                        %s", want.model)
			for _, n := range []int{2, 3, 8, 11} {
				t.Run(fmt.Sprintf("nodes=%d", n), func(t *testing.T) { j.trainWithKills(t, n, want) })
			}
		})
	}
}

// readJob reads a job file, in whose directory the nodes then run.
func readJob(t *testing.T, file string) job {
	t.Helper()
	path, err := filepath.Abs(file)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Dir(path))
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := parser.Parse(path, text)
	if err != nil {
		t.Fatal(err)
	}
	return job{name: "given", yaml: string(text), file: path, micro: parsed.Units()}
}

// trainWithKills trains on nodes with different kernels. A worker and then the coordinator die and return.
func (j job) trainWithKills(t *testing.T, n int, want outcome) {
	f := newFleet(t, j)
	f.brake(want)
	variants := kernel.Variants()
	for i := range n {
		f.start(fmt.Sprintf("node-%d", i+1), options{expect: n, cpu: variants[i%len(variants)]})
	}
	for i, victim := range []string{"worker", "coordinator"} {
		t.Log(f.inject(fault{victim: victim, after: 0.2 + 0.3*float64(i), restart: true}, want.step, i).what)
	}
	f.finish(want)
	for _, problem := range proc.CheckResumed(f.journals(), f.run(want)) {
		t.Error(problem)
	}
	for _, p := range f.procs {
		if r := p.Output().Result; r != nil {
			t.Logf("%s, %s: %s", p.ID, p.cpu, r.ModelSHA256)
		}
	}
}

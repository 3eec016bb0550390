//go:build unix

package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

var (
	full  = flag.Bool("full", false, "run all tests in full length")
	seed  = flag.Uint64("seed", 1, "random seed for the times and victims of kills")
	runs  = flag.Int("runs", 0, "number of runs with random kills (default 1, in long tests 3, with -full 30)")
	only  = flag.String("victim", "", "kill only this kind of victim: worker, coordinator, pair or joiner")
	given = flag.String("jobs", "", "`files`, comma-separated, of jobs that TestGivenJobsAreTheSameEverywhere trains")
	keep  = flag.Bool("keep", false, "keep the run directories of tests that pass")
)

// timeout bounds every wait for a process. It is long, as the race detector is slow on a busy machine.
var timeout = 2 * time.Minute

// program is the path of the binary under test.
var program string

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == measureWord {
		os.Exit(measure(os.Args[2:]))
	}
	flag.DurationVar(&timeout, "wait", timeout, "how long to wait for a process, such as until it has trained")
	flag.Parse()
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) int {
	dir, err := os.MkdirTemp("", "dlnode-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "dlnode")
	args := []string{"build", "-tags", "flips", "-o", program}
	if longtest.Raced {
		args = append(args, "-race")
	}
	build := exec.Command("go", append(args, "../cmd/dlnode")...)
	build.Stdout, build.Stderr = os.Stderr, os.Stderr
	if err := build.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "building the program:", err)
		return 1
	}
	return m.Run()
}

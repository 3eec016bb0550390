package main

import (
	"context"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/slurm"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

func TestAnInterruptDuringTheStartupOfTrainIsNoFailure(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir) // train writes the job there
	writeFile(t, dir, "points.csv", "x,side\n"+strings.Repeat("1,left\n2,right\n", 10))
	writeFile(t, dir, "job.yaml", largeFrozenLayer)
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	for _, arg := range []string{"points.csv", "job.yaml"} {
		var stderr strings.Builder
		code := NewMain(strings.NewReader(""), &stderr, &stderr, nil).Run(ctx, []string{"train", arg, "--http", "off"})
		if code != codeDone || !strings.HasSuffix(stderr.String(), "during startup; to resume:\n  dlnode train "+arg+" --http off\n") {
			t.Errorf("%s: exit code %d:\n%s", arg, code, &stderr)
		}
	}
}

func TestThreadsAndMemoryFollowTheAllocation(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	cmd := nodeFlags{Main: quietMain(), node: runner.Options{Slurm: slurm.Task{InJob: true, OnHost: 2, CPUs: 3, Memory: 500e6}}}
	cmd.followAllocation()
	if threads, memory := runtime.GOMAXPROCS(0), memlimit.Soft(); threads != 3 || memory != 450e6 {
		t.Errorf("the node plans with %d threads and %d bytes", threads, memory)
	}
}

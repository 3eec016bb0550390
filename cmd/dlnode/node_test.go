package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/slurm"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
)

// A restart while the process before is still leaving would otherwise silently restart from scratch.
func TestASecondNodeWithTheDefaultNameSaysThatItGetsAnother(t *testing.T) {
	t.Chdir(t.TempDir()) // the default directory is a relative path
	j := job.Default()
	j.Name = "small"
	first := filepath.Join(rundir.Parent, j.Name, "host")
	lock, err := rundir.Acquire(first, "node host")
	check(t, err)
	defer lock.Release()
	var log bytes.Buffer
	n := &node{runCommand: runCommand{Main: quietMain(), name: "host"}, job: j, out: &console{log: slog.New(slog.NewTextHandler(&log, nil))}}
	release, err := n.claimName()
	check(t, err)
	defer release()
	_, err = rundir.Acquire(n.cfg.Dir, "test")
	if locked := errors.As(err, new(*rundir.InUseError)); n.cfg.Gossip.Name != "host-2" || n.cfg.Dir != first+"-2" || !locked {
		t.Errorf("the second node is %s in %s, locked: %v", n.cfg.Gossip.Name, n.cfg.Dir, locked)
	}
	for _, part := range []string{"level=WARN", "dir=" + first, "(node host, since", "name=host-2"} {
		if !strings.Contains(log.String(), part) {
			t.Errorf("the log lacks %s:\n%s", part, log.String())
		}
	}
}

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
	cmd := runCommand{Main: quietMain(), slurm: slurm.Task{InJob: true, OnHost: 2, CPUs: 3, Memory: 500e6}}
	cmd.followAllocation()
	if threads, memory := runtime.GOMAXPROCS(0), memlimit.Soft(); threads != 3 || memory != 450e6 {
		t.Errorf("the node plans with %d threads and %d bytes", threads, memory)
	}
}

// Package traintest checks in tests that a program's own layers, losses, metrics and optimizers keep the promise of the
// same bits.
package traintest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// worlds are the numbers of nodes that train together.
var worlds = []int{2, 3}

// SameBits trains a job with every kernel variant that this processor runs, with different numbers of threads, and with 2 and 3
// nodes that call each other on 127.0.0.1. It reports every model that differs from the first one, whose SHA-256 it returns.
// The job should be small, with several microbatches a step. It can't check other processors: a product that is added to
// something has to be written float32(x*y), since some of them would round the two operations once.
//
// Variants belong to the whole process, so the test must not run beside others (t.Parallel).
func SameBits(t *testing.T, j *job.Job, samples, test dataset.Dataset) (modelSHA256 string) {
	t.Helper()
	task, err := train.NewTask(j, samples, test)
	if err != nil {
		t.Fatal(err)
	}
	fastest := kernel.Name()
	defer func() {
		if err := kernel.Use(fastest); err != nil {
			t.Error(err)
		}
	}()
	check := func(how, got string) {
		t.Helper()
		if modelSHA256 == "" {
			modelSHA256 = got
		}
		if got != modelSHA256 {
			t.Errorf("%s: model SHA-256 %s, want %s", how, got, modelSHA256)
		}
	}
	for _, variant := range kernel.Variants() {
		if err := kernel.Use(variant); err != nil {
			t.Fatal(err)
		}
		for _, threads := range []int{1, 3} {
			fit, err := train.Fit(t.Context(), task, threads, nil)
			if err != nil {
				t.Fatal(err)
			}
			check(fmt.Sprintf("%d threads with kernels %s", threads, variant), fmt.Sprintf("%x", fit.Model))
		}
	}
	if err := kernel.Use(fastest); err != nil {
		t.Fatal(err)
	}
	for _, n := range worlds {
		for name, got := range trainTogether(t, task, n) {
			check(fmt.Sprintf("%s of %d nodes", name, n), got)
		}
	}
	return modelSHA256
}

// trainTogether trains with n nodes and returns the SHA-256 of each one's model.
func trainTogether(t *testing.T, task *train.Task, n int) map[string]string {
	t.Helper()
	type outcome struct {
		name   string
		result train.Result
		err    error
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	outcomes, seed, dir := make(chan outcome, n), make(chan string, 1), t.TempDir()
	start := func(i int, join ...string) {
		name := fmt.Sprintf("node-%d", i)
		c := train.Config{
			Task: task, Dir: filepath.Join(dir, name), Checkpoints: rundir.Dir(dir).Node(name).Checkpoints(), Threads: 1, Expect: n, NoStandby: true,
			Gossip: cluster.Config{Name: name, Bind: "127.0.0.1:0", Join: join, Label: t.Name()},
		}
		if i == 0 {
			c.Line = func(l train.Line) {
				if l.Ready != nil {
					seed <- l.Ready.Gossip
				}
			}
		}
		go func() {
			r, err := train.Run(ctx, c)
			outcomes <- outcome{name, r, err}
		}()
	}
	models := map[string]string{}
	collect := func(o outcome) {
		if o.err == nil && !o.result.Finished {
			o.err = errors.New("it left before the end")
		}
		if o.err != nil {
			t.Errorf("%s of %d nodes: %v", o.name, n, o.err)
			cancel()
		}
		models[o.name] = o.result.ModelSHA256
	}
	start(0)
	select {
	case addr := <-seed:
		for i := 1; i < n; i++ {
			start(i, addr)
		}
		for range n {
			collect(<-outcomes)
		}
	case o := <-outcomes:
		collect(o)
	}
	return models
}

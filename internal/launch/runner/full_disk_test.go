package runner

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/testdir"
	"github.com/dlnode/dlnode/job"
)

// No checkpoint can be written while their directory is a link to nothing.
func TestAnAttendedNodeWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	for _, attended := range []bool{false, true} {
		dir, disk := t.TempDir(), filepath.Join(t.TempDir(), "disk")
		if err := os.Symlink(disk, rundir.Dir(dir).Checkpoints()); err != nil {
			t.Skip("needs symbolic links: ", err)
		}
		j, err := job.Parse("job.yaml", []byte(smallJob))
		check(t, err)
		request := Request{Job: j, Options: Options{Name: "host", Dir: dir, NoCurves: true, AwaitsDisk: attended}}
		request.Threads = 1
		out := &recorder{log: slog.New(ui.Handler{Func: func(r slog.Record) {
			if strings.Contains(r.Message, "step 2 is only in memory") {
				check(t, os.Mkdir(disk, 0o700))
			}
		}})}
		r, err := Run(t.Context(), request, out)
		r.Close(t.Context())
		saved := err == nil && r.Finished && r.ModelSHA256 != "" && files.Exists(r.Checkpoint)
		if saved != attended || errors.As(err, new(*replica.UnsavedError)) == attended {
			t.Errorf("attended: %t; got the checkpoint %q and the error %v", attended, r.Checkpoint, err)
		}
	}
}

func TestANodeThatFailsKeepsItsErrorWhileItWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	dir, disk := t.TempDir(), filepath.Join(t.TempDir(), "disk")
	if err := os.Symlink(disk, rundir.Dir(dir).Checkpoints()); err != nil {
		t.Skip("needs symbolic links: ", err)
	}
	table := filepath.Join(t.TempDir(), "table.csv")
	rows := strings.Repeat("1,a\n0,b\n", 100)
	check(t, os.WriteFile(table, []byte("x,y\n"+rows+"7,a\n"+rows), 0o600))
	j, err := job.Parse("job.yaml", fmt.Appendf(nil, `
data: {csv: {path: %q, target: y, normalize: none}}
model: [embedding: {input_dim: 2, output_dim: 2}, flatten, dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy
batch: {global: 1, microbatch: 1}`, table))
	check(t, err)
	request := Request{Job: j, Options: Options{Name: "host", Dir: dir, NoCurves: true, AwaitsDisk: true}}
	request.Threads, request.Loader.Env.CacheDir = 1, t.TempDir()
	out := &recorder{log: slog.New(ui.Handler{Func: func(r slog.Record) {
		if strings.Contains(r.Message, "is only in memory") {
			check(t, os.Mkdir(disk, 0o700))
		}
	}})}
	r, err := Run(t.Context(), request, out)
	r.Close(t.Context())
	if err == nil || !strings.Contains(err.Error(), "input_dim") || errors.As(err, new(*replica.UnsavedError)) {
		t.Errorf("got the error %v, want only that of the sample", err)
	}
	if saved, err := os.ReadDir(disk); len(saved) == 0 {
		t.Errorf("no checkpoint: %v", err)
	}
}

func TestTheDataOfANodeThatHasEndedGivesWayToItsLastState(t *testing.T) {
	t.Parallel()
	if !disk.IsFull(syscall.ENOSPC) {
		t.Skip("this system has other errors for a full disk")
	}
	dir, cache := t.TempDir(), t.TempDir()
	if err := os.Symlink(filepath.Join(t.TempDir(), "nothing"), rundir.Dir(dir).Checkpoints()); err != nil {
		t.Skip("needs symbolic links: ", err)
	}
	table := filepath.Join(t.TempDir(), "table.csv")
	check(t, os.WriteFile(table, []byte("x,y\n"+strings.Repeat("1,a\n0,b\n", 10)), 0o600))
	j, err := job.Parse("job.yaml", fmt.Appendf(nil, `
data: {csv: {path: %q, target: y}}
model: [dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy`, table))
	check(t, err)
	request := Request{Job: j, Options: Options{Name: "host", Dir: dir, NoCurves: true}}
	request.Threads, request.Loader.Env.CacheDir = 1, cache
	n := newNode(request, &recorder{log: slog.New(slog.DiscardHandler)})
	n.guest.Unjournaled = func([]byte) {} // so that it returns its state, and does not wait
	r, err := n.run(t.Context())
	r.Close(t.Context())
	if r.Unsaved == nil {
		t.Fatalf("the node keeps no state after the error %v", err)
	}

	entries, err := filepath.Glob(filepath.Join(decoded.Dir(cache), "csv-*"))
	if err != nil || len(entries) != 1 {
		t.Fatalf("the decoded data is %q: %v", entries, err)
	}
	r.Unsaved.Store = t.TempDir()
	if _, path, err := r.Unsaved.Save(testdir.CrowdedBy(entries[0])); err != nil || !files.Exists(path) {
		t.Errorf("got the checkpoint %q and the error %v", path, err)
	}
}

//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/realdata"
)

var (
	seed    = flag.Uint64("seed", 1, "random seed of the fault script")
	faults  = flag.Int("faults", 0, "number of faults to inject; 0 skips the test")
	every   = flag.Duration("every", 2500*time.Millisecond, "mean time from one fault to the next")
	nodes   = flag.Int("nodes", 5, "number of nodes, at least 3")
	only    = flag.String("kinds", "", "kinds of faults, comma-separated (default all that work here)")
	epochs  = flag.Int("epochs", 0, "number of epochs; 0 trains long enough to outlast the script")
	local   = flag.Int("local-steps", 0, "local steps per round; 0 omits the job's sync section")
	kind    = flag.String("job", "images", "images, synchronized (exchanges), pooled, or log (shards, periods)")
	standby = flag.Bool("standby", false, "let nodes go on standby")
	program = flag.String("program", "../../../bin/dlnode", "path of the dlnode binary to test")
	dir     = flag.String("dir", "", "directory for the files of the run (default a temporary one, deleted if the run was correct)")
)

// TestChaos is run by make chaos.
func TestChaos(t *testing.T) {
	if *faults == 0 {
		t.Skip("needs -faults; see make chaos")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cfg := config(t)
	fmt.Printf("make chaos CHAOS_JOB=%s SEED=%d FAULTS=%d EVERY=%v NODES=%d KINDS=%s LOCAL_STEPS=%d STANDBY=%t\n",
		*kind, *seed, *faults, *every, *nodes, *only, *local, *standby)
	report, err := Run(ctx, cfg)
	if err == nil {
		err = publish(cfg.Dir, report)
	}
	if err != nil || len(report.Problems) > 0 {
		explain(cfg)
		t.Fatalf("seed %d: %v; files: %s", *seed, err, cfg.Dir)
	}
	if *dir == "" {
		if err := os.RemoveAll(cfg.Dir); err != nil {
			t.Error(err)
		}
	}
}

func config(t *testing.T) Config {
	t.Helper()
	cfg := Config{Options: Options{Seed: *seed, Faults: *faults, Every: *every, Nodes: *nodes}, Dir: *dir, Job: Synthetic(), Standby: *standby}
	for _, k := range strings.FieldsFunc(*only, func(r rune) bool { return r == ',' }) {
		cfg.Kinds = append(cfg.Kinds, Kind(k))
	}
	path, err := filepath.Abs(*program)
	if err != nil {
		t.Fatal(err)
	}
	if cfg.Program = path; cfg.Dir == "" {
		if cfg.Dir, err = os.MkdirTemp("", "dlnode-chaos-"); err != nil {
			t.Fatal(err)
		}
	} else if err := os.MkdirAll(cfg.Dir, 0o755); err != nil {
		t.Fatal(err)
	}
	switch {
	case *kind == "log" && *local == 0:
		cfg.Job = Log()
	case *kind == "synchronized" && *local == 0:
		cfg.Job.Synchronized = true
	case *kind == "pooled" && *local == 0:
		cfg.Job.IsPooled = true
	case *kind != "images":
		t.Fatalf("-job %s: want images, or without -local-steps log, synchronized or pooled", *kind)
	case realdata.Has(realdata.MNIST):
		cfg.Job = MNIST()
		cfg.Env = []string{"DLNODE_DATA=" + realdata.MNISTCache(t)}
	}
	cfg.Job.Epochs, cfg.Job.LocalSteps = *epochs, *local
	began := time.Now()
	cfg.Log = func(format string, args ...any) {
		fmt.Printf("%7.1f  %s\n", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
	}
	return cfg
}

// publish prints a report and writes it to the run's directory.
func publish(dir string, r *Report) error {
	fmt.Println()
	if err := r.Write(os.Stdout); err != nil {
		return err
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "report.json"), b, 0o644)
}

// explain prints the script and the output of dlnode explain.
func explain(cfg Config) {
	script, err := os.ReadFile(filepath.Join(cfg.Dir, "script.txt"))
	fmt.Printf("\nthe script (%v)\n%s\n", err, script)
	out, err := exec.Command(cfg.Program, "explain", filepath.Join(cfg.Dir, "nodes")).CombinedOutput()
	fmt.Printf("dlnode explain %s (%v)\n%s\n", filepath.Join(cfg.Dir, "nodes"), err, out)
}

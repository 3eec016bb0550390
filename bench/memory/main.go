// Command memory measures the peak memory of nodes that train a large model with Adam, and the disk space of a LoRA run.
//
//	go run ./memory                    100 million parameters; needs 8 GB of memory and 6 GB of disk space
//	go run ./memory -millions 20
//
// Each node is a process with one thread, and a step has two microbatches. It runs on Linux only.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
)

func main() {
	millions := flag.Float64("millions", 100, "number of parameters, in millions")
	program := flag.String("program", "", "the dlnode program to measure (default: build it)")
	only := flag.String("only", "alone,pair,join,lora", "measurements to make")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // so that temporary files are removed
	err := run(ctx, *program, *millions, strings.Split(*only, ","))
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "memory:", err)
		os.Exit(1)
	}
}

// bench is a model of three dense layers, and where it is trained.
type bench struct {
	program, dir string
	units        int
	estimates    []float64 // bytes, from job show --summary: alone, two nodes, a larger cluster
}

const features = 1000

func run(ctx context.Context, program string, millions float64, only []string) (err error) {
	b := &bench{program: program, units: int(math.Sqrt(millions*1e6+features*features/4) - features/2)}
	if b.dir, err = os.MkdirTemp("", "dlnode-memory-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	if program == "" {
		b.program = filepath.Join(b.dir, "dlnode")
		if out, err := exec.CommandContext(ctx, "go", "build", "-C", "..", "-o", b.program, "./cmd/dlnode").CombinedOutput(); err != nil {
			return fmt.Errorf("building the program: %w\n%s", err, out)
		}
	}
	if err := b.estimate(ctx); err != nil {
		return err
	}
	fmt.Printf("%.0f parameters\n\n| node | peak memory, MB | bytes per parameter | estimate / peak | pauses, s |\n|---|--:|--:|--:|---|\n", b.params())
	all := map[string]func(context.Context) error{"alone": b.alone, "pair": b.pair, "join": b.join, "lora": b.lora}
	for _, name := range only {
		if all[name] == nil {
			return fmt.Errorf("-only: %q is not allowed (want alone, pair, join or lora)", name)
		}
		if err := errors.Join(all[name](ctx), os.RemoveAll(filepath.Join(b.dir, "runs"))); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (b *bench) params() float64 { return float64((features+1+b.units+1+4)*b.units + 4) }

// writeJob writes job.yaml, for a run of some steps with further fields.
func (b *bench) writeJob(steps int, more string) error {
	return os.WriteFile(filepath.Join(b.dir, "job.yaml"), fmt.Appendf(nil, `
data: {synthetic: {samples: 64, test_samples: 4, features: %d, classes: 4}}
model: [{dense: {units: %d, activation: relu}}, {dense: {units: %[2]d, activation: relu}}, {dense: {units: 4, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: 0.00001}
batch: {global: 4, microbatch: 2}
epochs: 1
steps_per_epoch: %d
%s
`, features, b.units, steps, more), 0o644)
}

var size = regexp.MustCompile(`([0-9.]+) ([MG])B`)

func (b *bench) estimate(ctx context.Context) error {
	if err := b.writeJob(1, ""); err != nil {
		return err
	}
	out, err := b.command(ctx, "job", "show", "--summary", "job.yaml").CombinedOutput()
	_, line, _ := strings.Cut(string(out), "memory: ")
	for _, m := range size.FindAllStringSubmatch(line, 3) {
		x, _ := strconv.ParseFloat(m[1], 64) // the pattern has checked it
		b.estimates = append(b.estimates, x*map[string]float64{"M": 1e6, "G": 1e9}[m[2]])
	}
	if err != nil || len(b.estimates) != 3 {
		return fmt.Errorf("job show --summary printed no three estimates: %v\n%s", err, out)
	}
	return nil
}

const checkpoints = "checkpoint: {every_steps: 4, keep: 1}"

func (b *bench) alone(ctx context.Context) error {
	if err := b.writeJob(10, checkpoints); err != nil {
		return err
	}
	return b.finish(b.start(ctx, "a"), "alone", b.estimates[0])
}

func (b *bench) pair(ctx context.Context) error {
	if err := b.writeJob(14, checkpoints); err != nil {
		return err
	}
	first := b.start(ctx, "a", "--expect", "2", "--expect-for", "5m")
	second := b.start(ctx, "b", "--expect", "2", "--expect-for", "5m", "--join", address("a"))
	return errors.Join(b.finish(first, "first of two", b.estimates[1]), b.finish(second, "second of two", b.estimates[1]))
}

// join adds a node after the first checkpoint of another, and stops both after the first checkpoint of the new one.
func (b *bench) join(ctx context.Context) error {
	if err := b.writeJob(1000, checkpoints); err != nil {
		return err
	}
	donor := b.start(ctx, "a")
	donor.awaitCheckpoint()
	joining := b.start(ctx, "b", "--join", address("a"))
	joining.awaitCheckpoint()
	donor.stop()
	joining.stop()
	return errors.Join(b.finish(donor, "donor", b.estimates[1]), b.finish(joining, "joining", b.estimates[1]))
}

// lora trains adapters for the result of another run, and keeps 20 checkpoints.
func (b *bench) lora(ctx context.Context) error {
	if err := b.writeJob(1, ""); err != nil {
		return err
	}
	if err := b.start(ctx, "a").wait(); err != nil {
		return err
	}
	if err := b.writeJob(200, "checkpoint: {every_steps: 10, keep: 20}\nweights: {from: runs/a}\nlora: {rank: 8, layers: [dense, dense_1]}"); err != nil {
		return err
	}
	if err := b.finish(b.start(ctx, "b"), "LoRA, alone", math.NaN()); err != nil {
		return err
	}
	bytes, count := int64(0), 0
	err := filepath.Walk(filepath.Join(b.dir, "runs", "b"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += info.Size()
			count += strings.Count(info.Name(), "manifest.json")
		}
		return err
	})
	fmt.Printf("\nThe LoRA run has %d checkpoints in %.0f MB, %.2f times its base model.\n", count, float64(bytes)/1e6, float64(bytes)/4/b.params())
	return err
}

var pause = regexp.MustCompile(`training paused ([0-9.]+) s`)

// finish waits for a node and prints its row.
func (b *bench) finish(n *node, title string, estimate float64) error {
	if err := n.wait(); err != nil {
		return err
	}
	var pauses []string
	for _, m := range pause.FindAllStringSubmatch(n.log.String(), -1) {
		pauses = append(pauses, m[1])
	}
	peak, ratio := n.peakBytes(), ""
	if !math.IsNaN(estimate) {
		ratio = fmt.Sprintf("%.2f", estimate/peak)
	}
	fmt.Printf("| %s | %.0f | %.1f | %s | %s |\n", title, peak/1e6, peak/b.params(), ratio, strings.Join(pauses, ", "))
	return nil
}

// Package memory measures the peak memory of nodes that train a large model with Adam, and the disk space of a LoRA run. Each node is a
// process with one thread, and a step has two microbatches.
//
// Such a step leaves pages untouched that the estimate has to count. The LoRA job does not set checkpoint.shared_base.
package memory

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// Command is the benchmark. By default it needs 8 GB of memory and 6 GB of disk space.
var Command = harness.Command[Result]{
	Name: "memory", Summary: "peak memory and pauses of nodes with a large model: alone, in a pair, in a join, and with LoRA",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		b := &bench{}
		b.dlnode.Flag(flags)
		harness.Count(flags, &b.millions, "millions", 100, "`number` of parameters, in millions")
		harness.List(flags, &b.only, "only", "alone,pair,join,lora", "`measurements` to make", harness.OneOf("alone", "pair", "join", "lora"))
		return b.measure
	},
}

// Result is the result of Command.
type Result struct {
	Params      float64
	Nodes       []Node
	Checkpoints int     // of the LoRA run; 0 if there was none
	Disk        float64 // bytes of its directory
}

// Node is what a process has needed.
type Node struct {
	Role           string
	Peak, Estimate float64   // bytes; the estimate is 0 if there is none
	Pauses         []float64 // seconds for which training waited for a checkpoint
}

// Tables returns a row for each node.
func (r Result) Tables() []*table.Table {
	t := table.New("node", "peak memory, MB", "bytes per parameter", "estimate / peak", "pauses, s")
	for _, n := range r.Nodes {
		var ratio string
		if n.Estimate > 0 {
			ratio = table.Fixed(n.Estimate/n.Peak, 2)
		}
		var pauses []string
		for _, seconds := range n.Pauses {
			pauses = append(pauses, table.Fixed(seconds, 1))
		}
		t.Add(n.Role, table.Fixed(n.Peak/1e6, 0), table.Fixed(n.Peak/r.Params, 1), ratio, strings.Join(pauses, ", "))
	}
	if r.Checkpoints > 0 {
		t.Below = fmt.Sprintf("The LoRA run has %d checkpoints in %.0f MB, %.2f times its base model.", r.Checkpoints, r.Disk/1e6, r.Disk/4/r.Params)
	}
	return []*table.Table{t}
}

// bench is a model of three dense layers, and where it is trained.
type bench struct {
	*harness.Env
	dlnode   harness.Program
	millions int
	only     []string

	units     int
	estimates []float64       // bytes, from job show --summary: alone, two nodes, a larger cluster
	open      harness.Closers // the nodes
	result    Result
}

const features = 1000

func (b *bench) measure(ctx context.Context, env *harness.Env) (_ Result, err error) {
	defer b.open.Close(&err)
	b.Env, b.units = env, int(math.Sqrt(float64(b.millions)*1e6+features*features/4)-features/2)
	b.result.Params = float64((features+1+b.units+1+4)*b.units + 4)
	if err := b.dlnode.Build(ctx, "dlnode"); err != nil {
		return b.result, err
	}
	if err := b.estimate(ctx); err != nil {
		return b.result, err
	}
	all := map[string]func(context.Context) error{"alone": b.alone, "pair": b.pair, "join": b.join, "lora": b.lora}
	for _, name := range b.only {
		harness.Progress("%s", name)
		if err := errors.Join(os.RemoveAll(b.Path("runs")), all[name](ctx)); err != nil {
			return b.result, fmt.Errorf("%s: %w", name, err)
		}
	}
	return b.result, nil
}

// writeJob writes job.yaml, for a run of some steps with further fields.
func (b *bench) writeJob(steps int, more string) error {
	return b.Write("job.yaml", `
data: {synthetic: {samples: 64, test_samples: 4, features: %d, classes: 4}}
model: [{dense: {units: %d, activation: relu}}, {dense: {units: %[2]d, activation: relu}}, {dense: {units: 4, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: 0.00001}
batch: {global: 4, microbatch: 2}
epochs: 1
steps_per_epoch: %d
%s
`, features, b.units, steps, more)
}

var size = regexp.MustCompile(`([0-9.]+) ([MG])B`)

// estimate reads the estimates as a user sees them.
func (b *bench) estimate(ctx context.Context) error {
	if err := b.writeJob(1, ""); err != nil {
		return err
	}
	var out strings.Builder
	c := b.dlnode.Command("job", "show", "--summary", b.Path("job.yaml"))
	c.Stdout = &out
	if _, err := b.Run(ctx, c, nil); err != nil {
		return err
	}
	_, line, _ := strings.Cut(out.String(), "memory: ")
	for _, m := range size.FindAllStringSubmatch(line, 3) {
		x, _ := strconv.ParseFloat(m[1], 64) // the pattern has checked it
		b.estimates = append(b.estimates, x*map[string]float64{"M": 1e6, "G": 1e9}[m[2]])
	}
	if len(b.estimates) != 3 {
		return fmt.Errorf("job show --summary printed no three estimates:\n%s", &out)
	}
	return nil
}

const checkpoints = "checkpoint: {every_steps: 4, keep: 1}"

// start writes a job and starts its first node.
func (b *bench) start(ctx context.Context, name string, expect, steps int, more string) (p *rig.Process, gossip string, err error) {
	if err := b.writeJob(steps, more); err != nil {
		return nil, "", err
	}
	return b.add(ctx, name, expect)
}

// add starts a node of the current job.
func (b *bench) add(ctx context.Context, name string, expect int, join ...string) (p *rig.Process, gossip string, err error) {
	return harness.OnLoopback(ctx, rig.Node{
		Name: name, Dir: b.Path("runs"), Program: string(b.dlnode), Job: b.Path("job.yaml"), Expect: expect, Join: join,
		Env: []string{"DLNODE_DATA=" + b.Path("cache")},
	}, &b.open)
}

func (b *bench) alone(ctx context.Context) error {
	p, _, err := b.start(ctx, "a", 0, 10, checkpoints)
	if err != nil {
		return err
	}
	return b.finish(ctx, p, "alone", b.estimates[0])
}

func (b *bench) pair(ctx context.Context) error {
	first, gossip, err := b.start(ctx, "a", 2, 14, checkpoints)
	if err != nil {
		return err
	}
	second, _, err := b.add(ctx, "b", 2, gossip)
	if err != nil {
		return err
	}
	return errors.Join(b.finish(ctx, first, "first of two", b.estimates[1]), b.finish(ctx, second, "second of two", b.estimates[1]))
}

// join adds a node after the first checkpoint of another, and stops both after the first checkpoint of the new one.
func (b *bench) join(ctx context.Context) error {
	saved := func(o rig.Output) bool {
		return slices.ContainsFunc(o.Events, func(e train.Event) bool { return e.Kind == string(report.EventCheckpoint) })
	}
	donor, gossip, err := b.start(ctx, "a", 0, 100_000, checkpoints)
	if err != nil {
		return err
	}
	if err := donor.Await(ctx, saved); err != nil {
		return err
	}
	joining, _, err := b.add(ctx, "b", 0, gossip)
	if err != nil {
		return err
	}
	if err := errors.Join(joining.Await(ctx, saved), donor.Signal(syscall.SIGTERM), joining.Signal(syscall.SIGTERM)); err != nil {
		return err
	}
	return errors.Join(b.finish(ctx, donor, "donor", b.estimates[1]), b.finish(ctx, joining, "joining", b.estimates[1]))
}

// lora trains adapters for the result of another run, and keeps 20 checkpoints.
func (b *bench) lora(ctx context.Context) error {
	base, _, err := b.start(ctx, "a", 0, 1, "")
	if err != nil {
		return err
	}
	if err := base.Wait(ctx); err != nil {
		return err
	}
	p, _, err := b.start(ctx, "b", 0, 200,
		fmt.Sprintf("checkpoint: {every_steps: 10, keep: 20}\nweights: {from: %q}\nlora: {rank: 8, layers: [dense, dense_1]}", b.Path("runs/a")))
	if err != nil {
		return err
	}
	if err := b.finish(ctx, p, "LoRA, alone", 0); err != nil {
		return err
	}
	return filepath.Walk(b.Path("runs/b"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			b.result.Disk += float64(info.Size())
			b.result.Checkpoints += strings.Count(info.Name(), "manifest.json")
		}
		return err
	})
}

// finish waits for a node and records it.
func (b *bench) finish(ctx context.Context, p *rig.Process, role string, estimate float64) error {
	if err := p.Wait(ctx); err != nil {
		return err
	}
	n := Node{Role: role, Peak: float64(p.PeakRSS()), Estimate: estimate}
	for _, e := range p.Output().Events {
		if e.Kind == string(report.EventCheckpointPause) {
			n.Pauses = append(n.Pauses, e.Millis/1000)
		}
	}
	b.result.Nodes = append(b.result.Nodes, n)
	return nil
}

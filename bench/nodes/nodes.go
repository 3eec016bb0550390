// Package nodes measures real nodes on a model so small that only the overhead of the cluster remains: what a step costs each node as the
// cluster grows, and how long the cluster pauses when nodes fail.
package nodes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
)

// jobText has 128 units of work, so that every node trains. The arguments are the number of epochs of 50 steps, and the sync section.
const jobText = `name: nodes
data: {synthetic: {samples: 6400, features: 16, classes: 4}}
model:
  - dense: {units: 32, activation: relu}
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.001}}
batch: {global: 128, microbatch: 1}
epochs: %d
%s
`

// schemes are the jobs to measure. A round of local steps is one update.
var schemes = map[string]struct {
	sync   string
	epochs int
}{
	"exact": {"", 3},
	"local": {"sync: {virtual_workers: 128, local_steps: 4}", 12},
}

// Command starts each node in a network namespace. Then it kills a quarter of them at once, and compares the final model with that of a
// single node.
var Command = harness.Command[Result]{
	Name: "nodes", Summary: "the overhead of a step on 16 to 128 nodes, and the pause when a quarter of them is killed (needs root)",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		g := &growth{}
		g.dlnode.Flag(flags)
		harness.List(flags, &g.sizes, "n", "16,32,64,128", "`numbers` of nodes", harness.Positive)
		harness.List(flags, &g.schemes, "steps", "exact,local", "`kinds` of steps", harness.OneOf("exact", "local"))
		return g.measure
	},
}

// Result is the result of Command.
type Result []Row

// Row is a run. CPU, Messages and Bytes are those of the mean node in one update. Messages are counted as write calls, which includes those
// for the journal and for flow control.
type Row struct {
	Scheme                   string
	Nodes                    int
	Form, Update, CPU, Pause time.Duration
	Messages, Bytes          float64
	Lost                     int    // healthy nodes
	Model                    string // SHA-256
}

// Tables returns a row for each run.
func (rows Result) Tables() []*table.Table {
	t := table.New("steps", "nodes", "time to form", "update", "CPU time", "messages", "bytes", "pause, a quarter killed", "healthy nodes lost")
	for _, r := range rows {
		t.Add(r.Scheme, r.Nodes, table.Seconds(r.Form, 1), table.Millis(r.Update, 1), table.Millis(r.CPU, 2), table.Fixed(r.Messages, 1),
			table.Fixed(r.Bytes/1e3, 1)+" kB", table.Seconds(r.Pause, 2), r.Lost)
	}
	return []*table.Table{t}
}

// growth holds the flags of Command.
type growth struct {
	*harness.Env
	dlnode  harness.Program
	sizes   []int
	schemes []string
}

func (g *growth) measure(ctx context.Context, env *harness.Env) (rows Result, err error) {
	if g.Env = env; slices.ContainsFunc(g.sizes, func(n int) bool { return n < 2 || n > 128 }) {
		return nil, errors.New("-n: want numbers from 2 to 128")
	}
	if err := g.dlnode.Build(ctx, "dlnode"); err != nil {
		return nil, err
	}
	for _, name := range g.schemes {
		if err := g.Write("job.yaml", jobText, schemes[name].epochs, schemes[name].sync); err != nil {
			return rows, err
		}
		want := ""
		for _, n := range append([]int{1}, g.sizes...) {
			harness.Progress("%s steps, %d nodes", name, n)
			r := Row{Scheme: name, Nodes: n}
			switch err := g.train(ctx, &r); {
			case err != nil:
				return rows, fmt.Errorf("%s steps on %d nodes: %w", name, n, err)
			case n == 1:
				want = r.Model
			case r.Model != want:
				return rows, fmt.Errorf("%s steps on %d nodes: the model is %s, but that of one node is %s", name, n, r.Model, want)
			default:
				rows = append(rows, r)
			}
		}
	}
	return rows, nil
}

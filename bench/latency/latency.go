// Package latency measures how long package infer takes to predict some rows of a table, beside ONNX Runtime.
//
// Both run on one thread, and get the same rows as strings. ONNX Runtime is called from Python. It is timed on prepared
// tensors, and with examples/onnx/predict.py, which prepares them.
package latency

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

//go:embed peer.py
var peerScript string

// Command is the subcommand latency.
var Command = harness.Command[Result]{
	Name: "latency", Args: "RUN PARQUET", Summary: "latency of package infer on rows of a table, beside ONNX Runtime",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		var c config
		c.program.Flag(flags)
		flags.StringVar(&c.python, "python", "python3", "`interpreter` with onnxruntime, xxhash and pyarrow")
		harness.List(flags, &c.sizes, "rows", "1,500", "`numbers` of rows in a call", harness.Positive)
		harness.Count(flags, &c.calls, "calls", 500, "`number` of calls, whose median time counts")
		return c.measure
	},
}

type config struct {
	program harness.Program
	python  string
	sizes   []int
	calls   int
}

// Result holds the median time of a call for each number of rows.
type Result []struct {
	Rows                    int
	Infer, Runtime, Program time.Duration
}

// Tables implements [harness.Result].
func (r Result) Tables() []*table.Table {
	t := table.New("rows", "`infer`, from rows", "ONNX Runtime, from tensors", "ONNX Runtime, from rows in Python")
	for _, one := range r {
		t.Add(one.Rows, table.Millis(one.Infer, 3), table.Millis(one.Runtime, 3), table.Millis(one.Program, 3))
	}
	return []*table.Table{t}
}

// peerResult is what peer.py prints.
type peerResult struct {
	Rows    []infer.Row
	Outputs [][]float32
	Times   Result // without Rows and Infer
}

func (c *config) measure(ctx context.Context, env *harness.Env) (Result, error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	model, err := infer.LoadContext(ctx, env.Args[0])
	if err != nil {
		return nil, err
	}
	peer, err := c.runPeer(ctx, env)
	if err != nil {
		return nil, err
	}
	var inputs []infer.Input
	for _, row := range peer.Rows {
		inputs = append(inputs, row)
	}
	if err := compare(ctx, model, inputs, peer.Outputs); err != nil {
		return nil, err
	}
	for i, size := range c.sizes {
		one := &peer.Times[i]
		one.Rows = min(size, len(inputs))
		if one.Infer, err = c.medianTime(ctx, model, inputs[:one.Rows]); err != nil {
			return nil, err
		}
	}
	return peer.Times, nil
}

// runPeer exports the run, and times it in ONNX Runtime.
func (c *config) runPeer(ctx context.Context, env *harness.Env) (peer peerResult, err error) {
	root, err := harness.Sources(ctx)
	run, runErr := filepath.Abs(env.Args[0])
	data, dataErr := filepath.Abs(env.Args[1])
	if err := errors.Join(err, runErr, dataErr, c.program.Build(ctx, "dlnode")); err != nil {
		return peer, err
	}
	if _, err := env.Run(ctx, c.program.Command("export", run, env.Path("clicks.onnx")), nil); err != nil {
		return peer, err
	}
	args := []string{filepath.Join(root, "examples/onnx/predict.py"), env.Dir, data, strconv.Itoa(c.calls)}
	for _, size := range c.sizes {
		args = append(args, strconv.Itoa(size))
	}
	_, err = env.Run(ctx, harness.Python(c.python, "onnxruntime", peerScript, args...), &peer)
	return peer, err
}

// compare returns an error unless the model predicts the outputs of ONNX Runtime.
func compare(ctx context.Context, model *infer.Model, inputs []infer.Input, want [][]float32) error {
	isClose := func(a, b float32) bool { return math.Abs(float64(a-b)) <= 1e-4*max(1, math.Abs(float64(b))) }
	got, err := model.PredictBatch(ctx, inputs)
	for i, p := range got {
		if !slices.EqualFunc(p.Values, want[i], isClose) {
			return fmt.Errorf("row %d: infer predicts %v, but ONNX Runtime %v", i+1, p.Values, want[i])
		}
	}
	return err
}

func (c *config) medianTime(ctx context.Context, model *infer.Model, inputs []infer.Input) (time.Duration, error) {
	times := make([]time.Duration, c.calls)
	for i := range times {
		began := time.Now()
		if _, err := model.PredictBatch(ctx, inputs); err != nil {
			return 0, err
		}
		times[i] = time.Since(began)
	}
	return rig.Median(times), nil
}

// Package allreduce compares dlnode's all-reduce with those of gloo (PyTorch) and TensorFlow, between two processes of
// this machine.
//
// The sides take turns, and a turn measures all sizes with new processes. dlnode's turn is `dlnode bench allreduce --kinds train`: all that
// a step does between its gradient and the mean.
package allreduce

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

//go:embed gloo.py
var glooScript string

//go:embed tensorflow_ring.py
var tensorflowScript string

// Command is the benchmark.
var Command = harness.Command[Result]{
	Name: "allreduce", Summary: "the all-reduce of a step beside gloo's and TensorFlow's",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		c := &config{}
		c.dlnode.Flag(flags)
		flags.StringVar(&c.other, "beside", "", "another `program` dlnode, which is also measured with TLS")
		flags.StringVar(&c.python, "python", "python3", "`interpreter` with torch")
		flags.StringVar(&c.tensorflow, "tensorflow", "", "`interpreter` with tensorflow (default that of -python)")
		harness.List(flags, &c.kib, "kib", "64,4096,65536", "`sizes` of the vector in KiB, at 4 bytes per element", harness.Positive)
		harness.Count(flags, &c.rounds, "rounds", 5, "`number` of turns of each side")
		flags.Float64Var(&c.seconds, "seconds", 0.5, "measured `seconds` for each size in a turn")
		return c.measure
	},
}

// The sides, as the table names them.
const (
	gloo       = "gloo, TCP"
	tensorflow = "TensorFlow's ring, TCP"
	encrypted  = "dlnode, TLS"
	plain      = "dlnode, TCP"
	memory     = "dlnode, shared memory"
	beside     = "the other dlnode, TLS"
)

var sides = []string{gloo, encrypted, plain, memory, beside, tensorflow}

// Result is the result of Command.
type Result []Row

// Row has the times for one size.
type Row struct {
	KiB    int
	Millis map[string][]float64 // by side: the median time of an all-reduce in each turn
}

// Tables returns one table, with a row for each side that was measured.
func (rows Result) Tables() []*table.Table {
	heads := []string{""}
	for _, r := range rows {
		heads = append(heads, fmt.Sprint(r.KiB, " KiB"), "speedup")
	}
	t := table.New(heads...)
	for _, side := range sides {
		if len(rows) == 0 || rows[0].Millis[side] == nil {
			continue
		}
		cells := []any{side}
		for _, r := range rows {
			cells = append(cells, r.time(side), r.speedup(side))
		}
		t.Add(cells...)
	}
	return []*table.Table{t}
}

// time formats the median of a side's turns.
func (r Row) time(side string) string { return table.Fixed(rig.Median(r.Millis[side]), 2) + " ms" }

// speedup divides gloo's time by that of a side in each round, and formats the median and the range.
func (r Row) speedup(side string) string {
	if side == gloo {
		return ""
	}
	var ratios []float64
	for i, millis := range r.Millis[side] {
		ratios = append(ratios, r.Millis[gloo][i]/millis)
	}
	return fmt.Sprintf("**%.2f** (%.2f–%.2f)", rig.Median(ratios), slices.Min(ratios), slices.Max(ratios))
}

// config holds the flags.
type config struct {
	*harness.Env
	dlnode  harness.Program
	other   string
	python  string
	kib     []int
	rounds  int
	seconds float64

	tensorflow string // its interpreter
}

func (c *config) measure(ctx context.Context, env *harness.Env) (Result, error) {
	c.Env = env
	if err := c.dlnode.Build(ctx, "dlnode"); err != nil {
		return nil, err
	}
	var rows Result
	var sizes []string
	for _, kib := range c.kib {
		rows = append(rows, Row{KiB: kib, Millis: map[string][]float64{}})
		sizes = append(sizes, strconv.Itoa(kib<<10))
	}
	for round := range c.rounds {
		harness.Progress("round %d of %d", round+1, c.rounds)
		for _, side := range sides {
			if side == beside && c.other == "" {
				continue
			}
			measured, err := c.turn(ctx, side, strings.Join(sizes, ","))
			if err != nil {
				return nil, err
			}
			if len(measured.Rows) != len(rows) {
				return nil, fmt.Errorf("%s: got times for %d sizes, want %d", side, len(measured.Rows), len(rows))
			}
			for i, r := range rows {
				r.Millis[side] = append(r.Millis[side], measured.Rows[i].Micros/1000)
			}
		}
	}
	return rows, nil
}

// report is what every side writes as JSON. It has a row for each size.
type report struct {
	Rows []struct {
		Micros   float64 `json:"median_us"`
		Schedule string  `json:"schedule"` // only of dlnode
	}
}

// turn measures one side. sizes are in bytes, separated by commas.
func (c *config) turn(ctx context.Context, side, sizes string) (r report, err error) {
	program, transport := c.dlnode, "tcp"
	switch side {
	case gloo:
		cmd := harness.Python(c.python, "gloo", glooScript, sizes, fmt.Sprint(c.seconds))
		cmd.Env = append(harness.TorchEnv(1), "GLOO_SOCKET_IFNAME=lo")
		_, err = c.Run(ctx, cmd, &r)
		return r, err
	case tensorflow:
		python := cmp.Or(c.tensorflow, c.python)
		cmd := harness.Python(python, "tensorflow", tensorflowScript, sizes, fmt.Sprint(c.seconds))
		cmd.Env = append(harness.TorchEnv(1), "TF_CPP_MIN_LOG_LEVEL=2", "NO_GCE_CHECK=true")
		_, err = c.Run(ctx, cmd, &r)
		return r, err
	case memory:
		transport = "memory"
	case beside:
		program = harness.Program(c.other)
	}
	file := c.Path("dlnode.json")
	cmd := program.Command("bench", "allreduce", "--kinds", "train", "--nodes", "2", "--threads", "1",
		"--transport", transport, "--sizes", sizes, "--rounds", "1", "--time", fmt.Sprintf("%fs", c.seconds),
		fmt.Sprint("--tls=", side == encrypted || side == beside), "--json", file)
	if _, err := c.Run(ctx, cmd, nil); err != nil {
		return r, err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return r, err
	}
	err = json.Unmarshal(text, &r)
	return r, err
}

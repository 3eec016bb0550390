// Package allreduce compares dlnode's all-reduce with that of gloo (PyTorch), between two processes of this machine.
//
// The sides take turns, and a turn measures all sizes with new processes. dlnode's turn is `dlnode bench allreduce --kinds train`: all that
// a step does between its gradient and the mean.
package allreduce

import (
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

// Command is the benchmark.
var Command = harness.Command[Result]{
	Name: "allreduce", Summary: "the all-reduce of a step beside gloo's",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		c := &config{}
		c.dlnode.Flag(flags)
		flags.StringVar(&c.other, "beside", "", "another `program` dlnode, which is also measured over TCP")
		flags.StringVar(&c.python, "python", "python3", "`interpreter` with torch")
		harness.List(flags, &c.kib, "kib", "64,4096,65536", "`sizes` of the vector in KiB, at 4 bytes per element", harness.Positive)
		harness.Count(flags, &c.rounds, "rounds", 5, "`number` of turns of each side")
		flags.Float64Var(&c.seconds, "seconds", 0.5, "measured `seconds` for each size in a turn")
		return c.measure
	},
}

// The sides. tcp and memory are values of dlnode's flag --transport.
const (
	gloo   = "gloo"
	tcp    = "tcp"
	memory = "memory"
	beside = "beside"
)

// Result is the result of Command.
type Result []Row

// Row has the times for one size.
type Row struct {
	KiB    int
	Millis map[string][]float64 // by side: the median time of an all-reduce in each turn
}

// Tables returns one table, with a row for each size.
func (rows Result) Tables() []*table.Table {
	sides := []string{tcp, memory}
	heads := []string{"KiB", "gloo, TCP", "dlnode, TCP", "speedup", "dlnode, shared memory", "speedup"}
	if len(rows) > 0 && rows[0].Millis[beside] != nil {
		sides, heads = append(sides, beside), append(heads, "the other dlnode, TCP", "speedup")
	}
	t := table.New(heads...)
	for _, r := range rows {
		cells := []any{r.KiB, r.time(gloo)}
		for _, side := range sides {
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
	sides := []string{tcp, gloo, memory}
	if c.other != "" {
		sides = append(sides, beside)
	}
	for round := range c.rounds {
		harness.Progress("round %d of %d", round+1, c.rounds)
		for _, side := range sides {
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
	if side == gloo {
		cmd := harness.Python(c.python, gloo, glooScript, sizes, fmt.Sprint(c.seconds))
		cmd.Env = append(harness.TorchEnv(1), "GLOO_SOCKET_IFNAME=lo")
		_, err = c.Run(ctx, cmd, &r)
		return r, err
	}
	file := c.Path(side + ".json")
	program, transport := c.dlnode, side
	if side == beside {
		program, transport = harness.Program(c.other), tcp
	}
	cmd := program.Command("bench", "allreduce", "--kinds", "train", "--nodes", "2", "--threads", "1",
		"--transport", transport, "--sizes", sizes, "--rounds", "1", "--time", fmt.Sprintf("%fs", c.seconds),
		"--json", file)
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

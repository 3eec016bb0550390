// Package allreduce compares dlnode's all-reduce with that of gloo (PyTorch), between processes of this machine.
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
	"io"
	"os"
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
		flags.StringVar(&c.python, "python", "python3", "`interpreter` with torch")
		harness.Count(flags, &c.ranks, "n", 2, "`number` of ranks")
		harness.List(flags, &c.sizes, "kib", "64,4096,65536", "`sizes` of the vector in KiB, 4 bytes an element", harness.Positive)
		harness.Count(flags, &c.rounds, "rounds", 3, "`number` of turns")
		flags.Float64Var(&c.seconds, "seconds", 0.3, "time for each size in a turn")
		return c.measure
	},
}

// Result is the result of Command.
type Result []Row

// Row has the mean milliseconds of an all-reduce of one size, in each turn.
type Row struct {
	KiB        int
	Ours, Gloo []float64
}

// Tables returns a row for each size.
func (rows Result) Tables() []*table.Table {
	t := table.New("size", "train ms", "gloo ms", "gloo/train")
	for _, r := range rows {
		size := fmt.Sprint(r.KiB, " KiB")
		if r.KiB%1024 == 0 {
			size = fmt.Sprint(r.KiB/1024, " MiB")
		}
		t.Add(size, fmt.Sprintf("%.3g", rig.Median(r.Ours)), fmt.Sprintf("%.3g", rig.Median(r.Gloo)), table.Ratios(r.Gloo, r.Ours))
	}
	return []*table.Table{t}
}

// config holds the flags.
type config struct {
	*harness.Env
	dlnode        harness.Program
	python        string
	ranks, rounds int
	sizes         []int
	seconds       float64
}

// timing is what both sides report for a size.
type timing struct {
	Micros float64 `json:"mean_us"`
}

func (c *config) measure(ctx context.Context, env *harness.Env) (Result, error) {
	c.Env = env
	if err := c.dlnode.Build(ctx, "dlnode"); err != nil {
		return nil, err
	}
	rows := make(Result, len(c.sizes))
	var sizes []string
	for i, kib := range c.sizes {
		rows[i].KiB, sizes = kib, append(sizes, strconv.Itoa(kib<<10))
	}
	for range c.rounds {
		ours, err := c.ours(ctx, strings.Join(sizes, ","))
		if err != nil {
			return nil, err
		}
		gloo, err := c.gloo(ctx, strings.Join(sizes, ","))
		if err != nil {
			return nil, err
		}
		if len(ours) != len(rows) || len(gloo) != len(rows) {
			return nil, fmt.Errorf("dlnode has measured %d sizes and gloo %d, want %d", len(ours), len(gloo), len(rows))
		}
		for i, r := range rows {
			rows[i].Ours, rows[i].Gloo = append(r.Ours, ours[i].Micros/1000), append(r.Gloo, gloo[i].Micros/1000)
		}
	}
	return rows, nil
}

func (c *config) ours(ctx context.Context, sizes string) ([]timing, error) {
	file := c.Path("ours.json")
	if _, err := c.Run(ctx, c.dlnode.Command("bench", "allreduce", "-n", strconv.Itoa(c.ranks), "--sizes", sizes, "--rounds", "1",
		"--time", fmt.Sprintf("%gs", c.seconds), "--kinds", "train", "--transport", "memory", "--json", file), nil); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var report struct{ Rows []timing }
	err = json.Unmarshal(text, &report)
	return report.Rows, err
}

func (c *config) gloo(ctx context.Context, sizes string) (timings []timing, err error) {
	var open harness.Closers
	defer open.Close(&err)
	dir, err := os.MkdirTemp(c.Dir, "gloo-")
	if err != nil {
		return nil, err
	}
	rank := func(i int) rig.Command {
		cmd := harness.Python(c.python, fmt.Sprint("gloo's rank ", i), glooScript, sizes, fmt.Sprint(c.seconds), strconv.Itoa(i), strconv.Itoa(c.ranks), dir)
		cmd.Env = []string{"GLOO_SOCKET_IFNAME=lo", "OMP_NUM_THREADS=1", "OPENBLAS_NUM_THREADS=1"}
		return cmd
	}
	for i := 1; i < c.ranks; i++ {
		cmd := rank(i)
		cmd.Stdout = io.Discard
		p, err := c.Start(cmd)
		if err != nil {
			return nil, err
		}
		open = append(open, p)
	}
	_, err = c.Run(ctx, rank(0), &timings)
	return timings, err
}

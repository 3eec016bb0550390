// Package cores computes an upper bound on the speedup of a step on a machine with many cores, without such a machine.
//
// One thread computes a step with the parallel loops that such a machine would have, and times each of their parts. A loop then counts as
// long as its parts take on the threads that it asks for, plus the measured time to hand them over. All else counts in full. The
// bound ignores memory bandwidth, caches that cores do not share, and the all-reduce, so a real machine gains less.
package cores

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// Command is the benchmark.
var Command = harness.Command[Result]{
	Name: "cores", Args: "JOB", Summary: "a bound on the speedup of a step from many cores",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		c := &config{}
		harness.List(flags, &c.cores, "cores", "8,16,64", "`numbers` of cores", harness.Positive)
		harness.Count(flags, &c.units, "units", 1, "`number` of microbatches that the node computes; each gets an equal share of the cores")
		harness.Count(flags, &c.rounds, "rounds", 3, "`number` of repetitions, of which the shortest time of each part counts")
		return c.measure
	},
}

type config struct {
	cores         []int
	units, rounds int
}

// Result is the result of Command.
type Result struct {
	Handover time.Duration
	Rows     []Row
}

// Row is a step on some cores.
type Row struct {
	Cores   int
	Alone   time.Duration // on one thread
	Compute Phase         // the slowest microbatch
	Update  Phase         // the checksums and the optimizer
}

// Phase is a part of a step.
type Phase struct {
	Work, OnCores, Serial time.Duration // time on one thread; time on the cores; the part of OnCores outside all loops
	Loops                 []Loop        // the longest first
}

// Loop holds the sums of the loops that one function begins.
type Loop struct {
	Name          string
	Count, Parts  int
	Work, OnCores time.Duration
}

// Tables returns one table with a row for each number of cores, and a second table with the longest loops for the last
// number.
func (r Result) Tables() []*table.Table {
	steps := table.New("cores", "one thread", "microbatches", "update", "of these, serial", "handover of a part", "bound")
	loops := table.New("loops of", "number", "parts of each", "one after another", "on the cores")
	ms := func(d time.Duration) string { return table.Fixed(1000*d.Seconds(), 1) + " ms" }
	for i, row := range r.Rows {
		c, u := row.Compute, row.Update
		steps.Add(row.Cores, ms(row.Alone), ms(c.OnCores), ms(u.OnCores), ms(c.Serial+u.Serial), r.Handover, table.Fixed(float64(row.Alone)/float64(c.OnCores+u.OnCores), 1))
		for k := 0; i == len(r.Rows)-1 && k < min(len(c.Loops), 24); k++ {
			l := c.Loops[k]
			loops.Add(l.Name, l.Count, l.Parts/l.Count, ms(l.Work), ms(l.OnCores))
		}
	}
	return []*table.Table{steps, loops}
}

func (c *config) measure(ctx context.Context, env *harness.Env) (r Result, err error) {
	j, err := job.Load(env.Args[0])
	if err != nil {
		return r, err
	}
	task, err := run.Loader{Env: dataset.Env{CacheDir: os.Getenv("DLNODE_DATA")}}.Task(ctx, j, nil)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, dataset.Close(task.AllData, task.Test)) }()
	if units := step.UpdateUnits(task, 0); c.units > units {
		return r, fmt.Errorf("-units %d: a step of the job has only %d", c.units, units)
	}
	run, err := step.NewRecomputer(task, nil, 1)
	if err != nil {
		return r, err
	}
	defer run.Close()
	if _, err := run.Compute(ctx); err != nil {
		return r, err
	}
	r.Handover = measureHandover()
	r.Rows, err = c.rows(ctx, run, r.Handover)
	return r, err
}

// rows measures the step that run has computed. The update comes last, since it changes the state.
func (c *config) rows(ctx context.Context, run *step.Solo, handover time.Duration) ([]Row, error) {
	rows := make([]Row, len(c.cores))
	for unit := range c.units {
		phases, err := c.phases(run, c.units, handover, func() error {
			_, err := run.Part(ctx, unit, unit+1)
			return err
		})
		if err != nil {
			return nil, err
		}
		for i, p := range phases {
			if rows[i].Alone += p.Work; p.OnCores > rows[i].Compute.OnCores {
				rows[i].Compute = p
			}
		}
	}
	phases, err := c.phases(run, 1, handover, func() error {
		run.Watch()
		run.Commit()
		return nil
	})
	for i, p := range phases {
		rows[i].Cores, rows[i].Alone, rows[i].Update = c.cores[i], rows[i].Alone+p.Work, p
	}
	return rows, err
}

// phases times f on one thread and on a share of each number of cores, in turns.
func (c *config) phases(run *step.Solo, shares int, handover time.Duration, f func() error) (phases []Phase, err error) {
	machines := []*machine{newMachine(1)}
	for _, cores := range c.cores {
		machines = append(machines, newMachine(max(1, cores/shares)))
	}
	for _, m := range machines {
		defer m.close()
	}
	for range 1 + c.rounds {
		for _, m := range machines {
			step.ShareWith(run, m, m.parallelFor)
			if err := m.repeat(f); err != nil {
				return nil, err
			}
		}
	}
	for _, m := range machines[1:] {
		p := m.best.phase(handover)
		p.Work = min(p.Work, machines[0].best.phase(0).Work) // short pieces escape more interruptions, which must not count as a speedup
		phases = append(phases, p)
	}
	return phases, nil
}

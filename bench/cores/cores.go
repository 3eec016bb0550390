// Package cores estimates the speedup of a step on a machine with many cores, without such a machine.
//
// The bound. One thread computes a step with the parallel loops that such a machine would have, and times each of their
// parts. A loop then counts as long as its parts take on the threads that it asks for, plus the measured time to hand
// them over. All else counts in full. That ignores memory bandwidth, caches that cores do not share, the waits at
// exchanges, and the all-reduce.
//
// The estimate. Two real threads take longer than their bound says. The estimate assumes that this loss grows with the
// share of the operands that another core has written: a half on two cores, and seven eighths on eight. A machine whose
// memory cannot supply all its cores gains less.
package cores

import (
	"context"
	"errors"
	"flag"
	"os"
	"runtime/debug"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// Command is the benchmark.
var Command = harness.Command[Result]{
	Name: "cores", Args: "JOB", Summary: "a bound and an estimate of the speedup of a step from many cores",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		c := &Config{}
		harness.List(flags, &c.Cores, "cores", "8,16,64", "`numbers` of cores", harness.Positive)
		harness.Count(flags, &c.Units, "units", 1, "`number` of microbatches that the node computes")
		harness.Count(flags, &c.Rounds, "rounds", 3, "`number` of repetitions, of which the shortest time counts")
		flags.DurationVar(&c.Duration, "duration", UsualDuration, "minimum duration of the repetitions")
		flags.StringVar(&c.Checkpoints, "checkpoints", "", "for a job with a feed, the `directory` that has feed/")
		return func(ctx context.Context, env *harness.Env) (Result, error) {
			j, err := job.Load(env.Args[0])
			if err != nil {
				return Result{}, err
			}
			return Measure(ctx, j, *c)
		}
	},
}

// UsualDuration outlasts most bursts of load by other guests of a host, which would change an estimate by a fifth.
const UsualDuration = 6 * time.Second

// Config says what Measure times.
type Config struct {
	Cores       []int
	Units       int           // of work, that the machine computes in a step
	Machines    int           // if not 0, Units is the largest share that one among so many gets
	Rounds      int           // repetitions
	Duration    time.Duration // for which the microbatches are repeated at least
	Checkpoints string        // the directory that has the first batches of a feed, in feed/
}

// Measure times the first step of a job. It needs two idle CPUs.
func Measure(ctx context.Context, j *job.Job, c Config) (Result, error) {
	defer debug.FreeOSMemory() // the nodes of a scale model need it next
	return measure(ctx, j, c, measureHandover())
}

func measure(ctx context.Context, j *job.Job, c Config, handover time.Duration) (r Result, err error) {
	task, err := run.Loader{Env: dataset.Env{CacheDir: os.Getenv("DLNODE_DATA")}}.Task(ctx, j, nil)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, dataset.Close(task.AllData, task.Test)) }()
	s := &stopwatch{Config: c, task: task, handover: handover}
	defer s.close()
	return s.measure(ctx)
}

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// AllReduce compares dlnode's all-reduce of a job's gradients with gloo's. Each side has a process on each machine: RunRank, or
// peers/allreduce.py. The links have no latency: delaying the packets of 10 Gbit/s in user space takes more CPU time than is left.
var AllReduce = harness.Command[Exchanges]{
	Name: "cluster-allreduce", Args: "JOB", Summary: "the all-reduce of a job's gradients beside gloo's, on the same scale model (needs root)",
	Flags: func(flags *flag.FlagSet) harness.Measure[Exchanges] {
		c := &exchanger{changes: setFlag(flags)}
		c.machineFlags(flags)
		harness.List(flags, &c.links, "links", "10gbit,1gbit", "`rates` of each machine's link", func(text string) (r rate, err error) {
			err = r.Set(text)
			return r, err
		})
		harness.List(flags, &c.mib, "mib", "4,64", "`sizes` of the vector in MiB, at 4 bytes per element; the gradient is cut or repeated", harness.Positive)
		harness.Count(flags, &c.step, "step", 20, "the `step` whose gradients are summed")
		flags.DurationVar(&c.duration, "duration", 3*time.Second, "minimum duration of a measurement on this computer, at the rate of the link")
		flags.StringVar(&c.python, "python", "python3", "`interpreter` with torch")
		return c.compare
	},
}

// Exchanges is the result of AllReduce.
type Exchanges struct {
	Setting string
	Rows    []Exchange
}

// Exchange has the mean times of an all-reduce on the machines, for one link and size.
type Exchange struct {
	Link         string
	MiB          int
	Ring         time.Duration // what the link takes for the bytes of a float32 ring
	Gloo, Dlnode time.Duration
	Sent         float64 // by dlnode, divided by the bytes of that ring
}

// Tables returns a row for each link and size.
func (r Exchanges) Tables() []*table.Table {
	t := table.New("link", "MiB", "float32 at the link's rate", "gloo", "dlnode", "dlnode's share of the bytes", "speedup")
	t.Above = r.Setting
	for _, e := range r.Rows {
		speedup := table.Bold(table.Fixed(e.Gloo.Seconds()/e.Dlnode.Seconds(), 2))
		t.Add(e.Link, e.MiB, table.Millis(e.Ring, 1), table.Millis(e.Gloo, 1), table.Millis(e.Dlnode, 1), table.Fixed(e.Sent, 2), speedup)
	}
	return []*table.Table{t}
}

// exchanger makes Exchanges.
type exchanger struct {
	model
	changes  jobFile
	links    []rate
	mib      []int
	step     int
	duration time.Duration
	python   string
}

// rankSpec is the argument of a rank's process, as JSON.
type rankSpec struct {
	Rank      int
	Addresses []string // host:port of all ranks
	Dir       string   // in which the turns appear
	Gradients []string // files of float32, one for each microbatch of the rank
	Secret    string   // for TLS, or ""; gloo ignores it
}

// turn asks all ranks for some all-reduces. They wait for the file turnFile, and rank 0 answers with a turnResult in resultFile.
type turn struct{ Elements, Ops int }

// turnResult is rank 0's measurement of a whole turn.
type turnResult struct {
	Seconds float64
	Bytes   float64 // sent; 0 if they are not counted
}

func turnFile(n int) string   { return fmt.Sprintf("turn-%d.json", n) }
func resultFile(n int) string { return fmt.Sprintf("result-%d.json", n) }

func (c *exchanger) compare(ctx context.Context, env *harness.Env) (result Exchanges, err error) {
	if err := c.resolve(); err != nil {
		return result, err
	}
	if c.machines < 2 || len(c.links) == 0 || len(c.mib) == 0 {
		return result, errors.New("-machines must be at least 2, and -links and -mib must not be empty")
	}
	f, err := readJob(env.Args[0], c.changes)
	if err != nil {
		return result, err
	}
	task, err := f.without("sync").task(ctx)
	if err == nil && task.Job.Weights != nil {
		task, err = run.LoadWeights(task)
	}
	if err != nil {
		return result, err
	}
	gradients, err := c.writeGradients(ctx, task, env)
	if err != nil {
		return result, err
	}
	self, err := os.Executable()
	if err != nil {
		return result, err
	}
	if err := os.CopyFS(env.Path("scripts"), peerFiles); err != nil {
		return result, err
	}
	own, err := c.side(ctx, env, "dlnode", gradients, self, RankFlag)
	if err != nil {
		return result, err
	}
	gloo, err := c.side(ctx, env, "gloo", gradients, c.python, env.Path("scripts/peers/allreduce.py"))
	if err != nil {
		return result, err
	}
	result.Setting = fmt.Sprintf(
		"%d machines of %d cores, %.3g times slower, %s.\n%s: step %d, microbatches on each machine: %d.",
		c.machines, c.cores, c.stretch(), c.encryption(), task.Job.Name, c.step, len(gradients)/c.machines)
	emulated := func(r turnResult) time.Duration { return time.Duration(1e9 * r.Seconds / c.stretch()) }
	for _, link := range c.links {
		for _, mib := range c.mib {
			i := len(result.Rows)
			result.Rows = append(result.Rows, Exchange{link.String(), mib, c.ringTime(link, mib), emulated(gloo[i]), emulated(own[i]), own[i].Bytes / c.ringBytes(mib)})
		}
	}
	return result, nil
}

// ringBytes returns the bytes that a machine sends in a ring all-reduce of float32.
func (c *exchanger) ringBytes(mib int) float64 {
	return 2 * float64(mib<<20) * float64(c.machines-1) / float64(c.machines)
}

func (c *exchanger) ringTime(link rate, mib int) time.Duration {
	return time.Duration(1e9 * 8 * c.ringBytes(mib) / float64(link))
}

// writeGradients trains up to the step, and writes the gradient of each of its microbatches to a file.
func (c *exchanger) writeGradients(ctx context.Context, task *step.Task, env *harness.Env) (files []string, err error) {
	solo, err := step.NewRecomputer(task, nil, 0)
	if err != nil {
		return nil, err
	}
	defer solo.Close()
	next, err := solo.Compute(ctx)
	for err == nil && next.Step < uint64(c.step) {
		solo.Commit()
		next, err = solo.Compute(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("training up to step %d: %w", c.step, err)
	}
	if next.Microbatches%c.machines != 0 {
		return nil, fmt.Errorf("step %d has %d microbatches, want a multiple of the %d machines", c.step, next.Microbatches, c.machines)
	}
	for i := range next.Microbatches {
		grad, err := step.DrillGradient(ctx, solo, i)
		if err != nil {
			return nil, err
		}
		files = append(files, env.Path(fmt.Sprint("gradient-", i)))
		if err := os.WriteFile(files[i], tensors.Bytes(grad), 0o644); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// side starts a program on all machines, and returns the cost of one all-reduce for each link and size.
func (c *exchanger) side(ctx context.Context, env *harness.Env, name string, gradients []string, program ...string) (costs []turnResult, err error) {
	m := c.model
	m.link = slices.Max(c.links)
	err = withMachines(m, env.Dir, func(s *machines) error {
		if err := startRanks(s, name, gradients, program); err != nil {
			return err
		}
		r := &ranks{machines: s}
		if _, err := r.take(ctx, turn{slices.Max(c.mib) << 18, 1}); err != nil { // the ranks start and touch their memory without limits
			return err
		}
		for _, s.link = range c.links {
			if err := s.limit(); err != nil {
				return err
			}
			if _, err := r.take(ctx, turn{slices.Min(c.mib) << 18, 1}); err != nil { // the connections adapt to the link
				return err
			}
			for _, mib := range c.mib {
				harness.Progress("%s: %v, %d MiB", name, s.link, mib)
				ops := math.Ceil(c.duration.Seconds() / c.real(c.ringTime(s.link, mib)).Seconds())
				cost, err := r.take(ctx, turn{mib << 18, max(1, int(ops))})
				if err != nil {
					return err
				}
				costs = append(costs, cost)
			}
		}
		return nil
	})
	return costs, err
}

// startRanks starts a program on each machine, with a rankSpec as its last argument.
func startRanks(s *machines, name string, gradients, program []string) error {
	spec, each := rankSpec{Dir: s.dir, Secret: s.secret()}, len(gradients)/s.machines
	for i := range s.machines {
		spec.Addresses = append(spec.Addresses, s.network.Place(i).Server)
	}
	for i := range s.machines {
		spec.Rank, spec.Gradients = i, gradients[i*each:][:each]
		text, err := json.Marshal(spec)
		if err != nil {
			return err
		}
		c := rig.Command{
			Name: fmt.Sprint(name, " rank ", i), Argv: slices.Concat(s.inGroup(i), s.network.Exec(i), program, []string{string(text)}),
			Env: append(harness.TorchEnv(1), "GLOO_SOCKET_IFNAME=eth0"), Log: filepath.Join(s.dir, fmt.Sprint("rank-", i, ".log")), Stdout: io.Discard,
		}
		if err := s.watch(c.Start()); err != nil {
			return err
		}
	}
	return nil
}

// ranks are machines whose processes wait for turns.
type ranks struct {
	*machines
	turns int // so far
}

// take lets the ranks take a turn, and returns the cost of one of its all-reduces.
func (r *ranks) take(ctx context.Context, t turn) (turnResult, error) {
	r.turns++
	if err := publish(filepath.Join(r.dir, turnFile(r.turns)), t); err != nil {
		return turnResult{}, err
	}
	text, err := r.awaitFile(ctx, resultFile(r.turns))
	if err != nil {
		return turnResult{}, err
	}
	var all turnResult
	err = json.Unmarshal(text, &all)
	return turnResult{all.Seconds / float64(t.Ops), all.Bytes / float64(t.Ops)}, err
}

// publish writes a value as JSON to a file, which appears whole.
func publish(path string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

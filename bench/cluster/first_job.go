package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
)

// FirstJob measures the jobs that dlnode init writes for a table in a bucket, from the start of the processes to their
// exit. The machines have nothing in their caches.
var FirstJob = harness.Command[FirstJobs]{
	Name: "cluster-first-job", Args: "FOLDER TARGET",
	Summary: "the whole first job of a table in a bucket, on one machine and on a scale model of several (needs root)",
	Flags: func(flags *flag.FlagSet) harness.Measure[FirstJobs] {
		f := &firstJobs{}
		f.model.flags(flags)
		flags.BoolVar(&f.together, "together", false, "measure only the cluster")
		return f.measure
	},
}

// FirstJobs is the result of FirstJob. Its times are those of the machines, not of the model.
type FirstJobs struct {
	Model        string
	One, Cluster WholeRun // One is zero with -together
}

// A WholeRun describes a finished run.
type WholeRun struct {
	FirstStep time.Duration // from the start of the processes until that step has ended
	Exit      time.Duration // likewise until the last process has exited
	Steps     uint64
	Scores    string // of the last period or epoch
}

// Tables returns a row for each run.
func (f FirstJobs) Tables() []*table.Table {
	t := table.New("", "first step", "whole run", "speedup", "steps", "last scores")
	t.Above = f.Model + "."
	speedup := ""
	if f.One.Exit > 0 {
		t.Add("one machine", short(f.One.FirstStep), short(f.One.Exit), "", f.One.Steps, f.One.Scores)
		speedup = table.Fixed(Times{f.One.Exit, f.Cluster.Exit}.Speedup(), 2)
	}
	t.Add("cluster", short(f.Cluster.FirstStep), short(f.Cluster.Exit), speedup, f.Cluster.Steps, f.Cluster.Scores)
	return []*table.Table{t}
}

// firstJobs measures FirstJobs.
type firstJobs struct {
	bench
	model
	together bool

	env    *harness.Env
	bucket *bucket
}

func (f *firstJobs) measure(ctx context.Context, env *harness.Env) (r FirstJobs, err error) {
	if err := f.resolve(); err != nil {
		return r, err
	}
	if err := f.prepare(ctx, env); err != nil {
		return r, err
	}
	if f.bucket, err = readBucket(env.Args[0]); err != nil {
		return r, err
	}
	f.env, r.Model = env, f.model.String()
	var planned []string
	if f.machines > 1 { // dlnode init rejects a link for one machine
		planned = []string{"--machines", strconv.Itoa(f.machines), "--link", fmt.Sprintf("%gmbit", f.link/1e6)}
	}
	if r.Cluster, err = f.run(ctx, trial{model: f.model}, planned); err != nil || f.together {
		return r, err
	}
	r.One, err = f.run(ctx, trial{model: f.oneOnEachCPU(), apart: true}, nil)
	return r, err
}

// oneOnEachCPU returns a model for machines that train apart. They keep this computer as busy as the cluster does, but
// finish sooner, since they are fewer.
func (m model) oneOnEachCPU() model {
	if !m.scaled() {
		return m.copies(1)
	}
	return m.copies(min(m.machines, runtime.NumCPU()))
}

// run writes a job with further flags of dlnode init, and measures a trial of it.
func (f *firstJobs) run(ctx context.Context, t trial, flags []string) (r WholeRun, err error) {
	harness.Progress("%v", t.model)
	if t.job, err = f.writeJob(ctx, flags); err != nil {
		return r, err
	}
	caches := filepath.Join(f.dir, "caches")
	err = withMachines(t.model, f.dir, func(s *machines) error {
		for i := range t.machines {
			env, err := f.bucket.serve(&s.open, func(listen func() error) error { return s.network.Do(i, listen) })
			if err != nil {
				return err
			}
			t.env = append(t.env, append(env, "DLNODE_DATA="+filepath.Join(caches, strconv.Itoa(i))))
		}
		if err := s.limit(); err != nil {
			return err
		}
		r, err = f.trainToTheEnd(ctx, s, t)
		return err
	})
	return r, errors.Join(err, os.RemoveAll(caches))
}

// writeJob returns the job of dlnode init.
func (f *firstJobs) writeJob(ctx context.Context, flags []string) (_ jobFile, err error) {
	var open harness.Closers
	defer open.Close(&err)
	env, err := f.bucket.serve(&open, func(listen func() error) error { return listen() })
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(f.dir, "init-")
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "job.yaml")
	cmd := f.program.Command(append([]string{"init", tableURL, "--target", f.env.Args[1], "-o", path}, flags...)...)
	cmd.Env = append(env, "DLNODE_DATA="+dir)
	if _, err := f.env.Run(ctx, cmd, nil); err != nil {
		return nil, err
	}
	return readJob(path, nil)
}

// trainToTheEnd starts the nodes, and waits until all have exited. The result describes the run of the first node.
func (f *firstJobs) trainToTheEnd(ctx context.Context, s *machines, t trial) (r WholeRun, err error) {
	began := time.Now()
	tails, err := f.startNodes(s, t)
	if err != nil {
		return r, err
	}
	awaited := s.processes
	if t.apart {
		awaited = awaited[:1]
	}
	err = s.await(ctx, func() (bool, error) { return !slices.ContainsFunc(awaited, (*rig.Process).Running), nil })
	if err != nil {
		return r, err
	}
	r.Exit = time.Duration(float64(time.Since(began)) / t.stretch())
	for _, p := range awaited {
		if err := p.Wait(ctx); err != nil {
			return r, err
		}
	}

	var l timeline
	if err := tails[0].Next(l.add); err != nil {
		return r, err
	}
	updates, result := spansOf(l.spans(), step.Update, 0), s.processes[0].Output().Result
	if len(updates) == 0 || result == nil || !result.Finished {
		return r, errors.New("the run has not finished; -keep keeps its logs")
	}
	r.FirstStep, r.Steps, r.Scores = updates[0].end.Sub(began), result.Step, lastScores(result)
	if t.apart {
		return r, nil
	}
	return r, allTrained(t.model, updates)
}

// lastScores formats the last validation of a finished run.
func lastScores(r *report.Result) string {
	var scores []string
	for i, value := range r.History[len(r.History)-1].Validation {
		if name := r.Scalars[i]; name == "loss" || name == "auc" {
			scores = append(scores, fmt.Sprintf("%s %.4f", name, float64(value)))
		}
	}
	return strings.Join(scores, ", ")
}

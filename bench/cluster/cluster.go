// Package cluster measures real nodes in a scale model of a cluster: N machines of 8 cores on a switch.
//
// A node is `dlnode run` with one thread, in a network namespace and a cgroup that gives it a share of a CPU. Package
// cores estimates the gain of a machine: how many times as fast as one thread its cores compute its part of a step.
//
// If 0.2 CPUs stand for a gain of 6, the model is 30 times slower than the machines. So its links are 30 times slower,
// their latency is 30 times longer, and the nodes' clock runs 30 times slower, with all their timeouts. The times in
// the nodes' journals are then those of the machines. ../README.md says what the model leaves out.
package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// Command compares a cluster with one of its machines.
var Command = harness.Command[Comparison]{
	Name: "cluster", Args: "JOB", Summary: "a job on a scale model of several machines beside one machine (needs root)",
	Flags: func(flags *flag.FlagSet) harness.Measure[Comparison] {
		c := &comparer{job: setFlag(flags), oneFields: jobFile{}}
		c.flags(flags)
		harness.List(flags, &c.steps, "steps", "", "show the time of the run at these `steps` (default its last)", func(s string) (uint64, error) {
			return strconv.ParseUint(s, 10, 64)
		})
		flags.Uint64Var(&c.kill, "kill", 0, "with -mode whole, kill the first machine after this `step`")
		flags.StringVar(&c.mode, "mode", "window", "window: compute the time of the run from a part of it; whole: measure the run, up to -steps;\n"+
			"standby: let nodes go on standby, and measure the steps after that; alone, together: a window of only one machine, or only the cluster;\n"+
			"start: measure the time until all machines have the model and the data, which all but the first copy with dlnode join")
		return c.compare
	},
}

// comparer makes a Comparison.
type comparer struct {
	bench
	model
	mode        string
	job, oneJob jobFile // of the cluster, and of one machine
	oneFields   jobFile // replace those of oneJob
	oneGain     float64 // as model.gain
	oneCopies   int     // machines that measure oneJob at the same time; 0 is all
	kill        uint64
	steps       []uint64 // at which the time of the run is shown

	task   *step.Task
	one    window // of one machine without sync
	result Comparison
}

// flags defines the flags that all comparisons have.
func (c *comparer) flags(flags *flag.FlagSet) {
	c.bench.flags(flags)
	c.model.flags(flags)
	flags.Var(c.oneFields, "set-alone", "top-level `fields` of one machine's job; "+
		"with another batch size, its steps are converted to the same samples")
	flags.Float64Var(&c.oneGain, "gain-alone", 0, "like -gain, for one machine")
	flags.IntVar(&c.oneCopies, "copies", 0, "`number` of nodes that measure one machine at once (default -machines)")
	flags.BoolVar(&c.isBeside, "beside", false, "measure one machine during the cluster's window, under the same load")
}

func (c *comparer) modes() map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"window": c.window, "whole": c.whole, "standby": c.free,
		"alone": c.onlyAlone, "together": c.window, "start": c.start,
	}
}

// resolve checks the flags.
func (c *comparer) resolve() error {
	switch {
	case c.modes()[c.mode] == nil || slices.Contains(c.steps, 0):
		return errors.New("-mode must be window, whole, standby, alone, together or start, and -steps at least 1")
	case c.kill > 0 && (c.mode != "whole" || c.machines < 2):
		return errors.New("-kill needs -mode whole and at least two machines")
	case c.mode == "start" && !c.tls:
		return errors.New("-mode start needs TLS, since the machines join with a secret")
	case c.isBeside && (c.mode != "window" || c.oneCopies > 0):
		return errors.New("-beside needs -mode window, and no -copies")
	case c.oneGain < 0 || c.oneCopies < 0 || c.oneCopies > c.machines:
		return errors.New("-gain-alone must be above 0, and -copies 1 to -machines")
	}
	return c.model.resolve()
}

func (c *comparer) compare(ctx context.Context, env *harness.Env) (_ Comparison, err error) {
	if err := c.resolve(); err != nil {
		return c.result, err
	}
	if c.job, err = readJob(env.Args[0], c.job); err != nil {
		return c.result, err
	}
	c.oneJob = c.job.without("sync")
	if err := c.prepare(ctx, env); err != nil {
		return c.result, err
	}
	err = c.compareJobs(ctx)
	return c.result, err
}

// compareJobs measures job and oneJob, whose data is stored.
func (c *comparer) compareJobs(ctx context.Context) (err error) {
	c.oneJob = maps.Clone(c.oneJob)
	maps.Copy(c.oneJob, c.oneFields)
	if c.task, err = c.job.task(ctx); err != nil {
		return err
	}
	if len(c.steps) == 0 {
		c.steps = []uint64{c.task.TotalSteps()}
	}
	if last := slices.Max(c.steps); last > c.task.TotalSteps() {
		return fmt.Errorf("-steps has %d, but the job ends with step %d", last, c.task.TotalSteps())
	}
	if err := c.measureGains(ctx, side{job: c.oneJob}, side{job: c.job}); err != nil {
		return err
	}
	c.describeSetting(c.task.Job)
	if c.hasBaseline() && !c.isBeside {
		if err := c.measureOne(ctx); err != nil {
			return fmt.Errorf("one machine: %w", err)
		}
	}
	return c.modes()[c.mode](ctx)
}

func (c *comparer) hasBaseline() bool { return c.mode != "start" && c.mode != "together" }

// measureGains finds the gains that the flags have not given, for the sides that the mode measures.
func (c *comparer) measureGains(ctx context.Context, one, many side) error {
	rounds := 3
	if c.brief {
		rounds = 2
	}
	if c.hasBaseline() {
		m := c.oneModel().copies(1)
		about, err := m.measureGain(ctx, one, rounds)
		if err != nil {
			return err
		}
		c.oneGain = m.gain
		c.note("One machine %s.", about)
	}
	if c.mode != "alone" {
		about, err := c.measureGain(ctx, many, rounds)
		if err != nil {
			return err
		}
		c.note("A machine of the cluster, with its share, %s.", about)
	}
	c.result.Gains = Gains{c.oneGain, c.gain}
	return nil
}

func (c *comparer) describeSetting(j *job.Job) {
	c.result.Speeds = c.speeds()
	if c.mode == "alone" {
		c.note("%v.", c.oneModel())
	} else {
		c.note("%v.", c.model)
	}
	c.note("%s: %s.", j.Name, describeUpdate(j))
}

// oneModel returns the model in which one machine is measured.
func (c *comparer) oneModel() model {
	m := c.model
	if c.oneCopies > 0 {
		m = m.copies(c.oneCopies)
	}
	m.gain = c.oneGain
	return m
}

// loneModel returns the model of one machine that has no copies. It keeps the share of the cluster's nodes, since a
// smaller share has longer pauses, after which the caches are colder.
func (c *comparer) loneModel() model {
	m := c.oneModel().copies(1)
	m.share = c.share
	return m
}

// measureOne measures one machine.
func (c *comparer) measureOne(ctx context.Context) error {
	j, err := c.oneJob.parse()
	if err != nil {
		return err
	}
	w, err := c.alone(ctx, c.oneModel(), c.oneJob)
	if err == nil {
		c.setOne(w, j)
	}
	return err
}

// setOne records the window of one machine and its job. Its step stands for as many samples as a step of the cluster.
func (c *comparer) setOne(w window, j *job.Job) {
	c.one = w
	c.one.step = forSamples(c.one.step, j, c.task.Job)
	c.result.Step.One, c.result.Evaluation.One = c.one.step, c.one.evaluation
	c.note("One machine without sync, global batch %d: %s.", j.Batch.Global, describe(c.one.full))
}

// forSamples converts the time of a step of one job to the number of samples in a step of another.
func forSamples(took time.Duration, of, to *job.Job) time.Duration {
	return took * time.Duration(to.Batch.Global) / time.Duration(of.Batch.Global)
}

func (c *comparer) note(format string, args ...any) {
	c.result.Notes = append(c.result.Notes, fmt.Sprintf(format, args...))
}

// addRun records the cluster's time for so many steps, beside the computed time of one machine.
func (c *comparer) addRun(steps uint64, training, evaluating time.Duration) {
	oneTraining, oneEvaluating := c.one.run(schedule{func(uint64) uint64 { return 1 }, c.task.StepsPerEpoch()}, steps)
	c.result.Runs = append(c.result.Runs, Run{steps, Times{oneTraining, training}, Times{oneEvaluating, evaluating}})
}

// onlyAlone leaves the cluster's times zero.
func (c *comparer) onlyAlone(context.Context) error {
	for _, n := range c.steps {
		c.addRun(n, 0, 0)
	}
	return nil
}

func (c *comparer) measureCluster(ctx context.Context) (window, error) {
	if c.isBeside {
		return c.measureBeside(ctx)
	}
	return c.measure(ctx, trial{model: c.model, job: c.job}, warmUpCluster, shortRounds)
}

// window measures a part of a run, and computes the time of the whole from it.
func (c *comparer) window(ctx context.Context) error {
	w, err := c.measureCluster(ctx)
	if err != nil {
		return err
	}
	c.note("Cluster: %s. Busy: %s.", describe(w.full), w.busy)
	if len(w.short) > 0 {
		c.note("Before these, %s. So a step takes %s, and a round adds %s.", describe(w.short), short(w.step), short(w.overhead))
	}
	r := &c.result
	r.Step.Cluster, r.Evaluation.Cluster, r.LocalStep, r.RoundEnd = perStep(w.full), w.evaluation, w.step, w.overhead
	order := schedule{func(first uint64) uint64 { return step.UpdateSteps(c.task, first) }, c.task.StepsPerEpoch()}
	for _, n := range c.steps {
		training, evaluating := w.run(order, n)
		c.addRun(n, training, evaluating)
	}
	return nil
}

// whole measures the run itself, until it ends or has done the last of the steps.
func (c *comparer) whole(ctx context.Context) error {
	timelines, err := c.train(ctx, trial{model: c.model, job: c.job, kill: c.kill, enough: func(l *timeline) bool {
		return len(spansOf(l.spans(), step.Update, slices.Max(c.steps))) > 0 // so the evaluation before it is there
	}})
	if err != nil {
		return err
	}
	all := timelines[0].spans()
	if err := c.checkWorlds(all); err != nil {
		return err
	}
	c.result.Whole = true
	if l := timelines[0]; !l.based.IsZero() {
		c.result.Base.Cluster = l.based.Sub(l.started)
	}
	if updates := spansOf(all, step.Update, 0); timelines[0].finished {
		c.result.End.Cluster = all[len(all)-1].end.Sub(updates[len(updates)-1].end)
	}
	c.note("Cluster: %s.", describe(spansOf(all, step.Update, 0)))
	for _, n := range c.steps {
		c.addRun(until(all, n))
	}
	for _, e := range timelines[0].epochs {
		_, training, evaluating := until(all, e.Step)
		c.result.Epochs = append(c.result.Epochs, Epoch{e.Step, training + evaluating, e.Values})
	}
	return nil
}

// checkWorlds returns an error unless all machines have trained, or all that were not killed.
func (c *comparer) checkWorlds(all []span) error {
	lost := slices.IndexFunc(all, func(s span) bool { return s.world < c.machines })
	if c.kill == 0 || lost < 0 || all[lost].step <= c.kill {
		return allTrained(c.model, all)
	}
	c.note("The first machine was killed, and the others computed step %d in %s.", all[lost].step, short(all[lost].took))
	fewer := c.model
	fewer.machines--
	return allTrained(fewer, all[lost:])
}

// start measures how long the machines take to prepare the data and the model, and to copy them.
func (c *comparer) start(ctx context.Context) (err error) {
	c.result.Start, err = c.coldStart(ctx, c.model, c.job)
	return err
}

// free measures a cluster that may put nodes on standby.
func (c *comparer) free(ctx context.Context) error {
	chosen, err := c.standby(ctx, c.model, c.job)
	if err != nil {
		return err
	}
	c.note("Cluster: %v.", chosen)
	c.result.Step.Cluster, c.result.Choice = chosen.Step, &chosen
	return nil
}

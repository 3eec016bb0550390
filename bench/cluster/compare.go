package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
)

// comparison compares a cluster with one of its machines, for a job.
type comparison struct {
	*bench
	model
	job   jobFile
	task  *step.Task
	steps []uint64 // at which the time of the run is shown
	one   window   // of one machine without sync
}

// newComparison measures one machine. Without steps, the time of the run is shown at the job's last step.
func newComparison(ctx context.Context, b *bench, m model, f jobFile, steps []uint64) (c *comparison, err error) {
	c = &comparison{bench: b, model: m, job: f, steps: steps}
	if c.task, err = f.task(ctx); err != nil {
		return nil, err
	}
	if len(steps) == 0 {
		c.steps = []uint64{c.task.TotalSteps()}
	}
	if last := slices.Max(c.steps); last > c.task.TotalSteps() {
		return nil, fmt.Errorf("-steps has %d, but the job ends with step %d", last, c.task.TotalSteps())
	}
	fmt.Printf("%v\n%s: global batch %d, %d steps an epoch, %s\n\n", m, c.task.Job.Name, c.task.Job.Batch.Global, c.task.StepsPerEpoch(), syncText(c.task.Job))
	if c.one, err = b.alone(ctx, m, f); err != nil {
		return nil, fmt.Errorf("one machine: %w", err)
	}
	fmt.Printf("One machine without sync: %s.\n", describe("steps", c.one.full))
	return c, nil
}

// aloneRun returns the computed time of one machine for so many steps.
func (c *comparison) aloneRun(steps uint64) (training, evaluating time.Duration) {
	return c.one.run(schedule{func(uint64) uint64 { return 1 }, c.task.StepsPerEpoch()}, steps)
}

// onlyAlone prints the time of a run on one machine.
func (c *comparison) onlyAlone() {
	printHead("", "one machine")
	printRow("step, measured", short(c.one.step))
	printRow("evaluation, measured", short(c.one.evaluation))
	for _, n := range c.steps {
		training, evaluating := c.aloneRun(n)
		printRow(fmt.Sprintf("%d steps, computed", n), short(training))
		printRow("the same with evaluations", short(training+evaluating))
	}
}

// window measures a part of a run, and computes the time of the whole from it.
func (c *comparison) window(ctx context.Context) error {
	w, err := c.measure(ctx, trial{model: c.model, job: c.job}, warmUpCluster, shortRounds)
	if err != nil {
		return err
	}
	if len(w.short) == 0 {
		fmt.Printf("Cluster: %s.\n", describe("steps", w.full))
	} else {
		fmt.Printf("Cluster: %s; %s. So a step takes %s, and a round adds %s.\n",
			describe(fmt.Sprintf("rounds of %d steps", w.short[0].steps), w.short), describe(fmt.Sprintf("rounds of up to %d steps", w.full[0].steps), w.full),
			short(w.step), short(w.overhead))
	}
	c.printHead()
	c.printRow("step, measured", c.one.step, perStep(w.full))
	if w.evaluation > 0 {
		c.printRow("evaluation, measured", c.one.evaluation, w.evaluation)
	}
	order := schedule{func(first uint64) uint64 { return step.UpdateSteps(c.task, first) }, c.task.StepsPerEpoch()}
	for _, n := range c.steps {
		training, evaluating := w.run(order, n)
		c.printRun(fmt.Sprintf("%d steps, computed", n), n, training, evaluating)
	}
	return nil
}

// whole measures the run itself, until it ends or has done the last of the steps.
func (c *comparison) whole(ctx context.Context) error {
	last := slices.Max(c.steps)
	timelines, err := c.train(ctx, trial{model: c.model, job: c.job, enough: func(l *timeline) bool {
		return len(spansOf(l.spans(), step.Update, last)) > 0 // so the evaluation before it is there
	}})
	if err != nil {
		return err
	}
	all := timelines[0].spans()
	if err := allTrained(c.model, all); err != nil {
		return err
	}
	c.printHead()
	for _, n := range c.steps {
		steps, training, evaluating := until(all, n)
		c.printRun(fmt.Sprintf("%d steps: the cluster measured, one machine computed", steps), steps, training, evaluating)
	}
	printHead("epoch", "step", "time", "scores")
	for _, e := range timelines[0].epochs {
		var scores []string
		for _, v := range e.Values {
			scores = append(scores, fmt.Sprintf("%s %.4f", v.Name, float64(v.Value)))
		}
		_, training, evaluating := until(all, e.Step)
		printRow(fmt.Sprint(e.Epoch), fmt.Sprint(e.Step), short(training+evaluating), strings.Join(scores, ", "))
	}
	return nil
}

// until sums the spans up to the first update that begins at or after a step.
func until(all []span, last uint64) (steps uint64, training, evaluating time.Duration) {
	for _, s := range all {
		switch {
		case s.kind == step.Evaluate:
			evaluating += s.took
		case s.kind != step.Update || steps >= last:
			return steps, training, evaluating
		default:
			steps, training = s.step, training+s.took
		}
	}
	return steps, training, evaluating
}

// free measures a cluster that may put nodes on standby.
func (c *comparison) free(ctx context.Context) error {
	chosen, err := c.standby(ctx, c.model, c.job)
	if err != nil {
		return err
	}
	c.printHead()
	c.printRow("step, measured: "+chosen.String(), c.one.step, chosen.step)
	return nil
}

func (c *comparison) printHead() { printHead("", "one machine", "cluster", "speedup", "efficiency") }

// printRow prints two times. The efficiency is the speedup divided by the sum of the machines' speeds.
func (c *comparison) printRow(name string, one, cluster time.Duration) {
	speedup := float64(one) / float64(cluster)
	printRow(name, short(one), short(cluster), fmt.Sprintf("%.2f", speedup), fmt.Sprintf("%.0f %%", 100*speedup/c.speeds()))
}

func (c *comparison) printRun(name string, steps uint64, training, evaluating time.Duration) {
	oneTraining, oneEvaluating := c.aloneRun(steps)
	c.printRow(name, oneTraining, training)
	if evaluating > 0 {
		c.printRow("the same with evaluations", oneTraining+oneEvaluating, training+evaluating)
	}
}

// describe says how many spans there are, and how long they took.
func describe(what string, spans []span) string {
	var times []time.Duration
	for _, s := range spans {
		times = append(times, s.took)
	}
	slices.Sort(times)
	_, took := total(spans)
	return fmt.Sprintf("%d %s took %s each (%s to %s, median %s)",
		len(spans), what, short(took/time.Duration(len(spans))), short(times[0]), short(times[len(times)-1]), short(times[len(times)/2]))
}

package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
)

// bench holds what all measurements share.
type bench struct {
	program harness.Program // see build
	dir     string          // for the files of the runs

	updates  int           // a window has at least so many updates of full length,
	duration time.Duration // and they last so long on this computer
	brief    bool          // a short warm-up, and no short rounds
	settle   int           // number of updates of full length before the window
	patience time.Duration // of the nodes' clock, until it counts as decided that no node goes on standby
}

func (b *bench) flags(flags *flag.FlagSet) {
	harness.Count(flags, &b.updates, "updates", 3, "minimum `number` of steps, or of rounds of full length, in a window")
	flags.DurationVar(&b.duration, "duration", 3*time.Second, "minimum duration of a window on this computer")
	flags.BoolVar(&b.brief, "brief", false, "for expensive steps: warm up only for two steps or rounds and any repeated ones after them, and measure no short rounds")
	flags.IntVar(&b.settle, "settle", 0, "number of steps, or of rounds of full length, that the cluster takes before its window")
	flags.DurationVar(&b.patience, "patience", 15*time.Second, "how long the machines may take to put a node on standby")
}

// prepare checks the flags and builds the nodes' program.
func (b *bench) prepare(ctx context.Context, env *harness.Env) error {
	switch {
	case b.settle < 0:
		return errors.New("-settle must be at least 0")
	case os.Geteuid() != 0:
		return errors.New("namespaces and cgroups need root")
	}
	b.dir = env.Dir
	return b.build(ctx)
}

// The first updates are measured apart from the others: nodes measure their links, find the grids of their sums, and
// touch their memory. A cluster makes its first spot check in the ninth; later ones are spaced to take less than 1 % of
// the time.
const (
	warmUpAlone   = 2
	warmUpCluster = 9
)

const (
	shortRound  = 4 // steps of the rounds with which a run begins
	shortRounds = 5 // that are measured
)

// window is a measured part of a run.
type window struct {
	cost
	warmUp      []span
	short, full []span // updates: rounds as at the beginning of a run, and those that follow
	evaluations []span
	busy        string // as in timeline

	standbyAfter time.Duration // as Choice.After
}

// windowPlan says which steps of a run are measured.
type windowPlan struct {
	shortFrom, shortTo, fullFrom uint64
	evaluates, brief             bool
}

func (p windowPlan) cut(t *timeline) (w window) {
	all := t.spans()
	w.warmUp = slices.DeleteFunc(spansOf(all, step.Update, 0), func(s span) bool { return s.step > p.shortFrom })
	w.short = slices.DeleteFunc(spansOf(all, step.Update, p.shortFrom), func(s span) bool { return s.step > p.shortTo })
	w.full, w.evaluations = spansOf(all, step.Update, p.fullFrom), validations(all)
	if len(w.evaluations) > max(1, len(t.epochs)) { // the last is still running
		w.evaluations = w.evaluations[:len(w.evaluations)-1]
	}
	for p.brief && len(w.full) > 0 && w.full[0].again { // the sums have not found their grids yet
		w.warmUp, w.full = append(w.warmUp, w.full[0]), w.full[1:]
	}
	return w
}

// plan returns the plan for a job, and makes a trial end when its window is complete.
func (b *bench) plan(t *trial, warmUp, short int) (p windowPlan, err error) {
	j, err := t.job.parse()
	if err != nil {
		return p, err
	}
	if b.brief {
		warmUp, short = warmUpAlone, 0 // the second update of LoRA is repeated too
	}
	first, length := updateSteps(j)
	if j.Sync == nil || j.Sync.LocalSteps == 1 {
		short = 0
	}
	p = windowPlan{evaluates: j.Validation != nil || t.job.hasValidationArrays(), brief: b.brief}
	p.shortFrom, p.shortTo = uint64(warmUp*first), uint64((warmUp+short)*first)
	p.fullFrom = p.shortTo
	if !t.apart {
		p.fullFrom += uint64(b.settle * length)
	}
	epochSteps := int(p.fullFrom) + b.updates*length
	if !p.evaluates {
		epochSteps += 1000 * length
	}
	t.job, t.measuredFrom = t.job.endless(epochSteps), p.fullFrom
	t.fullRoundsFrom = p.shortTo / uint64(max(1, j.Batch.Pooled))
	t.enough = func(l *timeline) bool {
		w := p.cut(l)
		return b.filled(t.model, w.full) && (!p.evaluates || len(w.evaluations) > 0 && len(l.epochs) > 0)
	}
	return p, nil
}

// filled reports whether some updates are enough for a window.
func (b *bench) filled(m model, updates []span) bool {
	_, took := total(updates)
	return len(updates) >= b.updates && m.real(took) >= b.duration
}

// measure runs a trial and returns the windows of all its runs as one.
func (b *bench) measure(ctx context.Context, t trial, warmUp, short int) (all window, err error) {
	p, err := b.plan(&t, warmUp, short)
	if err != nil {
		return all, err
	}
	timelines, err := b.train(ctx, t)
	if err != nil {
		return all, err
	}
	for _, l := range timelines {
		if !t.enough(&l) {
			return all, fmt.Errorf("the run ended after %d state changes, before it was measured", len(l.changes))
		}
		w := p.cut(&l)
		all.short, all.full = append(all.short, w.short...), append(all.full, w.full...)
		all.warmUp, all.evaluations = append(all.warmUp, w.warmUp...), append(all.evaluations, w.evaluations...)
	}
	updates := slices.Concat(all.short, all.full)
	if !t.apart {
		if err := allTrained(t.model, updates); err != nil {
			return all, err
		}
	}
	all.cost, all.busy = fit(updates, all.evaluations), timelines[0].busy
	if b.brief { // a few rounds of nearly equal length can't tell a round's overhead from its steps
		all.step, all.overhead = perStep(updates), 0
	}
	all.start = all.excess(all.warmUp) / time.Duration(len(timelines))
	return all, nil
}

func allTrained(m model, spans []span) error {
	for _, s := range spans {
		if s.world != m.machines {
			return fmt.Errorf("%d of %d nodes computed step %d; -keep keeps their logs", s.world, m.machines, s.step)
		}
	}
	return nil
}

// alone measures one machine of speed 1. In a scale model all machines train apart at the same time, so that they
// compete for this computer's caches and memory as they do in the cluster. Each validates only its share of a split.
func (b *bench) alone(ctx context.Context, m model, f jobFile) (window, error) {
	if m.latency = 0; m.slow != 1 {
		m.machines, m.slow = max(1, m.machines-1), 1
	}
	if !m.scaled() {
		m.machines = 1
	}
	j, err := f.parse()
	if err != nil {
		return window{}, err
	}
	if j.Validation != nil {
		f = f.without("validation")
		if err := f.Set(fmt.Sprintf("validation: {split: %g}", j.Validation.Split/float64(m.machines))); err != nil {
			return window{}, err
		}
	}
	each := *b // the machines' windows are joined
	each.updates = max(min(b.updates, 2), (b.updates+m.machines-1)/m.machines)
	w, err := each.measure(ctx, trial{model: m, job: f, apart: true}, warmUpAlone, 0)
	if j.Validation != nil {
		w.evaluation *= time.Duration(m.machines)
	}
	return w, err
}

// coldStart returns the time until the first machine has prepared the data and the model, which it does with one whole CPU, and the time
// until the others have also copied both. They wait for one more machine, so that they don't train meanwhile.
func (b *bench) coldStart(ctx context.Context, m model, f jobFile) (took Times, err error) {
	lacksData := func(p *rig.Process) bool {
		return !slices.ContainsFunc(p.Output().Events, func(e report.Event) bool { return strings.HasPrefix(e.Text, "this node has a copy") })
	}
	err = withMachines(m, b.dir, func(s *machines) error {
		began := time.Now()
		if _, err := b.startNodes(s, trial{model: m, job: f, cold: true}); err != nil {
			return err
		}
		if err := s.processes[0].Await(ctx, func(o rig.Output) bool { return o.Ready != nil }); err != nil {
			return err
		}
		took.One, began = time.Since(began), time.Now()
		if err := s.limit(); err != nil {
			return err
		}
		err := s.await(ctx, func() (bool, error) { return !slices.ContainsFunc(s.processes[1:], lacksData), nil })
		took.Cluster = took.One + time.Duration(float64(time.Since(began))/m.stretch())
		return err
	})
	return took, err
}

// Choice is what a cluster did that was free to put nodes on standby.
type Choice struct {
	World int           // nodes that train at the end
	After time.Duration // from the beginning of the first step until the first step without all nodes had ended; 0 is never
	Step  time.Duration // mean since then
}

func (c Choice) String() string {
	if c.After == 0 {
		return "all train"
	}
	return fmt.Sprintf("%d trains after %.1f s", c.World, c.After.Seconds())
}

// decision returns the time until the first update without all nodes, and the updates after that. If all nodes still train when
// the patience has run out, it returns 0 and the updates after the warm-up.
func (b *bench) decision(machines int, all []span) (after time.Duration, updates []span) {
	for _, s := range all {
		if after += s.took; s.kind == step.Update && s.world < machines {
			return after, spansOf(all, step.Update, s.step)
		}
	}
	if updates = spansOf(all, step.Update, 0); after < b.patience || len(updates) < warmUpCluster {
		return 0, nil
	}
	return 0, updates[warmUpCluster:]
}

// standby measures a cluster that may put nodes on standby.
func (b *bench) standby(ctx context.Context, m model, f jobFile) (Choice, error) {
	enough := func(l *timeline) bool {
		_, updates := b.decision(m.machines, l.spans())
		return b.filled(m, updates)
	}
	timelines, err := b.train(ctx, trial{model: m, job: f.endless(1000), standby: true, enough: enough})
	if err != nil {
		return Choice{}, err
	}
	after, updates := b.decision(m.machines, timelines[0].spans())
	if len(updates) == 0 {
		return Choice{}, fmt.Errorf("the run ended after %d state changes, before it was measured", len(timelines[0].changes))
	}
	return Choice{updates[len(updates)-1].world, after, perStep(updates)}, nil
}

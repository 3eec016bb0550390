package sim

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/job"
)

// partsData has the samples of a table's first parts.
type partsData struct{ dataset.Dataset }

// Supply identifies the parts by the number of their samples.
func (d partsData) Supply() supply.Supply {
	s := supply.Plain()
	s.Digest[0] = byte(d.Len())
	return s
}

// relatedWorkloads returns families of relatives. Each begins with a run that all others of its family may adopt.
func relatedWorkloads(t *testing.T) (forks, versions, parts, nights []*Workload) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var last *step.Fitted
	fitted := func(w *Workload, err error) *Workload {
		check(err)
		last, err = step.Fit(t.Context(), w.Task, 1, nil)
		check(err)
		w.Want = last.State
		return w
	}
	under := func(version int) *Workload {
		return fitted(newWorkload(plain, func(j *job.Job) { j.Numerics = version }))
	}
	versions = []*Workload{under(numerics.Newest - 1), under(numerics.Newest)}

	fork, unforked := under(numerics.Newest), under(numerics.Newest)
	var err error
	fork.Task, err = fork.Task.WithStart(last.Snapshot())
	forks = []*Workload{fitted(fork, err), unforked}

	for _, rows := range []int{100, 110} {
		data := partsData{dataset.Slice(unforked.Task.AllData, 0, rows)}
		parts = append(parts, fitted(workloadOn(unforked.Task.Job, data, nil)))
	}

	log, err := newPeriodLog(densePeriods, 0)
	check(err)
	for _, rows := range [][]int{{137, 420}, {100, 508}, {420}, {508}} { // at the end of each night
		var w *Workload
		var before *step.Fitted
		for _, end := range rows {
			w, before, err = log.night(before, end)
			check(err)
		}
		nights = append(nights, w)
	}
	_, first, err := log.night(nil, 420)
	check(err)
	restarted, _, err := log.night(first, 505) // by a node that has died in the last period of the first night
	check(err)
	restarted.interrupted = [][32]byte{nights[2].Task.Trajectory}
	nights = append(nights, restarted)

	for _, family := range [][]*Workload{forks, versions, parts, nights} {
		for i, w := range family {
			w.relatives = slices.Concat(family[:i], family[i+1:])
		}
	}
	return forks, versions, parts, nights
}

// The flags -from, -seeds and -seed select the schedules, as for TestSeeds.
func TestSeedsWithAdoption(t *testing.T) {
	t.Parallel()
	all := slices.Concat(relatedWorkloads(t))
	if *seed >= 0 {
		runOne(t, Draw(uint64(*seed), all))
		return
	}
	start, adoptions := time.Now(), 0
	results := runAll(all, *from, *seeds, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		adoptions += r.Adoptions
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
	if t.Logf("%d adoptions", adoptions); adoptions == 0 {
		t.Error("no node has adopted a run")
	}
}

func TestANewNodeAdoptsEachKindOfRun(t *testing.T) {
	t.Parallel()
	forks, versions, parts, nights := relatedWorkloads(t)
	for _, w := range []*Workload{forks[0], versions[0], parts[0], nights[0]} {
		for _, relative := range w.relatives {
			o := quietOptions(1, w, 2)
			o.OtherWorkload, o.Compute = relative, time.Second
			mustRun(t, o, func(c *Cluster) {
				c.begin(2)
				c.startRelative("a")
				c.awaitView(3)
			})
		}
	}
}

// The run without history has more rows, as when new parts outnumber the deleted ones.
func TestANodeKeepsItsHistoryBesideARunFromScratch(t *testing.T) {
	t.Parallel()
	_, _, _, nights := relatedWorkloads(t)
	o := quietOptions(1, nights[3], 2)
	o.OtherWorkload, o.Compute = nights[0], time.Second
	mustRun(t, o, func(c *Cluster) {
		c.begin(2)
		c.await(10*time.Second, "a step of its own night", c.startRelative("z").hasTrained)
	})
}

func TestANodeThatRestartsAfterANewPartReturnsToTheFirstNight(t *testing.T) {
	t.Parallel()
	_, _, _, nights := relatedWorkloads(t)
	o := quietOptions(1, nights[2], 2)
	o.OtherWorkload, o.Compute = nights[4], time.Second
	mustRun(t, o, func(c *Cluster) {
		c.begin(2)
		c.startRelative("z")
		c.awaitView(3)
	})
}

func TestANodeWhoseCopiesFailIsNotInTheWrongCluster(t *testing.T) {
	t.Parallel()
	_, _, parts, _ := relatedWorkloads(t)
	o := quietOptions(1, parts[0], 2)
	o.OtherWorkload, o.Compute = parts[1], time.Second
	mustRun(t, o, func(c *Cluster) {
		c.begin(2)
		c.startRelative("a")
		c.other.breaksCopies = true
		c.await(time.Minute, "an exit that blames the network", func() bool {
			last := c.other.processes[len(c.other.processes)-1]
			return last.exit != nil && errors.As(last.exit.Err, new(*replica.CopyError))
		})
	})
}

func TestANewNodeWhoseRunIsGoneIgnoresAnother(t *testing.T) {
	t.Parallel()
	o := joinOptions(t, 1)
	o.Nodes, o.OtherWorkload, o.StateWait = 1, workloadNamed(t, "stops"), 15*time.Second
	mustRun(t, o, func(c *Cluster) {
		c.begin(20)
		late := c.startLate("late")
		c.await(time.Minute, "gossip", func() bool { return late.heard > 1 })
		c.killAll(late)
		c.run(7 * time.Second)
		c.startSecondRun()
		c.await(time.Minute, "a step of the new node", late.hasTrained)
	})
}

func TestANewNodeAdoptsTheRunOfOneThatSeemedDead(t *testing.T) {
	t.Parallel()
	_, _, parts, _ := relatedWorkloads(t)
	o := quietOptions(1, parts[0], 2)
	o.OtherWorkload, o.Compute = parts[1], time.Second
	mustRun(t, o, func(c *Cluster) {
		c.begin(2)
		c.secondRun().opt.MinNodes = 2 // so that the new node takes no step alone
		p, member := c.other.start("a", everyNode), c.running()[0]
		p.handle(func() { p.host.Up(member.fact) })
		p.handle(func() { p.host.Down(member.fact, false) })
		c.run(11 * time.Second)
		p.handle(func() { p.host.Up(member.fact) })
		c.await(time.Second, "the adoption", func() bool { return c.adoptions == 1 })
	})
}

package cluster

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/job"
)

const ms = time.Millisecond

// journalOf returns the records of a run that has exactly a cost. Its nodes are those of world.
func journalOf(c cost, s schedule, steps uint64, world func(step uint64) int) (records []journal.Record) {
	now := time.Unix(1e9, 0)
	records = []journal.Record{{T: "event", Kind: "view", Generation: 1, Time: now}}
	now = now.Add(c.start)
	add := func(kind step.Kind, at uint64, took time.Duration) {
		now = now.Add(took)
		records = append(records, journal.Record{
			T: "step", Time: now, Kind: string(kind), Transition: uint64(len(records)), Step: at, World: world(at), Millis: took.Seconds() * 1000,
		})
	}
	for at := uint64(0); at < steps; {
		n := s.updateSteps(at)
		at += n
		add(step.Update, at, c.overhead+time.Duration(n)*c.step)
		if at%s.epochSteps == 0 {
			add(step.Evaluate, at, c.evaluation)
		}
	}
	return records
}

func timelineOf(records ...journal.Record) (t timeline) {
	for i := range records {
		t.add(&records[i])
	}
	return t
}

// roundsFrom has rounds of 4 steps, and of 20 from a step on.
func roundsFrom(first uint64) schedule {
	return schedule{epochSteps: 100, updateSteps: func(at uint64) uint64 {
		if at < first {
			return 4
		}
		return 20
	}}
}

func TestAWindowGivesTheTimeOfTheWholeRun(t *testing.T) {
	truth, two := cost{step: 2 * ms, overhead: 11 * ms, evaluation: 30 * ms, start: time.Second}, func(uint64) int { return 2 }
	part := timelineOf(journalOf(truth, roundsFrom(40), 100, two)...)
	w := windowPlan{shortFrom: 8, shortTo: 40, fullFrom: 40}.cut(&part)
	if len(w.short) != 8 || len(w.full) != 3 {
		t.Fatalf("the window has %d short and %d full rounds, want 8 and 3", len(w.short), len(w.full))
	}
	c := fit(append(w.short, w.full...), w.evaluations)
	c.start = c.excess(w.warmUp)
	training, evaluating := c.run(roundsFrom(200), 500)

	whole := timelineOf(journalOf(truth, roundsFrom(200), 700, two)...)
	steps, wantTraining, wantEvaluating := until(whole.spans(), 500)
	if steps != 500 || wantTraining != (1000+1000+65*11)*ms || wantEvaluating != 150*ms {
		t.Errorf("measured %d steps in %v and %v", steps, wantTraining, wantEvaluating)
	}
	if (training-wantTraining).Abs() > time.Microsecond || evaluating != wantEvaluating {
		t.Errorf("computed %v and %v, want %v and %v", training, evaluating, wantTraining, wantEvaluating)
	}
}

func TestTheDecisionIsTheFirstStepWithoutAllNodes(t *testing.T) {
	single := schedule{func(uint64) uint64 { return 1 }, 1000}
	run := timelineOf(journalOf(cost{step: 10 * ms}, single, 50, func(at uint64) int { return 2 - int(at/30) })...)
	b := bench{patience: 200 * ms}
	if after, updates := b.decision(2, run.spans()); after != 300*ms || len(updates) != 20 {
		t.Errorf("decided after %v with %d steps left, want 300ms and 20", after, len(updates))
	}
	if after, updates := b.decision(2, run.spans()[:19]); after != 0 || len(updates) != 0 {
		t.Errorf("decided after %v with %d steps before the patience ran out", after, len(updates))
	}
}

func TestTheOverlayFitsTheSources(t *testing.T) {
	if _, _, err := overlay(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestAPauseCountsForTheNextUpdate(t *testing.T) {
	of := func(kind step.Kind, took time.Duration) span { return span{change{kind: kind, step: 1}, 1, took} }
	all := []span{of(step.Update, ms), of(step.Pause, 5*ms), of(step.Evaluate, 20*ms), of(step.Update, ms)}
	if updates := spansOf(withPauses(all), step.Update, 0); updates[0].took != ms || updates[1].took != 6*ms {
		t.Errorf("the updates take %v and %v, want 1ms and 6ms", updates[0].took, updates[1].took)
	}
}

func TestTheBatchesOfAValidationAreJoined(t *testing.T) {
	at := func(n uint64) span { return span{change: change{kind: step.Evaluate, step: n}, took: ms} }
	if all := validations([]span{at(8), at(8), at(8), at(16)}); len(all) != 2 || all[0].took != 3*ms {
		t.Errorf("got %+v, want two validations, the first of 3ms", all)
	}
}

func TestAMachineKeepsTheLargestShareOfAnUpdate(t *testing.T) {
	for _, c := range []struct{ whole, want job.Batch }{
		{job.Batch{Global: 32, Microbatch: 4}, job.Batch{Global: 12, Microbatch: 4}},
		{job.Batch{Global: 3, Microbatch: 4}, job.Batch{Global: 3, Microbatch: 4}},
		{job.Batch{Global: 32, Microbatch: 32, Pooled: 8}, job.Batch{Global: 32, Microbatch: 32, Pooled: 3}},
	} {
		var j job.Job
		if j.Batch = c.whole; !keepShare(&j, 3) || j.Batch != c.want {
			t.Errorf("one of three machines has %+v of %+v, want %+v", j.Batch, c.whole, c.want)
		}
	}
}

func TestASmallerGainStretchesTheModelLess(t *testing.T) {
	m := model{machines: 8, cores: 8, gain: 5, share: 0.2, link: 1e9, latency: ms}
	if l := m.realLink(); l.Rate != 40e6 || l.Delay != 25*ms {
		t.Errorf("a link has %g bit/s and %v, want a 25th of the speed", l.Rate, l.Delay)
	}
	if two := m.copies(2); two.share != 0.8 || two.stretch() != 6.25 {
		t.Errorf("two copies have %g CPUs each, and are %g times slower; want 0.8 and 6.25", two.share, two.stretch())
	}
}

func TestPythonRunsUninterruptedOnItsOwnCPUs(t *testing.T) {
	trial := fedTrial{model: model{gain: 5, share: 0.2, quota: 4 * ms}, client: clientModel{pythonCores: 1}}
	if share, period := trial.pythonLimit(); share != 0.04 || period != 800*ms {
		t.Errorf("Python has %g CPUs in periods of %v, want 0.04 and 800ms", share, period)
	}
	python, dlnode, err := trial.client.pinning()
	if err != nil {
		t.Fatal(err)
	}
	cpus := func(command []string) int { return strings.Count(command[len(command)-1], ",") + 1 }
	if cpus(python) != 1 || cpus(dlnode) != runtime.NumCPU() {
		t.Errorf("Python runs with %q and its dlnode with %q, want one CPU and all", python, dlnode)
	}
}

func TestOneMachineCountsOnlyWholeStepsWithinTheClustersWindow(t *testing.T) {
	single := schedule{epochSteps: 100, updateSteps: func(uint64) uint64 { return 1 }}
	var during overlap
	followUntil := func(steps uint64) bool {
		l := timelineOf(journalOf(cost{step: ms}, single, steps, func(uint64) int { return 1 })...)
		return during.follow(&l)
	}
	if followUntil(5) {
		t.Fatal("the run ends before the window")
	}
	during.hasBegun.Store(true)
	if followUntil(8) {
		t.Fatal("the run ends within the window")
	}
	during.hasEnded.Store(true)
	if !followUntil(9) || len(during.steps) != 3 || during.steps[0].step != 7 {
		t.Errorf("got the steps %v, want 7 to 9 and the end of the run", during.steps)
	}
}

package sim

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// runWithHook runs a schedule in which only the hook interferes.
func runWithHook(o Options, hook func(p *process, e any)) (r *Result, c *Cluster) {
	o.Trace = true
	r = runScript(o, func(made *Cluster) {
		c = made
		c.hook = hook
		c.startNodes()
	})
	return r, c
}

const (
	retried = "retrying the step"
	atFault = "has faulty memory, CPU or network hardware"
)

// sumFlipper flips a bit of the largest sum that one rank contributes to the all-reduce of a step, in consecutive attempts.
type sumFlipper struct {
	step  uint64
	rank  int
	times int
	bit   func(x float64) int
	seen  func(p *process)
}

func (s *sumFlipper) hook(p *process, e any) {
	vec, ok := e.(localSums)
	if !ok || s.times == 0 || len(vec) == 0 || p.state().Step != s.step {
		return
	}
	if v, rank := p.host.Node().View(); rank != min(s.rank, v.World()-1) {
		return
	}
	s.times--
	i := 0
	for k, x := range vec {
		if math.Abs(x) > math.Abs(vec[i]) {
			i = k
		}
	}
	flipBit(vec, i, s.bit(vec[i]))
	if s.seen != nil {
		s.seen(p)
	}
}

// lowest returns the index of the bit that has the value 1 in an integer-valued float64. For 0, it returns the bit that makes it 2.
func lowest(x float64) int {
	if x == 0 {
		return 62
	}
	return 1075 - int(math.Float64bits(x)>>52&0x7ff)
}

func fixed(bit int) func(float64) int {
	return func(x float64) int {
		if x == 0 {
			return 62
		}
		return bit
	}
}

// unbroken describes a cluster in which no group may break.
func unbroken(w *Workload, nodes int) Options {
	o := singleNode(w)
	o.Nodes, o.NoFailures, o.SegmentBytes = nodes, true, 1000
	return o
}

func TestAFlippedBitInASumIsDetected(t *testing.T) {
	t.Parallel()
	bits := map[string]func(float64) int{"lowest": lowest, "sign": fixed(63), "exponent": fixed(52), "huge": fixed(62), "mantissa": fixed(50)}
	for name, bit := range bits {
		for _, w := range workloads(t)[longtest.Or(1, 0):2] { // the third one has many overflows anyway
			for _, nodes := range longtest.Or([]int{2}, []int{1, 2, 4}) {
				for i, step := range []uint64{1, 9, 30} {
					times := 1 + i%2
					s := &sumFlipper{step: step, rank: i * nodes / 3, times: times, bit: bit}
					r, _ := runWithHook(unbroken(w, nodes), s.hook)
					if n := count(r.Trace, retried); r.Failure != nil || r.Finished != nodes || n != times*nodes {
						t.Fatalf("%s: %s bit of rank %d of %d at step %d: %v, %d finished, retried %d times\n%s",
							w.Name, name, s.rank, nodes, step, r.Failure, r.Finished, n, tail(r.Trace, 40))
					}
				}
			}
		}
	}
}

func TestAnyFlippedBitInASumIsDetectedOrHarmless(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	const flips = 64
	seen := 0
	for bit := range flips {
		ws := workloads(t)
		s := &sumFlipper{step: uint64(bit % 7), rank: bit % 3, times: 1, bit: func(float64) int { return bit }}
		r, _ := runWithHook(unbroken(ws[bit%len(ws)], 3), s.hook)
		if r.Failure != nil || r.Finished != 3 {
			t.Fatalf("bit %d: %v, %d finished", bit, r.Failure, r.Finished)
		}
		seen += count(r.Trace, retried)
	}
	if seen < 3*flips/2 {
		t.Errorf("%d bits flipped, but three ranks reported only %d retries", flips, seen)
	}
}

func TestANodeWhoseSumsFlipEveryTimeStopsTheRun(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		w := workloads(t)[1]
		s := &sumFlipper{step: 11, rank: 1, times: math.MaxInt, bit: lowest}
		s.seen = func(p *process) { p.c.checks.flipped = &bitFlip{node: p, what: "sums", at: p.version} }
		r, c := runWithHook(unbroken(w, nodes), s.hook)
		if r.Failure != nil || r.Finished != 0 || count(r.Trace, retried) != 2*nodes {
			t.Fatalf("%v, %d finished\n%s", r.Failure, r.Finished, tail(r.Trace, 60))
		}
		for _, p := range c.processes {
			fatal := (*step.FatalError)(nil)
			if p.exit == nil || !errors.As(p.exit.Err, &fatal) || !strings.Contains(fatal.Error(), "3 times in a row: one of ") ||
				!strings.Contains(fatal.Error(), atFault) {
				t.Fatalf("%s exits with %+v", p.name(), p.exit)
			}
			for i := range nodes {
				if name := fmt.Sprintf("node-%d", i+1); !strings.Contains(fatal.Error(), name) {
					t.Errorf("%s is not among the members in: %v", name, fatal)
				}
			}
		}
	}
}

// A bit flips in the checksum that one rank has of the totals. It repeats the step alone, while the others are a version
// ahead and expect another retry or another kind of op.
func TestARankThatAloneRepeatsAStepRejoins(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	for _, w := range workloads(t) {
		perEpoch := w.Task.StepsPerEpoch()
		steps := []uint64{1 + step.UpdateSteps(w.Task, 0), perEpoch - 1, perEpoch, 3*perEpoch - 1}
		if w.Task.Job.EarlyStopping == nil {
			steps = append(steps, uint64(w.Task.Job.Epochs)*perEpoch-1)
		}
		for _, at := range steps {
			for rank := range 3 {
				o := unbroken(w, 3)
				o.NoFailures = false
				flipped := false
				r, c := runWithHook(o, func(p *process, e any) {
					_, k := p.host.Node().View()
					if d, ok := e.(*reducedTotal); ok && !flipped && k == rank && inUpdate(p, at) && d.total != 0 {
						d.total ^= 1
						flipped = true
					}
				})
				if n := count(r.Trace, retried); r.Failure != nil || r.Finished != 3 || n != 1 || c.processes[0].generation < 2 {
					t.Fatalf("%s, rank %d at step %d: %v, %d finished in generation %d, retried %d times\n%s",
						w.Name, rank, at, r.Failure, r.Finished, c.processes[0].generation, n, tail(r.Trace, 80))
				}
			}
		}
	}
}

// inUpdate reports whether the next update of a process includes the given step.
func inUpdate(p *process, at uint64) bool {
	first := p.state().Step
	return first <= at && at < first+step.UpdateSteps(p.task, first)
}

package step

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/dlnode/dlnode/shard"
)

// The bits of a NaN depend on the processor, so two correct nodes may compute different ones.
func TestNonFiniteResultsHaveOneDigest(t *testing.T) {
	task := simTask(t)
	s := task.Start()
	e, a := NewEngine(task, 1), NextAttempt(task, s)
	w := e.workers[0]
	compute := func() uint64 {
		must(e.Compute(context.Background(), a, shard.Range{Hi: 1}, s.Params(), nil))(t)
		return w.digest()
	}
	if d := compute(); d == notFinite || d != compute() {
		t.Fatalf("the digest is %016x, and another one when computed again", d)
	}
	for _, bits := range []uint64{0x7ff8000000000001, 0xfff8000000000002, 0x7ff0000000000000, math.Float64bits(0x1p128)} {
		compute()
		w.ws.Losses()[0] = math.Float64frombits(bits)
		if d := w.digest(); d != notFinite {
			t.Errorf("with a loss of %016x the digest is %016x", bits, d)
		}
	}
	for _, bits := range []uint32{0x7fc00001, 0xffc00002, 0x7f800000} {
		compute()
		w.grads[len(w.grads)-1] = math.Float32frombits(bits)
		if d := w.digest(); d != notFinite {
			t.Errorf("with an element %08x in the gradient the digest is %016x", bits, d)
		}
	}
}

// A rank reports the first of the microbatches that exceed their grids the most.
func TestReportedOverflowDoesNotDependOnTheOrder(t *testing.T) {
	task := simTask(t)
	s := task.Start()
	a := NextAttempt(task, s)
	n := Microbatches(task, a)
	report := func(backwards bool) overflow {
		e := NewEngine(task, 1)
		e.InjectFault(func(_ *Attempt, microbatch, lo int, grads []float32) {
			if lo == 0 && microbatch > 0 && microbatch < n-1 {
				grads[0] = float32(math.Inf(1))
			}
		})
		e.begin(a, shard.Range{Hi: n}, nil)
		for i := range n {
			mb := i
			if backwards {
				mb = n - 1 - i
			}
			if err := e.workers[0].computeUnit(a, mb, s.Params(), microbatch{}); err != nil {
				t.Fatal(err)
			}
		}
		return must(e.collect(t.Context(), a, Sequential))(t).overflow
	}
	if got, back := report(false), report(true); got != back || got.unit != 1 || got.digest != notFinite {
		t.Errorf("of %d microbatches, %+v is reported, and %+v in reverse order", n, got, back)
	}
}

func TestAuditIntervalFollowsTheCostAndAtMostDoubles(t *testing.T) {
	for _, c := range []struct {
		audit         time.Duration // beside a step of a second
		trained, want uint64
	}{
		{0, 1e6, 8},
		{time.Second, 0, 125},
		{100 * time.Second, 0, 256},
		{100 * time.Second, 1000, 1000},
		{100 * time.Second, 1e6, 12500},
	} {
		if got := AuditInterval(time.Second, c.audit, c.trained); got != c.want {
			t.Errorf("an audit of %s after %d updates: an interval of %d, want %d", c.audit, c.trained, got, c.want)
		}
	}
}

package draft

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// The steps of some networks for 32 samples, as the scale model measures them.
var (
	uNetStep      = userStep{batch: 32, gradient: 0.48e6, passes: 64e-3}
	mobileNetStep = userStep{batch: 32, gradient: 2.3e6, passes: 21e-3}
	resNetStep    = userStep{batch: 32, gradient: 23.6e6, passes: 240e-3}
	catsStep      = userStep{batch: 32, gradient: 19e6, passes: 21e-3}
)

func TestPooledBatchesSendNoLessThanTheLinkAllows(t *testing.T) {
	t.Parallel()
	layers := scope{mayQuantize: true, mayRound: true, epochSteps: 800, epochs: 20}
	shortEpochs, tinyEpochs := layers, layers
	shortEpochs.epochSteps, tinyEpochs.epochSteps = 63, 16
	exact, quantized, finer := job.Sync{}, job.Sync{LocalSteps: 1}, job.Sync{LocalSteps: 1, Bits: 8}
	for name, c := range map[string]struct {
		step userStep
		may  scope
		link Link
		want job.Sync
	}{
		"a small gradient":           {uNetStep, layers, Gigabit, exact},
		"a link that hides 8 bits":   {uNetStep, layers, 500 * megabit, finer},
		"the same on a slow link":    {uNetStep, layers, 100 * megabit, quantized},
		"only latency":               {userStep{batch: 32, gradient: 100, passes: 1e-6}, layers, Gigabit, exact},
		"a light network":            {mobileNetStep, layers, Gigabit, quantized},
		"a large gradient":           {resNetStep, layers, Gigabit, quantized},
		"the same on a fast link":    {resNetStep, layers, 25 * Gigabit, exact},
		"4 bits fill the link":       {catsStep, layers, Gigabit, job.Sync{VirtualWorkers: 8, LocalSteps: 25}},
		"but not a faster one":       {catsStep, layers, 10 * Gigabit, quantized},
		"a round is within an epoch": {catsStep, shortEpochs, Gigabit, job.Sync{VirtualWorkers: 8, LocalSteps: 8}},
		"epochs of two steps":        {catsStep, tinyEpochs, Gigabit, quantized},
		"a program has no rounds":    {catsStep, scope{mayQuantize: true}, Gigabit, quantized},
		"exchanges rule out sync":    {catsStep, scope{}, Gigabit, exact},
	} {
		p := planPooled(c.step, c.may, 8, c.link)
		var got job.Sync
		if p.Sync != nil {
			got = *p.Sync
		}
		if got != c.want || p.Batch.Pooled != 8 || p.Batch.Global != 32 || p.Batch.Microbatch != 32 || p.Nodes != 8 {
			t.Errorf("%s: got %+v with the sync %+v, want %+v", name, p, got, c.want)
		}
	}
}

func TestAGradientThatAPooledStepUsesItselfIsPricedAsExact(t *testing.T) {
	t.Parallel()
	plan := func(hasTwoGradients bool) BatchPlan {
		file := testjobs.Traced{Pooled: 8, Coupled: hasTwoGradients, Features: 10000}.File()
		p, err := PlanPooledProgram(file, Cluster{Machines: 8, Link: 10 * megabit})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	if one, two := plan(false), plan(true); one.Sync == nil || two.Gain.Factor > one.Gain.Factor/5 {
		t.Errorf("one gradient has the plan %+v, and two have %+v", one, two)
	}

	gan := mobileNetStep
	gan.earlySums = []int{10e6}
	if p := planPooled(gan, scope{mayQuantize: true}, 8, Gigabit); p.Sync != nil {
		t.Errorf("got the sync %+v, although the exact gradient takes most of the time", p.Sync)
	}
}

func TestTheGainOfExactStepsNamesItsBound(t *testing.T) {
	t.Parallel()
	normalized, sorted, large := uNetStep, uNetStep, resNetStep
	normalized.Exchanges = 200
	sorted.undivided = sorted.passes / 2
	large.batch, large.passes = 1024, 32*large.passes
	for _, c := range []struct {
		step        userStep
		link        Link
		bound       string
		least, most float64
	}{
		{uNetStep, 10 * Gigabit, "the batch of only 32 samples", 3, 4.5},
		{normalized, 10 * Gigabit, "the exchanges", 1, 1.5},
		{sorted, 10 * Gigabit, "cannot be divided", 1.2, 2},
		{resNetStep, Gigabit, "the all-reduce of the gradient on 1 Gbit/s", 1, 1}, // all but one go on standby
		{large, 10 * Gigabit, "the number of machines", 7, 8},
	} {
		got := c.step.dividedGain(job.Batch{Global: c.step.batch, Microbatch: 4}, 8, c.link)
		if !strings.Contains(got.Bound, c.bound) || got.Factor < c.least || got.Factor > c.most {
			t.Errorf("got %+v, want %g to %g, bound by %s", got, c.least, c.most, c.bound)
		}
	}
}

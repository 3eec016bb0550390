package training

import (
	"math"
	"testing"

	"github.com/google/pprof/profile"
)

const module = "github.com/dlnode/dlnode/"

func TestTimeBelongsToTheInnermostKnownFunction(t *testing.T) {
	for _, c := range []struct {
		want  part
		stack []string
	}{
		{products, []string{module + "internal/compute/kernel.productAVX2", module + "internal/compute/kernel.Gemm", module + "nn.(*dense).forward"}},
		{layers, []string{module + "internal/compute/kernel.reluAVX2", module + "internal/compute/kernel.ReLU", module + "nn.(*Workspace).Forward", module + "internal/engine/step.(*worker).compute"}},
		{layers, []string{"runtime.memmove", module + "nn.(*Workspace).Forward"}},
		{reading, []string{"runtime.memmove", module + "dataset.(*Memory).Read", module + "bench/training.(*watch).Read", module + "internal/engine/step.(*worker).load"}},
		{sums, []string{module + "internal/compute/kernel.sumF64AVX2", module + "allreduce/exact.(*Sum).AddBlock", module + "internal/engine/step.(*Engine).add"}},
		{optimizer, []string{module + "internal/compute/kernel.adamAVX2", module + "internal/engine/step.Commit"}},
		{digests, []string{module + "internal/compute/kernel.foldCRCAVX2", module + "internal/compute/kernel.CRC32C", module + "internal/engine/step.Checksum.func1"}},
		{waiting, []string{"runtime.futex", "runtime.futexwakeup", "runtime.chansend", module + "internal/engine/step.(*Pool).computeAndWait"}},
		{waiting, []string{"time.Since", module + "internal/compute/team.(*spinner).poll", module + "internal/compute/team.(*loop).close", module + "nn.(*conv).forward"}},
		{rest, []string{"runtime.mallocgc", module + "internal/engine/step.(*Solo).try"}},
		{rest, nil},
	} {
		if got := partOf(c.stack); got != c.want {
			t.Errorf("%v: %s, want %s", c.stack, partNames[got], partNames[c.want])
		}
	}
}

func TestSharesOfAStepAddUpToItsTime(t *testing.T) {
	for _, c := range []struct {
		name             string
		busy             float64
		threads          int
		products, waited float64
	}{
		{"one thread that always computes", 1, 1, 0.75, 0},
		{"clocks differ a little", 1.02, 1, 0.75, 0},
		{"two threads, of which one waits half of the time", 1.5, 2, 0.75 * 0.75, 0.25},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := profileOf(map[string]int64{module + "internal/compute/kernel.productAVX2": 30, module + "optim.step": 10})
			got, err := spent(p, c.busy, c.threads)
			if err != nil {
				t.Fatal(err)
			}
			var sum float64
			for _, share := range got {
				sum += share
			}
			if !near(sum, 1) || !near(got[products], c.products) || !near(got[waiting], c.waited) {
				t.Errorf("shares %.3f with sum %.3f, want %.3f in products and %.3f in waiting", got, sum, c.products, c.waited)
			}
		})
	}
}

func TestAProfileWithoutSamplesIsAnError(t *testing.T) {
	if _, err := spent(new(profile.Profile), 1, 1); err == nil {
		t.Error("no error")
	}
}

func near(a, b float64) bool { return math.Abs(a-b) < 1e-9 }

// profileOf returns a profile with so many milliseconds in each function.
func profileOf(times map[string]int64) *profile.Profile {
	p := new(profile.Profile)
	for name, ms := range times {
		at := &profile.Location{Line: []profile.Line{{Function: &profile.Function{Name: name}}}}
		p.Sample = append(p.Sample, &profile.Sample{Location: []*profile.Location{at}, Value: []int64{ms / 10, ms * 1e6}})
	}
	return p
}

package step

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// Clipping gives both spikes the same effect. Even the grids of numerics 14 leave enough bits after the mild one.
const mildSpike, hugeSpike = 0x1p23, 0x1p55

// distance returns the largest difference between the elements of two vectors.
func distance(a, b []float32) (most float64) {
	for i := range a {
		most = max(most, math.Abs(float64(a[i]-b[i])))
	}
	return most
}

func spikedTask(t *testing.T, spike float32, fields string, version int) *Task {
	t.Helper()
	j, data, err := testjobs.Spiked(spike, fmt.Sprintf("%s\nnumerics: %d", fields, version))
	if err != nil {
		t.Fatal(err)
	}
	return must(NewTask(j, data, nil))(t)
}

// checkSpikes compares the weights that a function returns for a spike and a numerics version.
func checkSpikes(t *testing.T, name string, train func(spike float32, version int) []float32) {
	t.Helper()
	want := train(mildSpike, 14)
	if d := distance(train(hugeSpike, Numerics), want); !(d < 1e-4) {
		t.Errorf("%s: the size of the spike changes a weight by %g", name, d)
	}
	if d := distance(train(hugeSpike, 14), want); !(d > 1e-2) {
		t.Errorf("%s: under numerics 14, the size of the spike changes the weights by only %g", name, d)
	}
}

func TestLayersKeepTheirGradientsAfterASpike(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{
		"batch: {global: 8, microbatch: 8}",
		"batch: {global: 8, microbatch: 4}",
		"batch: {global: 8, microbatch: 1}",
		"batch: {global: 8, microbatch: 2}\nsync: {virtual_workers: 2, local_steps: 1, bits: 8}",
		"batch: {global: 4, pooled: 2}\ndefinitions: keras",
		"batch: {global: 4, pooled: 2}\ndefinitions: keras\nsync: {local_steps: 1}",
	} {
		checkSpikes(t, fields, func(spike float32, version int) []float32 {
			return finalState(t, spikedTask(t, spike, fields, version)).params
		})
	}
}

func TestProgramsKeepTheirGradientsAfterASpike(t *testing.T) {
	t.Parallel()
	for name, tr := range map[string]testjobs.Traced{
		"divided":   {Epochs: 3},
		"coupled":   {Epochs: 3, Coupled: true},
		"fed":       {Epochs: 4, Fed: true},
		"pooled":    {Epochs: 6, Pooled: 2},
		"quantized": {Epochs: 6, Pooled: 2, Features: 20, More: "sync: {local_steps: 1}"},
	} {
		checkSpikes(t, name, func(spike float32, version int) []float32 {
			spiked := tr
			spiked.Spike, spiked.More = float64(spike), fmt.Sprintf("%s\nnumerics: %d", tr.More, version)
			r := programSolo(t, testjobs.Program{Traced: spiked}, 1)
			finalProgramBits(t, r)
			return r.state.Params()
		})
		tr.Spike = hugeSpike
		want := history(t, programSolo(t, testjobs.Program{Traced: tr}, 1))
		onEachDevice(t, name, tr, func(t *testing.T, r *Solo) {
			if got := history(t, r); !slices.Equal(got, want) {
				t.Errorf("got %q, the CPU has %q", got, want)
			}
		})
	}
}

func TestACallKeepsItsGradientsAfterASpike(t *testing.T) {
	t.Parallel()
	checkSpikes(t, "a call", func(spike float32, version int) []float32 {
		tr := testjobs.Traced{Epochs: 9, Fed: true, Calls: true, Spike: float64(spike)}
		tr.More = fmt.Sprintf("numerics: %d", version)
		task, c := must(openTraced(t, tr))(t), call{batches: 8, scale: 1}
		r := callSolo(t, tr, task, task.Start(), c)
		finishCall(t, r, c)
		return r.state.Params()
	})
}

func TestTheLossesAfterASpikeAreRightAndOneStepIsRetried(t *testing.T) {
	t.Parallel()
	const fields, spikedStep, steps = "batch: {global: 8, microbatch: 2}", 2, 12
	mild := solo(t, spikedTask(t, mildSpike, fields, Numerics), 1)
	huge := solo(t, spikedTask(t, hugeSpike, fields, Numerics), 1)
	var retried []int
	for step := range steps {
		before := huge.state.Repeats
		mild.advance(t)
		if huge.advance(t); huge.state.Repeats > before {
			retried = append(retried, step)
		}
		got, want := huge.verdict.Metrics[0], mild.verdict.Metrics[0]
		if step != spikedStep && !(want > 0 && math.Abs(got/want-1) < 1e-4) {
			t.Errorf("the loss of step %d is %g, and %g with a mild spike", step, got, want)
		}
	}
	if want := []int{spikedStep, spikedStep + 1}; !slices.Equal(retried, want) {
		t.Errorf("the steps %v are retried, want %v", retried, want)
	}
}

// This covers the sums that no spike in the data reaches so easily: of validations, of rounds and of sparse tables.
func TestAnyGridsRecoverAfterASpike(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mlp", "rounds", "sparse", "sparsequantized"} {
		file := wholeJob(name)
		j := must(job.Parse(file.Name, file.Text))(t)
		j.Numerics = Numerics
		task := must(openTask(t, j))(t)
		usual, spiked := solo(t, task, 1), solo(t, task, 1)
		for !usual.Done() {
			s := spiked.state
			for _, exps := range [][]int16{s.GradExps, s.TrainExps, s.EvalExps} {
				copy(exps, slices.Repeat([]int16{100}, len(exps)))
			}
			usual.advance(t)
			spiked.advance(t)
		}
		if d := distance(spiked.state.params, usual.state.params); !(d < 1e-4) {
			t.Errorf("%s: coarse grids change a weight by %g", name, d)
		}
		for i, want := range usual.state.History {
			got := spiked.state.History[i]
			for k, x := range slices.Concat(want.Train, want.Validation) {
				if y := slices.Concat(got.Train, got.Validation)[k]; !(math.Abs(float64(y-x)) < 1e-4) {
					t.Errorf("%s: score %d of epoch %d is %g with coarse grids, want %g", name, k, want.Epoch, y, x)
				}
			}
		}
	}
}

func TestACallJudgesItsGuessByEachSum(t *testing.T) {
	t.Parallel()
	for version, want := range map[int]bool{14: false, Numerics: true} {
		tr := testjobs.Traced{Epochs: 1, Fed: true, Calls: true, More: fmt.Sprintf("numerics: %d", version)}
		task := must(openTraced(t, tr))(t)
		a := &Attempt{Kind: Update, unguessed: exponents{grad: exact.StartExponents(3)}}
		if got := a.isTooCoarse(task, &Verdict{grad: []int16{0, exact.None, -50}}); got != want {
			t.Errorf("numerics %d: a retry is %t", version, got)
		}
		if a.isTooCoarse(task, &Verdict{grad: []int16{0, exact.None, -10}}) {
			t.Errorf("numerics %d: usual gradients are retried", version)
		}
	}
}

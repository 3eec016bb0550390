package step

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// linearTask returns a task with 22 samples whose model is one matrix, followed by the fields in rest.
func linearTask(t *testing.T, rest string, args ...any) *Task {
	t.Helper()
	return testTask(t, testjobs.File{Name: "linear", Text: fmt.Appendf(nil, `numerics: 4
data: {synthetic: {samples: 22, test_samples: 4, features: 30, classes: 3}}
model: [{dense: {units: 3, activation: softmax, use_bias: false}}]
loss: sparse_categorical_crossentropy
`+rest, args...)})
}

// linearGradient returns the summed gradient of some microbatches of a step of a linearTask, and the number of their samples.
func linearGradient(t *testing.T, task *Task, w []float64, step uint64, lo, hi int) (g []float64, n int) {
	g, x, y := make([]float64, len(w)), make([]float32, 30), make([]float32, 1)
	for mb := lo; mb < hi; mb++ {
		for _, i := range task.Plan.Samples(step, mb, nil) {
			must(task.Train.Read(i, x, y))(t)
			var p [3]float64
			for k := range w {
				p[k%3] += float64(x[k/3]) * w[k]
			}
			sum := math.Exp(p[0]) + math.Exp(p[1]) + math.Exp(p[2])
			for c := range p {
				p[c] = math.Exp(p[c]) / sum
			}
			p[int(y[0])]--
			for k := range g {
				g[k] += float64(x[k/3]) * p[k%3]
			}
			n++
		}
	}
	return g, n
}

// quantized returns v as the virtual worker with a number from 1 quantizes it, or with 0 as the mean is.
func quantized(task *Task, v []float64, step, number uint64) []float64 {
	short := make([]float32, len(v))
	for i, x := range v {
		short[i] = float32(x)
	}
	kernel.Quantize(short, 0, cmp.Or(task.Job.Sync.Bits, 4), rng.New(task.Job.Seed, rng.Quantize, step, number, 0))
	return widened(short)
}

func widened(v []float32) (wide []float64) {
	for _, x := range v {
		wide = append(wide, float64(x))
	}
	return wide
}

func addScaled(sum, v []float64, factor float64) {
	for i, x := range v {
		sum[i] += factor * x
	}
}

func checkFitted(t *testing.T, task *Task, want []float64) {
	t.Helper()
	fit := must(Fit(t.Context(), task, 2, nil))(t)
	if slices.Equal(fit.Params, task.start.params) {
		t.Error("no weight has changed")
	}
	for i, got := range fit.Params {
		if !(math.Abs(float64(got)-want[i]) < 1e-5) {
			t.Errorf("weight %d is %v, at first %v; want %v", i, got, task.start.params[i], want[i])
		}
	}
}

func TestQuantizedStepsAreTheirFormula(t *testing.T) {
	t.Parallel()
	for _, sync := range []string{"{virtual_workers: 3}", "{virtual_workers: 3, bits: 7}"} {
		const text = "optimizer: {sgd: {learning_rate: 0.1}}\nbatch: {global: 18, microbatch: 3}\nsync: %s\nepochs: 3"
		checkQuantizedSteps(t, linearTask(t, text, sync))
	}
}

func checkQuantizedSteps(t *testing.T, task *Task) {
	w := widened(task.start.params)
	for step := range task.TotalSteps() {
		mean, n := make([]float64, len(w)), task.Plan.Microbatches(step)
		for unit := range 3 {
			g, _ := linearGradient(t, task, w, step, unit*n/3, (unit+1)*n/3)
			addScaled(mean, quantized(task, g, step, uint64(unit+1)), 1)
		}
		for i := range mean {
			mean[i] /= float64(task.Plan.Count(step))
		}
		addScaled(w, quantized(task, mean, step, 0), -0.1)
	}
	checkFitted(t, task, w)
}

func TestRoundsAreTheirFormula(t *testing.T) {
	t.Parallel()
	const workers, rate, beta2, decay = 3, 0.02, 0.9, 0.1
	task := linearTask(t, "optimizer: {adamw: {learning_rate: %v, beta_2: %v, weight_decay: %v}}\nbatch: {global: 18, microbatch: 3}\n"+
		"sync: {virtual_workers: %d, local_steps: 4}\nepochs: 5", rate, beta2, decay, workers)
	w := widened(task.start.params)
	v, u := make([]float64, len(w)), make([]float64, len(w))
	for _, round := range [][2]uint64{{0, 4}, {4, 8}, {8, 10}} {
		change, second := make([]float64, len(w)), make([]float64, len(w))
		for unit := range workers {
			local, moment := slices.Clone(w), slices.Clone(v)
			for step := round[0]; step < round[1]; step++ {
				n := task.Plan.Microbatches(step)
				g, samples := linearGradient(t, task, local, step, unit*n/workers, (unit+1)*n/workers)
				for i := 0; i < len(g) && samples > 0; i++ {
					g[i] /= float64(samples)
					moment[i] = beta2*moment[i] + (1-beta2)*g[i]*g[i]
					local[i] -= rate * (decay*local[i] + g[i]/(math.Sqrt(moment[i]/(1-math.Pow(beta2, float64(step+1))))+1e-7))
				}
			}
			addScaled(local, w, -1)
			addScaled(change, quantized(task, local, round[0], uint64(unit+1)), 1)
			addScaled(second, moment, 1.0/workers)
		}
		var rows [30]float64
		var columns [3]float64
		for i, x := range second {
			rows[i/3], columns[i%3], change[i] = rows[i/3]+x, columns[i%3]+x, change[i]/workers
		}
		for i, d := range quantized(task, change, round[0], 0) {
			u[i] = outerMomentum*u[i] + d
			w[i] += d + outerMomentum*u[i]
			v[i] = rows[i/3] * columns[i%3] / (columns[0] + columns[1] + columns[2])
		}
	}
	checkFitted(t, task, w)
}

func TestARoundIsAPartOfAnEpochOrWholeEpochs(t *testing.T) {
	t.Parallel()
	for _, most := range []uint64{2, 7, 25, 100} {
		for _, epoch := range []uint64{1, 3, 10, 26, 469} {
			task := linearTask(t, "batch: {global: 4, microbatch: 2}\nsync: {virtual_workers: 2, local_steps: %d}\nsteps_per_epoch: %d\nepochs: %d", most, epoch, 3000/epoch)
			var at, longest uint64
			for at < task.TotalSteps() {
				n := UpdateSteps(task, at)
				part, whole := at/epoch == (at+n-1)/epoch, at%epoch == 0 && n%epoch == 0
				if n < 1 || n > most || n > max(shortestRound, at/rampSteps) || !part && !whole {
					t.Fatalf("up to %d steps, epochs of %d: a round of %d steps begins with step %d", most, epoch, n, at)
				}
				at, longest = at+n, max(longest, n)
			}
			if at != task.TotalSteps() || 2*longest <= most {
				t.Errorf("up to %d steps, epochs of %d: rounds of up to %d steps end with step %d of %d", most, epoch, longest, at, task.TotalSteps())
			}
		}
	}
}

// spanning has rounds of four epochs.
const spanning = "batch: {global: 16, microbatch: 4}\nsync: {virtual_workers: 2, local_steps: 4}\nvalidation: {split: 0.3}\n"

func TestEpochsWithinARoundShareItsMetricsAndCountAgainstPatience(t *testing.T) {
	t.Parallel()
	task := linearTask(t, spanning+"epochs: 100\nearly_stopping: {patience: 6, min_delta: 100, restore_best: true}")
	var called []int
	fit := must(Fit(t.Context(), task, 1, func(e report.Epoch) { called = append(called, e.Epoch) }))(t)
	if want := []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12}; !slices.Equal(called, want) || len(fit.History) != len(want) {
		t.Fatalf("epochs %v were reported and %d are in the history, want %v", called, len(fit.History), want)
	}
	for i, e := range fit.History {
		last := fit.History[i|3]
		if e.Step != uint64(i+1) || e.Samples != 16 || e.WithinRound != (i%4 != 3) || len(e.Validation) != 1 || e.Validation[0] != last.Validation[0] || e.Train[0] != last.Train[0] {
			t.Errorf("epoch %d is %+v, the last of its round %+v", i+1, e, last)
		}
	}
	best, err := task.Evaluate(t.Context(), fit.Params, task.Validation)
	if err != nil || math.Abs(best.Scalars[0]-float64(fit.History[3].Validation[0])) > 1e-9 {
		t.Errorf("the final model has the loss %v (%v), want that of epoch 4, %v", best, err, fit.History[3].Validation)
	}
}

func TestARoundReducesTheRateOnceAndItsEpochsWaitForTheirValidation(t *testing.T) {
	t.Parallel()
	task := linearTask(t, spanning+"epochs: 12\nreduce_on_plateau: {patience: 1, min_delta: 100}")
	var s *State
	for _, snap := range statesOf(t, task) {
		var err error
		if s, err = FromSnapshot(task, snap); err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(CompleteEpochs(s), func(e report.Epoch) bool { return e.Validation == nil }) {
			t.Errorf("version %d has a complete epoch without validation", s.Transition)
		}
	}
	if s.Plateau.Count != 2 {
		t.Errorf("%d reductions after two rounds without an improvement", s.Plateau.Count)
	}
}

func TestMoreEpochsContinueBeforeARoundThatWasCutShort(t *testing.T) {
	t.Parallel()
	was, is := linearTask(t, spanning+"epochs: 10"), linearTask(t, spanning+"epochs: 15")
	earlier, want := is.Earlier(was.Trajectory, was.canonical), statesOf(t, is)
	for _, snap := range statesOf(t, was) {
		switch s, err := is.GoOn(earlier, snap); {
		case snap.Step == 10:
			if !errors.Is(err, ErrWithinRound) {
				t.Errorf("version %d: got %v, want %v", snap.Transition, err, ErrWithinRound)
			}
		case err != nil || Digest(is, s) != checkpoint.Digest(want[s.Transition]):
			t.Errorf("version %d is not a state of the longer run (%v)", snap.Transition, err)
		}
	}
}

func TestARoundThatIsNotFiniteIsNamedOrSkipped(t *testing.T) {
	t.Parallel()
	const exploding = spanning + "epochs: 8\noptimizer: {adam: {learning_rate: 1e38}}\n"
	if _, err := Fit(t.Context(), linearTask(t, exploding), 1, nil); err == nil || !strings.Contains(err.Error(), "step 0: the change of dense/kernel is not finite") {
		t.Errorf("got %v, want an error that names the tensor", err)
	}
	task := linearTask(t, exploding+"on_nonfinite: skip")
	fit := must(Fit(t.Context(), task, 1, nil))(t)
	if !slices.Equal(fit.Params, task.start.params) || !strings.Contains(string(fit.snapshot.Meta), `"skipped_updates":8`) {
		t.Errorf("the weights have changed, or not all 8 steps are counted as skipped: %s", fit.snapshot.Meta)
	}
}

// Virtual workers read the second moment, so a flipped bit there would reach all replicas through the sum.
func TestEveryHeaderCoversTheSecondMomentInRounds(t *testing.T) {
	t.Parallel()
	s := linearTask(t, spanning).Start()
	before := WatchSum(s, Sequential)
	for i := range s.params {
		was := s.slots[secondMoment][i]
		s.slots[secondMoment][i] = was + 1
		if WatchSum(s, Sequential) == before {
			t.Errorf("element %d is not watched", i)
		}
		s.slots[secondMoment][i] = was
	}
}

func TestEachVirtualWorkerNeedsSamples(t *testing.T) {
	t.Parallel()
	small := linearTask(t, "")
	j := *small.Job
	j.Batch, j.Sync = job.Batch{Global: 64, Microbatch: 8}, &job.Sync{VirtualWorkers: 4, LocalSteps: 1}
	if _, err := NewTask(&j, small.Train, nil); err == nil || !strings.Contains(err.Error(), "with 22 training samples a step has only 3 microbatches") {
		t.Errorf("got %v, want an error that says why", err)
	}
	j.Sync.VirtualWorkers = 8 // the default, which the job's author has not chosen
	if s := finalState(t, must(NewTask(&j, small.Train, nil))(t)); s.Step == 0 {
		t.Error("a job with a virtual worker for each microbatch has not trained")
	}
}

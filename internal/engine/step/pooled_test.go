package step

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/shard"
)

// The variables of testjobs.Traced.
const (
	kernelAt, movingMeanAt, velocityAt, seedAt, totalAt, countAt = 0, 1, 2, 5, 6, 7
)

// pooledPass is wholeSteps.pass for a job that pools its batches. Each batch takes its own step from the same state,
// and the results are combined by hand. That works because the optimizer is linear in the gradient.
func (w *wholeSteps) pooledPass(kind program.Kind, first, end, batch int) (logs []float64) {
	var total, count float64
	for ; first < end; first += batch * w.tr.Pooled {
		before := w.state
		kernel, velocity := before[kernelAt].Float64s(), before[velocityAt].Float64s()
		gradient, largest := make([]float64, len(kernel)), []float64{0, 0, 0}
		var results [][]program.Tensor
		for i := 0; i < w.tr.Pooled && first+i*batch < end; i++ {
			seed := slices.Clone(program.Elements[uint64](before[seedAt]))
			for k := range seed {
				seed[k] += uint64(int32(i * 0x61c88647))
			}
			w.state = slices.Clip(slices.Clone(before))
			w.state[seedAt] = program.TensorOf(before[seedAt].Shape, seed...)
			for k, x := range w.pass(kind, first+i*batch, min(first+(i+1)*batch, end), batch)[1:] {
				largest[k] += x
			}
			for k, x := range w.state[velocityAt].Float64s() {
				gradient[k] += x - velocity[k]/2
			}
			total, count = total+w.state[totalAt].Float64s()[0], count+w.state[countAt].Float64s()[0]
			results = append(results, w.state)
		}
		w.state, logs = results[0], []float64{total / count}
		for _, sum := range largest {
			logs = append(logs, sum/float64(len(results)))
		}
		if kind == program.Train {
			for k := range kernel {
				velocity[k] = velocity[k]/2 + gradient[k]
				kernel[k] -= velocity[k] / 2
			}
			w.state[kernelAt] = program.TensorFrom(before[kernelAt].Shape, kernel...)
			w.state[velocityAt] = program.TensorFrom(before[velocityAt].Shape, velocity...)
		}
	}
	return logs
}

func TestAPooledProgramSumsTheGradientsOfWholeSteps(t *testing.T) {
	t.Parallel()
	for _, pooled := range []int{1, 2, 3, 5} { // an epoch has four batches, and the last has one sample
		tr := testjobs.Traced{Pooled: pooled, Epochs: 2, More: "shuffle: none"}
		built := must(openTraced(t, tr))(t)
		fitted, whole := must(Fit(t.Context(), built, 1, nil))(t), newWholeSteps(t, tr)
		if fitted.Steps != 8 || built.Exchanges() != 0 {
			t.Errorf("%d batches: %d steps and %d exchanges, want 8 and 0", pooled, fitted.Steps, built.Exchanges())
		}
		const samples, all = testjobs.TracedSamples, testjobs.TracedSamples + testjobs.TracedValidationSamples
		for _, epoch := range fitted.History {
			expectClose(t, "training", epoch.Train, whole.pooledPass(program.Train, 0, samples, testjobs.TracedBatch))
			tested := whole.pooledPass(program.Test, samples, all, testjobs.TracedTestedBatch)
			expectClose(t, "validation", epoch.Validation, tested)
		}
		weights := append(whole.state[kernelAt].Float64s(), whole.state[movingMeanAt].Float64s()...)
		expectClose(t, fmt.Sprint("the weights with ", pooled), fitted.Params, weights)
	}
}

// expectResumable trains a task, resumes each of its states on other threads, and returns the final one.
func expectResumable(t *testing.T, task *Task, feed *batches.Block) *State {
	t.Helper()
	straight := fedSolo(t, task, task.Start(), feed, 1)
	for !straight.Done() {
		resumed := fedSolo(t, task, must(FromSnapshot(task, Snapshot(task, straight.state)))(t), feed, 3)
		advance(t, straight)
		advance(t, resumed)
		if straight.Digest() != resumed.Digest() {
			t.Fatalf("version %d differs after a resume", straight.Transition())
		}
	}
	return straight.state
}

func TestPooledStepsResumeFromEachStateWithAnyThreads(t *testing.T) {
	t.Parallel()
	const quantized = "sync: {local_steps: 1}"
	for name, tr := range map[string]testjobs.Traced{
		"stored":              {},
		"stored, quantized":   {More: quantized},
		"two gradients":       {Coupled: true},
		"two large gradients": {Coupled: true, Features: LargeExchange, More: quantized},
		"fed":                 {Fed: true, Coupled: true},
		"fed, quantized":      {Fed: true, More: quantized},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tr.Pooled, tr.Epochs = 3, 3
			task := must(openTraced(t, tr))(t)
			if got := task.Exchanges() == 1; got != tr.Coupled {
				t.Errorf("it has %d exchanges", task.Exchanges())
			}
			var feed *batches.Block
			if tr.Fed {
				all := must(tr.Batches())(t)
				feed = must(batches.Decode(testjobs.Block(all, 0, len(all)), task.FeedLayout()))(t)
			}
			if s := expectResumable(t, task, feed); tr.Fed && s.Feed.Batches != feed.End {
				t.Errorf("the run has consumed %d of %d batches", s.Feed.Batches, feed.End)
			}
		})
	}
	for _, more := range []string{"", quantized} {
		task, feed := fedTask(t, testjobs.Fed{Training: true, Validation: true, Pooled: 3, Epochs: 4, More: more})
		if s := expectResumable(t, task, feed); s.Feed.Batches != feed.End {
			t.Errorf("layers with %q have consumed %d of %d batches", more, s.Feed.Batches, feed.End)
		}
	}
}

func TestASpotCheckAfterTrainingMayHaveTheShortBatch(t *testing.T) {
	t.Parallel()
	task := must(openTraced(t, testjobs.Traced{Pooled: 4, Epochs: 1}))(t)
	s := task.Start()
	digestIn := func(a *Attempt, share shard.Range) uint64 {
		a.SpotChecks = []int{3}
		return must(NewEngine(task, 1).Compute(t.Context(), a, share, s.params, nil))(t).SpotDigests[0]
	}
	got, want := digestIn(FarewellAttempt(task, s), shard.Range{}), digestIn(NextAttempt(task, s), shard.Range{Hi: 4})
	if got != want {
		t.Errorf("the digest is %x, but %x in the update", got, want)
	}
}

func TestSyncQuantizesThePooledGradientOfAProgram(t *testing.T) {
	t.Parallel()
	levels := func(more string) int {
		task := must(openTraced(t, testjobs.Traced{Pooled: 2, Epochs: 1, Features: 20, More: more}))(t)
		solo := must(NewRecomputer(task, nil, 1))(t)
		defer solo.Close()
		must(solo.Compute(t.Context()))(t)
		return len(slices.Compact(slices.Sorted(slices.Values(solo.mean.Dense[:16+15]))))
	}
	if exact, quantized := levels(""), levels("sync: {local_steps: 1}"); exact < 25 || quantized > 17 {
		t.Errorf("a block has %d distinct values, and %d if it is quantized", exact, quantized)
	}
}

// A change computes the next value of a variable from the features of a batch.
type change func(b *program.Builder, old, x program.Value) program.Value

// withChange returns an edit that replaces the train steps by one with a gradient and the change of a variable.
func withChange(variable int, change change) func(*program.File) {
	return func(file *program.File) {
		for i, step := range file.Steps[:2] {
			var b program.Builder
			var state []program.Value
			for _, shape := range step.Function.Inputs {
				state = append(state, b.Input(shape))
			}
			x := state[len(file.State)]
			mean := b.Apply(program.Divide, b.Reduce(program.Add, x, 0), b.Full(file.State[movingMeanAt].Shape, 8))
			gradient := b.Broadcast(mean, file.State[kernelAt].Shape.Dims, 0)
			state[kernelAt] = b.Apply(program.Subtract, state[kernelAt], gradient)
			state[variable] = change(&b, state[variable], x)
			f, err := b.Function(append(state[:len(file.State)], state[totalAt])...)
			if err != nil {
				panic(err)
			}
			step.Function, step.Logs, step.Pooled = f, []string{"loss"}, []program.Value{gradient}
			file.Steps[i] = step
		}
	}
}

func TestEachVariableOfAPooledStepHasARuleOrIsRefused(t *testing.T) {
	t.Parallel()
	type builder = *program.Builder
	firstRow := func(b builder, x program.Value) program.Value { return b.Reshape(b.Slice(x, 0, 0, 1), 5) }
	x, _ := testjobs.Traced{}.Samples()
	for name, c := range map[string]struct {
		variable int
		change   change
		want     float64 // its first element after one update with four of five batches
		refusal  string
	}{
		"a counter counts batches": {variable: movingMeanAt, want: -4,
			change: func(b builder, old, _ program.Value) program.Value {
				return b.Apply(program.Subtract, old, b.Full(b.Shape(old), 1))
			}},
		"a schedule advances with each batch": {variable: movingMeanAt, want: 15,
			change: func(b builder, old, _ program.Value) program.Value {
				return b.Apply(program.Add, b.Apply(program.Add, old, old), b.Full(b.Shape(old), 1))
			}},
		"a value of the batch is that of the last": {variable: movingMeanAt, want: float64(x[120]),
			change: func(b builder, _, x program.Value) program.Value { return b.Apply(program.Abs, firstRow(b, x)) }},
		"a moving mean keeps its pace": {variable: movingMeanAt, want: float64(x[0]+x[40]+x[80]+x[120]) / 4 * 15 / 16,
			change: func(b builder, old, x program.Value) program.Value {
				sum := b.Apply(program.Add, old, b.Reduce(program.Add, b.Slice(x, 0, 0, 1), 0))
				return b.Apply(program.Divide, sum, b.Full(b.Shape(old), 2))
			}},
		"a queue sees each batch": {variable: movingMeanAt, want: float64(x[120]),
			change: func(b builder, old, x program.Value) program.Value {
				return b.Concatenate(0, b.Slice(firstRow(b, x), 0, 0, 1), b.Slice(old, 0, 0, 4))
			}},
		"the state of a recurrent layer": {variable: movingMeanAt, refusal: "weight/0 cannot be pooled, because each",
			change: func(b builder, old, x program.Value) program.Value {
				axes := &program.DotAxes{LeftSum: []int{1}, RightSum: []int{0}}
				product := b.Op(program.Op{Code: program.Dot, Args: []program.Value{x, old}, Dot: axes})
				return b.Broadcast(b.Reshape(b.Slice(product, 0, 0, 1)), b.Shape(old).Dims)
			}},
		"a metric that is no sum sees each batch": {variable: totalAt,
			want: float64(x[0]/8 + x[40]/4 + x[80]/2 + x[120]),
			change: func(b builder, old, x program.Value) program.Value {
				half := b.Apply(program.Divide, old, b.Scalar(program.Float32, 2))
				return b.Apply(program.Add, half, b.Reshape(b.Slice(firstRow(b, x), 0, 0, 1)))
			}},
	} {
		tr := testjobs.Traced{Pooled: 5, Epochs: 1, More: "shuffle: none", Edit: withChange(c.variable, c.change)}
		task, err := openTraced(t, tr)
		if c.refusal != "" {
			if err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: got %v, want %q", name, err, c.refusal)
			}
			continue
		}
		fitted := must(Fit(t.Context(), must(task, err)(t), 1, nil))(t)
		got := map[int]float32{movingMeanAt: fitted.Params[15], totalAt: float32(fitted.History[0].Train[0])}
		expectClose(t, name, []float32{got[c.variable]}, []float64{c.want})
	}
}

package step

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/train/report"
)

func openTraced(t *testing.T, tr testjobs.Traced) (*Task, error) {
	t.Helper()
	j, data, start, err := tr.Open(t.TempDir())
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { must(0, dataset.Close(data))(t) }) // Windows deletes no open file
	lacking, err := NewTask(j, data, nil)
	if err != nil {
		return nil, err
	}
	return lacking.LoadWeights(start)
}

// wholeSteps trains a job whose samples keep their order with the undivided steps and the plain interpreter.
type wholeSteps struct {
	t     *testing.T
	tr    testjobs.Traced
	state []program.Tensor
}

func newWholeSteps(t *testing.T, tr testjobs.Traced) *wholeSteps {
	w := &wholeSteps{t: t, tr: tr}
	for _, v := range tr.Variables() {
		w.state = append(w.state, program.NewTensor(v.Shape))
	}
	return w
}

// pass resets the metrics, runs the steps for some samples, and returns the elements of the last logs.
func (w *wholeSteps) pass(kind program.Kind, first, end, batch int) (logs []float64) {
	for i, v := range w.tr.Variables() {
		if v.Role == program.Metric {
			w.state[i] = program.NewTensor(v.Shape)
		}
		if v.IsLearningRate {
			w.state[i] = program.TensorFrom(v.Shape, 0.5)
		}
	}
	x, labels := w.tr.Samples()
	width := len(x) / len(labels)
	for ; first < end; first += batch {
		n := min(batch, end-first)
		classes := program.NewTensor(program.Int32.Of(n))
		for i := range n {
			program.Elements[int32](classes)[i] = int32(labels[first+i])
		}
		samples := program.TensorOf(program.Float32.Of(n, width), x[first*width:][:n*width]...)
		results := must(plain.Run(w.tr.Step(kind, n).Function, append(w.state, samples, classes), nil))(w.t)
		w.state, logs = slices.Clip(results[:len(w.state)]), nil
		for _, log := range results[len(w.state):] {
			logs = append(logs, log.Float64s()...)
		}
	}
	return logs
}

func expectClose[T float32 | report.Number](t *testing.T, what string, got []T, want []float64) {
	t.Helper()
	isClose := func(a T, b float64) bool { return math.Abs(float64(a)-b) <= 1e-4*math.Abs(b)+1e-6 }
	if !slices.EqualFunc(got, want, isClose) {
		t.Errorf("%s: got %v, want %v", what, got[:min(len(got), 8)], want[:min(len(want), 8)])
	}
}

func TestAProgramTrainsAsItsWholeStepsDoOnAnyThreads(t *testing.T) {
	t.Parallel()
	for name, tr := range map[string]testjobs.Traced{
		"independent samples": {},
		"sums and gathers":    {Coupled: true},
		"a large exchange":    {Coupled: true, Features: LargeExchange + 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tr.Epochs, tr.More = 2, "shuffle: none"
			built := must(openTraced(t, tr))(t)
			if got := built.Exchanges() > 0; got != tr.Coupled {
				t.Errorf("it has %d exchanges", built.Exchanges())
			}
			want := []string{"loss", "largest[0]", "largest[1]", "largest[2]"}
			if !slices.Equal(built.Scalars(), want) {
				t.Errorf("the scalars are %q, want %q", built.Scalars(), want)
			}
			fitted, whole := must(Fit(t.Context(), built, 1, nil))(t), newWholeSteps(t, tr)
			const samples, all = testjobs.TracedSamples, testjobs.TracedSamples + testjobs.TracedValidationSamples
			for _, epoch := range fitted.History {
				expectClose(t, "training", epoch.Train, whole.pass(program.Train, 0, samples, testjobs.TracedBatch))
				tested := whole.pass(program.Test, samples, all, testjobs.TracedTestedBatch)
				expectClose(t, "validation", epoch.Validation, tested)
			}
			weights := append(whole.state[0].Float64s(), whole.state[1].Float64s()...)
			expectClose(t, "the weights", fitted.Params, weights)
			other := must(Fit(t.Context(), built, 3, nil))(t)
			if epochs := len(fitted.History); epochs != 2 || other.State != fitted.State {
				t.Errorf("%d epochs give the state %x, but %x on three threads", epochs, fitted.State, other.State)
			}
		})
	}
}

func TestEachCheckpointOfAProgramResumesToTheSameState(t *testing.T) {
	t.Parallel()
	built := must(openTraced(t, testjobs.Traced{Coupled: true, Epochs: 2}))(t)
	want := must(Fit(t.Context(), built, 1, nil))(t).State
	for solo := must(NewRecomputer(built, nil, 1))(t); ; {
		if solo.Done() {
			solo.Close()
			if solo.Digest() != want {
				t.Errorf("the final state is %x, want %x", solo.Digest(), want)
			}
			return
		}
		must(solo.Compute(t.Context()))(t)
		solo.Commit()
		solo.Close()
		solo = must(NewRecomputer(built, Snapshot(built, solo.state), 1))(t)
	}
}

func TestAProgramEndsInTheRecordedBitsOfItsVersion(t *testing.T) {
	t.Parallel()
	for version, want := range map[int]string{13: "6d15fc541122bd97", 14: "6d15fc541122bd97"} {
		var models []byte
		for _, tr := range []testjobs.Traced{{}, {Coupled: true}, {Coupled: true, Features: 5000}} {
			tr.Epochs, tr.More = 2, fmt.Sprint("numerics: ", version)
			built := must(openTraced(t, tr))(t)
			model := must(Fit(t.Context(), built, 1, nil))(t).Model
			models = append(models, model[:]...)
		}
		if got := fmt.Sprintf("%.8x", sha256.Sum256(models)); got != want {
			t.Errorf("numerics %d: the digest of the models is %s, recorded is %s", version, got, want)
		}
	}
}

func TestAJobNeedsALearningRateOnlyIfItsProgramHasAVariableForOne(t *testing.T) {
	t.Parallel()
	open := func(edit func(*program.File)) (*Task, error) {
		j, data, start, err := testjobs.Traced{Epochs: 2, Edit: edit}.Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { must(0, dataset.Close(data))(t) })
		j.Program.LearningRate = optim.Schedule{}
		lacking, err := NewTask(j, data, nil)
		if err != nil {
			return nil, err
		}
		return lacking.LoadWeights(start)
	}
	const want = "program.learning_rate: missing, but the program has a variable"
	if _, err := open(nil); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	built := must(open(func(file *program.File) {
		for i := range file.State {
			file.State[i].IsLearningRate = false
		}
	}))(t)
	solo := must(NewRecomputer(built, nil, 1))(t)
	defer solo.Close()
	for len(solo.state.History) == 0 {
		must(solo.Compute(t.Context()))(t)
		solo.Commit()
	}
	if rate := solo.state.History[0].LR; !math.IsNaN(float64(rate)) {
		t.Errorf("the epoch has the learning rate %v, want NaN", rate)
	}
	restored := must(FromSnapshot(built, Snapshot(built, solo.state)))(t)
	if got, want := ChecksumsOf(restored, Sequential), ChecksumsOf(solo.state, Sequential); got != want {
		t.Errorf("its checkpoint has the checksums %v, want %v", got, want)
	}
}

func TestEarlyStoppingRestoresTheWeightsOfAProgramButNotItsOptimizer(t *testing.T) {
	t.Parallel()
	const worst = "early_stopping: {monitor: loss, mode: max, patience: 2, restore_best: true}"
	stopped := must(Fit(t.Context(), must(openTraced(t, testjobs.Traced{Epochs: 9, More: worst}))(t), 1, nil))(t)
	first := must(Fit(t.Context(), must(openTraced(t, testjobs.Traced{Epochs: 1}))(t), 1, nil))(t)
	if stopped.Model != first.Model || len(stopped.History) != 3 {
		t.Errorf("%d epochs give the model %x, want 3 and %x", len(stopped.History), stopped.Model, first.Model)
	}
	for _, x := range stopped.Snapshot().State {
		if x.Name == "optimizer/state/optimizer_2" && x.Data[0] != float32(stopped.Steps) {
			t.Errorf("the optimizer has counted %v steps, want %d", x.Data[0], stopped.Steps)
		}
	}
}

// withLoop returns an edit after which the first step counts up to a million in a loop that has a bound. The loop
// begins with a variable, or with the labels of the batch.
func withLoop(bound int, readsBatch bool) func(*program.File) {
	return func(file *program.File) {
		f := file.Steps[0].Function
		shapes, start := f.Shapes(), program.Value(len(file.State)-1)
		if readsBatch {
			start = program.Value(len(f.Inputs) - 1)
		}
		var condition, body program.Builder
		shape := shapes[start]
		isBelow := condition.Apply(program.Less, condition.Input(shape), condition.Full(shape, 1e6))
		all := program.OtherAxes(shape.Rank())
		goesOn, _ := condition.Function(condition.Reduce(program.Or, isBelow, all...))
		next, _ := body.Function(body.Apply(program.Add, body.Input(shape), body.Full(shape, 1)))
		f.Ops = append(f.Ops, program.Op{
			Code: program.While, Args: []program.Value{start}, Results: []program.Shape{shape},
			Bodies: []*program.Function{goesOn, next}, Bound: bound,
		})
		f.Outputs = append(f.Outputs, program.Value(len(shapes)))
		file.Steps[0].Logs = append(file.Steps[0].Logs, "counted")
	}
}

func TestALoopThatExceedsItsBoundEndsTheRun(t *testing.T) {
	t.Parallel()
	for _, readsBatch := range []bool{false, true} {
		built := must(openTraced(t, testjobs.Traced{Epochs: 1, Edit: withLoop(10, readsBatch)}))(t)
		_, err := Fit(t.Context(), built, 1, nil)
		if err == nil || !strings.Contains(err.Error(), "exceeded its bound") {
			t.Errorf("with a loop over the batch (%t), got the error %v", readsBatch, err)
		}
	}
}

func TestAProgramStopsOnRequest(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	built := must(openTraced(t, testjobs.Traced{Coupled: true, Epochs: 1}))(t)
	solo := must(NewRecomputer(built, nil, 2))(t)
	defer solo.Close()
	solo.pool.engine.InjectPartFault(func(*Attempt, int, int, []float64) { cancel() })
	if _, err := solo.Compute(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got the error %v, want that of the context", err)
	}
}

func TestUnsuitableProgramsAreRefusedBeforeTraining(t *testing.T) {
	t.Parallel()
	endless := func(file *program.File) {
		withLoop(program.MaxBound, false)(file)
		loop := &file.Steps[0].Function.Ops[len(file.Steps[0].Function.Ops)-1]
		outer := *loop
		outer.Args = []program.Value{0}
		body := &program.Function{Inputs: loop.Results, Ops: []program.Op{outer}, Outputs: []program.Value{1}}
		loop.Bodies = []*program.Function{loop.Bodies[0], body}
	}
	without := func(step int) func(*program.File) {
		return func(file *program.File) { file.Steps = slices.Delete(file.Steps, step, step+1) }
	}
	wider := func(file *program.File) {
		f := file.Steps[2].Function
		f.Inputs, f.Ops, f.Outputs = append(f.Inputs, program.Bool.Of(10)), nil, f.Outputs[:len(file.State)]
		for i := range f.Outputs {
			f.Outputs[i] = program.Value(i)
		}
		file.Steps[2].Logs = nil
	}
	for want, tr := range map[string]testjobs.Traced{
		"no train step for a batch of 8":   {Edit: without(0)},
		"no train step for a batch of 1":   {Edit: without(1)},
		"no test step for a batch of 3":    {Edit: without(3)},
		"samples of 7 values, but those":   {Edit: wider},
		"cannot be interrupted":            {Edit: endless},
		"format version is 9":              {Edit: func(file *program.File) { file.Version = 9 }},
		"has no tensor model/other":        {Edit: func(file *program.File) { file.State[0].Name = "other" }},
		"stored under the name":            {Edit: func(file *program.File) { file.State[1].Name = "trainable_0" }},
		`has no log "val_accuracy" (want`:  {More: "early_stopping: {monitor: val_accuracy}"},
		"only with batch.pooled":           {More: "sync: {virtual_workers: 2}"},
		"loss: the job's program is the w": {More: "loss: mse"},
	} {
		tr.Epochs = 1
		if _, err := openTraced(t, tr); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}

func TestAFedBatchNeedsAStepThatSuitsIt(t *testing.T) {
	t.Parallel()
	tr := testjobs.Traced{Fed: true, Epochs: 1}
	built := must(openTraced(t, tr))(t)
	further := func(other testjobs.Traced, samples int) string {
		steps := []program.Step{other.Step(program.Train, samples)}
		return must(traced.Encode(&program.File{Version: program.Version, State: other.Variables(), Steps: steps}))(t)
	}
	for want, text := range map[string]string{
		"no train step for a batch of 5": "",
		"step for a batch of 5 samples":  further(tr, 6),
		"variables of the job's program": further(testjobs.Traced{Features: 4}, 5),
		"compressed with gzip":           "text",
	} {
		state := built.Start()
		batch := &batches.Batch{Label: batches.Label{Samples: 5, Program: text}}
		err := SetBatch(built, state, NextAttempt(built, state), batch)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}

func TestAProgramRefusesCheckpointsThatItCannotContinue(t *testing.T) {
	t.Parallel()
	built := must(openTraced(t, testjobs.Traced{Epochs: 1}))(t)
	final := must(Fit(t.Context(), built, 1, nil))(t).Snapshot()
	if _, err := Fork(built.Job, built.AllData, nil, final); err == nil || !strings.Contains(err.Error(), "fork:") {
		t.Errorf("a fork gives the error %v", err)
	}
	for name, edit := range map[string]func(*State){
		"too few logs":             func(s *State) { s.Running = nil },
		"a validation of no epoch": func(s *State) { s.Next, s.History = Evaluate, nil },
		"a batch beyond the last":  func(s *State) { s.Next, s.Feed.ValidationBatches = Evaluate, 2 },
	} {
		s := must(FromSnapshot(built, final))(t)
		edit(s)
		if _, err := FromSnapshot(built, Snapshot(built, s)); err == nil {
			t.Errorf("a checkpoint with %s is accepted", name)
		}
	}
}

func TestAModelWithAProgramCanOnlyTrain(t *testing.T) {
	t.Parallel()
	built := must(openTraced(t, testjobs.Traced{Epochs: 1}))(t)
	params := built.Start().Params()
	_, evaluating := built.Evaluate(t.Context(), params, built.Train)
	_, predicting := built.Predict(t.Context(), params, make([]float32, built.Model.InputLen()))
	_, _, loading := built.WithWeights(built.ForkStart())
	_, opening := ForEvaluation(built.Job, built.AllData, nil)
	for i, err := range []error{evaluating, predicting, loading, opening} {
		if !errors.Is(err, task.ErrTraced) {
			t.Errorf("use %d gives the error %v", i, err)
		}
	}
}

func TestCorruptTrailersAreRejected(t *testing.T) {
	t.Parallel()
	entry := func(microbatch int) []byte { return appendTrailer(nil, microbatch, []byte{7, 8}) }
	valid := appendTrailers([]byte("rest"), entry(1))
	vd := &Verdict{trailers: make([][]byte, 2)}
	rest, err := vd.cutTrailers(valid, 2)
	if err != nil || string(rest) != "rest" || string(vd.trailers[1]) != "\x07\x08" {
		t.Fatalf("got %q and %q: %v", rest, vd.trailers, err)
	}
	for name, header := range map[string][]byte{
		"a repeated microbatch": valid,
		"an unknown microbatch": appendTrailers(nil, entry(2)),
		"a part of a trailer":   appendTrailers(nil, entry(0)[1:]),
		"a length beyond it":    valid[5:],
		"no length":             {1},
	} {
		if _, err := vd.cutTrailers(header, 2); !errors.Is(err, errInvalidTrailers) {
			t.Errorf("a header with %s gives the error %v", name, err)
		}
	}
}

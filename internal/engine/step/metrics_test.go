package step

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// fitCase is a run of Keras' Model.fit, recorded by nn/testdata/metrics.py.
type fitCase struct {
	Name, Loss   string
	Classes      int
	Rate         float64
	Epochs       int
	Smoothing    float64
	X            []float32
	IDs          []float32
	SampleWeight []float32 `json:"sample_weight"`
	ClassWeight  []float64 `json:"class_weight"`
	Regularizer  nn.Regularizer
	Start, End   []float32
	History      map[string][]float64
}

func readFits(t *testing.T) []fitCase {
	t.Helper()
	b := must(os.ReadFile("../../../nn/testdata/metrics.json"))(t)
	var all struct{ Fits []fitCase }
	if err := json.Unmarshal(b, &all); err != nil {
		t.Fatal(err)
	}
	return all.Fits
}

// task returns the same run as a task.
func (c fitCase) task(t *testing.T) *Task {
	t.Helper()
	samples := len(c.IDs)
	info := dataset.Info{Name: c.Name, Input: []int{len(c.X) / samples}, Target: 1, Classes: c.Classes}
	m, err := dataset.NewMemory(info, nil, c.X, c.IDs)
	if err == nil && c.SampleWeight != nil {
		m, err = m.Weigh(c.SampleWeight)
	}
	if err != nil {
		t.Fatal(err)
	}
	j := job.Default()
	j.Numerics = numerics.V3 // whose metrics are those of Keras
	hidden, end := nn.NewDense(5, "tanh"), nn.NewDense(3, "softmax")
	hidden.KernelRegularizer = c.Regularizer
	if c.Loss == "binary_crossentropy" {
		end = nn.NewDense(1, "sigmoid")
	}
	j.Model, j.Loss, j.ClassWeight, j.LabelSmoothing = []job.Section{hidden, end}, c.Loss, c.ClassWeight, c.Smoothing
	for name := range c.History {
		if !strings.HasPrefix(name, "val_") && name != "loss" {
			j.Metrics = append(j.Metrics, name)
		}
	}
	slices.Sort(j.Metrics)
	j.Optimizer = &optim.SGD{LearningRate: optim.Constant(c.Rate)}
	j.Batch, j.Epochs = job.Batch{Global: samples, Microbatch: 5}, c.Epochs
	j.Validation = &job.Validation{Split: 1. / 3}
	task, err := NewTask(j, m, nil)
	if err != nil {
		t.Fatal(err)
	}
	copy(task.start.params, c.Start)
	return task
}

// The metrics of each epoch and the final weights are those of Keras, with sample weights, class
// weights and regularizers.
func TestHistoryMatchesKeras(t *testing.T) {
	for _, c := range readFits(t) {
		t.Run(c.Name, func(t *testing.T) {
			task := c.task(t)
			fit := must(Fit(t.Context(), task, 2, nil))(t)
			for name, want := range c.History {
				for i, e := range fit.History {
					if got := float64(task.Monitored(e, name)); !(math.Abs(got-want[i]) <= 3e-6) {
						t.Errorf("epoch %d: %s is %v, want %v", e.Epoch, name, got, want[i])
					}
				}
			}
			for i, want := range c.End {
				if got := fit.Params[i]; !(math.Abs(float64(got-want)) <= 3e-6) {
					t.Fatalf("parameter %d is %v, want %v", i, got, want)
				}
			}
		})
	}
}

// countsTask has metrics that count by class and by threshold, and sample weights.
func countsTask(t *testing.T) *Task {
	t.Helper()
	j := parseJob(t, "%s", wholeJob("counts").Text)
	train, _, err := j.Data.(*dataset.Synthetic).Generate()
	if err != nil {
		t.Fatal(err)
	}
	weights := make([]float32, train.Len())
	for i := range weights {
		weights[i] = float32(i%7) / 3
	}
	return must(NewTask(j, must(train.Weigh(weights))(t), nil))(t)
}

func TestSumsOfMetricsDoNotDependOnTheSplit(t *testing.T) {
	t.Parallel()
	task := countsTask(t)
	s := task.Start()
	for _, kind := range []Kind{Update, Evaluate} {
		a := NextAttempt(task, s)
		if kind == Evaluate {
			a = &Attempt{Kind: Evaluate, ScalarExps: task.startExponents(Evaluate)}
		}
		exact.Raise(a.ScalarExps, slices.Repeat([]int16{6}, len(a.ScalarExps)))
		total := func(cuts []int) []float64 {
			sums := make([]float64, task.numSums(kind))
			for i := range len(cuts) - 1 {
				e := NewEngine(task, 1)
				c := must(e.Compute(context.Background(), a, shard.Range{Lo: cuts[i], Hi: cuts[i+1]}, s.params, nil))(t)
				for j, x := range c.Scalars.Acc() {
					sums[j] += x
				}
			}
			return sums
		}
		n := Microbatches(task, a)
		want := total([]int{0, n})
		for seed := range longtest.Or(8, 50) {
			cuts := append(rapid.SliceOf(rapid.IntRange(0, n)).Example(seed), 0, n)
			slices.Sort(cuts)
			if got := total(cuts); !slices.Equal(bitsOf(got), bitsOf(want)) {
				t.Fatalf("seed %d: the sums of %s differ if it is cut at %v", seed, kind, cuts)
			}
		}
	}
}

func TestSampleWeightsChangeTheLossOnly(t *testing.T) {
	with := countsTask(t)
	without := must(openTask(t, with.Job))(t)
	if with.Trajectory == without.Trajectory {
		t.Error("the run fingerprint does not depend on the sample weights")
	}
	params := with.Start().params
	a := must(with.Evaluate(t.Context(), params, with.Validation))(t)
	b := must(with.Evaluate(t.Context(), params, without.Validation))(t)
	if a.Scalars[0] == b.Scalars[0] || !slices.Equal(a.Scalars[1:], b.Scalars[1:]) || !reflect.DeepEqual(a.Confusion, b.Confusion) {
		t.Errorf("with weights %v, without %v", a, b)
	}
}

// No attempt is retried because of a count.
func TestCountsFitTheirFirstGrid(t *testing.T) {
	task := countsTask(t)
	e := NewEngine(task, 1)
	for _, a := range []*Attempt{{Kind: Update, GradExps: task.Start().GradExps, ScalarExps: task.startExponents(Update)}, {Kind: Evaluate, ScalarExps: task.startExponents(Evaluate)}} {
		c := must(e.Compute(context.Background(), a, shard.Range{Hi: Microbatches(task, a)}, task.Start().params, nil))(t)
		for i, m := range task.metricsOf(a.Kind) {
			if fits := c.Scalars.Seen()[i] <= a.ScalarExps[i]; fits == m.metric.Mean {
				t.Errorf("%s, %s: fits its first grid is %v", a.Kind, m.metric.Name, fits)
			}
		}
	}
}

func TestCountsOfAnEpochAreIntegers(t *testing.T) {
	task := countsTask(t)
	f := solo(t, task, 1)
	s := f.state
	checked := false
	for !f.Done() {
		f.advance(t)
		for _, c := range task.metricsOf(Update) {
			if c.metric.Mean || s.Samples == 0 {
				continue
			}
			checked = true
			for _, x := range s.Running[c.lo:c.hi] {
				if x != report.Number(math.Trunc(float64(x))) || float64(x) > float64(s.Samples)*4 {
					t.Fatalf("%s: a sum of %v over %d samples", c.metric.Name, x, s.Samples)
				}
			}
		}
	}
	if !checked {
		t.Error("no sum was checked")
	}
}

func TestEarlyStoppingOnAUC(t *testing.T) {
	task := countsTask(t)
	f := solo(t, task, 2)
	fit := must(f.fit(t.Context(), nil))(t)
	s := f.state
	best, at := math.Inf(-1), 0
	for _, e := range fit.History {
		if auc := float64(task.Monitored(e, "val_auc")); auc > best+0.02 {
			best, at = auc, e.Epoch
		}
	}
	if s.Stopping.BestEpoch != at || float64(s.Stopping.Best) != best || s.Stopping.Stopped != len(fit.History) || at == len(fit.History) {
		t.Fatalf("stopped as %+v, the greatest AUC is %v in epoch %d of %d", s.Stopping, best, at, len(fit.History))
	}
	for _, e := range fit.History {
		if kept := e.Epoch == at || e.Epoch == len(fit.History); kept != (e.Confusion != nil) {
			t.Errorf("the confusion matrix of epoch %d is kept: %v", e.Epoch, e.Confusion != nil)
		}
	}
	e := must(task.Evaluate(t.Context(), fit.Params, task.Validation))(t)
	if !reflect.DeepEqual(e.Confusion, fit.History[at-1].Confusion) {
		t.Errorf("the confusion matrix of the best weights is %v, in the history it is %v", e.Confusion, fit.History[at-1].Confusion)
	}
	for i, v := range fit.History[at-1].Validation {
		if math.Abs(e.Scalars[i]-float64(v)) > 1e-12 {
			t.Errorf("%s of the best weights is %v, in the history it is %v", task.Scalars()[i], e.Scalars[i], v)
		}
	}
}

func TestConfusionMatricesArePartOfTheState(t *testing.T) {
	task := countsTask(t)
	s := finalState(t, task)
	again := must(FromSnapshot(task, Snapshot(task, s)))(t)
	if Digest(task, again) != Digest(task, s) || WatchSum(again, Sequential) != WatchSum(s, Sequential) || !reflect.DeepEqual(again.History, s.History) {
		t.Error("the restored state differs")
	}
	s.Transition = 0 // WatchSum includes the history
	before := WatchSum(s, Sequential)
	s.History[len(s.History)-1].Confusion[1][2]++
	if WatchSum(s, Sequential) == before {
		t.Error("WatchSum misses a changed count")
	}
}

func TestMetricsOfNaNOutputs(t *testing.T) {
	task := countsTask(t)
	params := task.Start().params
	for i := range params {
		params[i] = float32(math.NaN())
	}
	e := must(task.Evaluate(t.Context(), params, task.Train))(t)
	for i, name := range task.Scalars() {
		got := e.Scalars[i]
		switch name {
		case "loss":
			if !math.IsNaN(got) {
				t.Errorf("the loss is %v, want NaN", got)
			}
		case "auc":
			if got != 0.5 {
				t.Errorf("auc is %v, want 0.5 for equal outputs", got)
			}
		case "accuracy": // class 0 is the first of equals
		default:
			if got != 0 && !math.IsNaN(got) {
				t.Errorf("%s is %v, want 0 or NaN", name, got)
			}
		}
	}
}

func TestPredictNamesTheInvalidSample(t *testing.T) {
	task := testTask(t, wholeJob("gru"))
	x := make([]float32, 3*task.Model.InputLen())
	x[2*task.Model.InputLen()+1] = 16
	if _, err := task.Predict(t.Context(), task.Start().params, x); err == nil || !strings.HasPrefix(err.Error(), "sample 2: ") {
		t.Errorf("got %v, want an error about sample 2", err)
	}
}

func TestBalancedClassesTrainAsTheirWeightsDo(t *testing.T) {
	classes := []float32{0, 1, 1, 1, 2, 2, 0, 1} // the last two are for validation
	data := must(dataset.NewMemory(dataset.Info{Name: "letters", Input: []int{1}, Target: 1, Classes: 3}, nil, make([]float32, len(classes)), classes))(t)
	train := func(change func(*job.Job)) string {
		j := job.Default()
		j.Loss, j.Batch, j.Validation = "sparse_categorical_crossentropy", job.Batch{Global: 2, Microbatch: 2}, &job.Validation{Split: 0.25}
		j.Model = []job.Section{nn.NewDense(3, "softmax")}
		change(j)
		return fmt.Sprint(must(Fit(t.Context(), must(NewTask(j, data, nil))(t), 1, nil))(t).Params)
	}
	plain := train(func(*job.Job) {})
	balanced := train(func(j *job.Job) { j.BalanceClasses = true })
	if same := train(func(j *job.Job) { j.ClassWeight = []float64{2, 2. / 3, 1} }); balanced != same || balanced == plain {
		t.Errorf("balanced %s\nweighted %s\nplain    %s", balanced, same, plain)
	}
}

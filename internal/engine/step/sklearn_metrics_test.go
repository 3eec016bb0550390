package step

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// sklearnCase holds outputs, labels and their metrics, recorded by testdata/sklearn_metrics.py.
type sklearnCase struct {
	Name, Loss, Positive string
	Units                int
	X, Y                 []float32
	Threshold            float64
	Center, Scale        []float64
	Values               map[string]report.Number
	Confusion            [][]uint64
}

func readSklearnCases(t *testing.T) (all []sklearnCase) {
	var file struct{ Cases []sklearnCase }
	if err := json.Unmarshal(must(os.ReadFile("testdata/sklearn_metrics.json"))(t), &file); err != nil {
		t.Fatal(err)
	}
	for _, c := range file.Cases {
		for i := range c.X {
			c.X[i] /= 1024
			if nn.Regression(c.Loss) {
				c.Y[i] /= 1024
			}
		}
		if c.Loss == "categorical_crossentropy" {
			c.Values["categorical_accuracy"] = c.Values["accuracy"]
		}
		all = append(all, c)
		if c.Positive != "" {
			two := c
			two.Name, two.Loss, two.Units, two.X = c.Name+" with softmax", "sparse_categorical_crossentropy", 2, nil
			for _, logit := range c.X {
				two.X = append(two.X, 0, logit)
			}
			all = append(all, two)
		}
	}
	return all
}

// task returns a task whose model starts as the identity, and whose training and validation sets both are the case's samples.
func (c sklearnCase) task(t *testing.T) *Task {
	n := len(c.X) / c.Units
	info, activation := dataset.Info{Name: c.Name, Input: []int{c.Units}, Target: len(c.Y) / n}, "sigmoid"
	switch {
	case nn.Regression(c.Loss):
		activation = "linear"
	case c.Loss != "binary_crossentropy":
		activation, info.Classes = "softmax", c.Units
	}
	if c.Center != nil {
		info.Preprocess = &dataset.Preprocess{Table: &dataset.Columns{}}
		for i := range c.Center {
			info.Preprocess.Table.Targets = append(info.Preprocess.Table.Targets, dataset.Column{Name: fmt.Sprint(i), Center: c.Center[i], Scale: c.Scale[i]})
		}
	}
	j := job.Default()
	j.Model, j.Loss, j.PositiveClass = []job.Section{nn.NewDense(c.Units, activation)}, c.Loss, c.Positive
	j.Batch, j.Validation = job.Batch{Global: n, Microbatch: 64}, &job.Validation{Split: 0.5}
	j.Metrics = slices.Sorted(maps.Keys(c.Values))
	if c.Confusion != nil {
		j.Metrics = append(j.Metrics, nn.ConfusionMatrix)
	}
	data := must(dataset.NewMemory(info, nil, slices.Concat(c.X, c.X), slices.Concat(c.Y, c.Y)))(t)
	task := must(NewTask(j, data, nil))(t)
	if c.Threshold != 0 {
		task = must(task.WithThreshold(c.Threshold))(t)
	}
	clear(task.start.params)
	for i := range c.Units {
		task.start.params[i*c.Units+i] = 1
	}
	return task
}

// judged computes an attempt on several ranks and returns it, after any retries, with its verdict.
func judged(t *testing.T, task *Task, a *Attempt, world int) (*Attempt, *Verdict) {
	e := NewEngine(task, 1)
	for {
		ranges := shard.NewPace(world).Assign(Microbatches(task, a), 0)
		var headers [][]byte
		var total uint64
		for _, r := range ranges {
			headers = append(headers, EncodeHeader(task, a, must(e.Compute(t.Context(), a, r, task.start.params, nil))(t), Checksums{}, 0, 1, 0))
			total += HeaderGradSum(headers[len(headers)-1])
		}
		vd := Judge(task, a, AnonymousView(world), ranges, headers, total)
		if vd.Fatal != nil || vd.OutOfSync != nil || vd.Faults != nil {
			t.Fatalf("the attempt failed: %+v", vd)
		}
		if vd.Retry == nil {
			return a, vd
		}
		a = vd.Retry
	}
}

func TestMetricsEqualScikitLearn(t *testing.T) {
	t.Parallel()
	cases := map[string]int{}
	for _, c := range readSklearnCases(t) {
		t.Run(c.Name, func(t *testing.T) {
			task := c.task(t)
			for _, name := range task.Job.Metrics {
				cases[name]++
			}
			var results []string
			for _, world := range []int{1, 3} {
				s := task.Start()
				a, vd := judged(t, task, NextAttempt(task, s), world)
				task.addToEpoch(s, a, vd)
				a, vd = judged(t, task, &Attempt{Kind: Evaluate, ScalarExps: task.startExponents(Evaluate)}, world)
				sums := task.evaluatedSums(a, vd.scalars, exact.Bits(task.EvalPlan.N))
				e := task.evaluationOf(sums, vd.Count, 0, make([]bool, len(task.metrics)))
				train := EpochMeans(task, s)
				for i, name := range task.Scalars()[1:] {
					c.check(t, name, "validation", e.Scalars[i+1])
					c.check(t, name, "training", float64(train[i+1]))
				}
				if !reflect.DeepEqual(e.Confusion, c.Confusion) {
					t.Errorf("the confusion matrix is %v, want %v", e.Confusion, c.Confusion)
				}
				results = append(results, fmt.Sprint(train, e))
			}
			if results[0] != results[1] {
				t.Errorf("1 rank: %s\n3 ranks: %s", results[0], results[1])
			}
		})
	}
	for _, name := range nn.Metrics() {
		if cases[name] < 2 {
			t.Errorf("%s has %d cases, want a random and a skewed one", name, cases[name])
		}
	}
}

func (c sklearnCase) check(t *testing.T, name, part string, got float64) {
	want := float64(c.Values[name])
	tolerance := 1e-6 * max(1, math.Abs(want))
	if name == "auc" || name == "pr_auc" {
		tolerance = 0.002
	}
	if !(math.Abs(got-want) <= tolerance) && !(math.IsNaN(got) && math.IsNaN(want)) {
		t.Errorf("%s of the %s samples is %v, want %v", name, part, got, want)
	}
}

func TestMetricsWithoutSamplesAreUndefined(t *testing.T) {
	for _, c := range []struct {
		loss      string
		y         []float32
		undefined []string
	}{
		{"binary_crossentropy", []float32{0, 0, 0}, []string{"auc", "pr_auc", "precision", "recall", "f1_score"}},
		{"mean_squared_error", []float32{0.1, 0.1, 0.1}, []string{"r2_score"}},
		{"mean_squared_error", []float32{1, 0, 2}, []string{"mean_absolute_percentage_error"}},
	} {
		values := map[string]report.Number{}
		for _, name := range c.undefined {
			values[name] = 0
		}
		task := sklearnCase{Name: "undefined", Loss: c.loss, Units: 1, X: []float32{-1, -2, -3}, Y: c.y, Values: values}.task(t)
		e := must(task.Evaluate(t.Context(), task.start.params, task.Validation))(t)
		for i, name := range task.Scalars()[1:] {
			if math.Float64bits(e.Scalars[i+1]) != math.Float64bits(math.NaN()) { // one NaN on all processors
				t.Errorf("%s is %v, want NaN", name, e.Scalars[i+1])
			}
		}
	}
}

func TestErrorsOfOneTargetAreInItsUnitsInEveryVersion(t *testing.T) {
	c := sklearnCase{Name: "units", Loss: "huber", Units: 1, X: []float32{1, 2}, Y: []float32{4, 5}, Center: []float64{7}, Scale: []float64{10}}
	c.Values = map[string]report.Number{"mean_absolute_error": 30, "mean_squared_error": 900}
	newest := c.task(t)
	for version := numerics.V2; version <= numerics.Newest; version++ {
		task := must(newest.WithNumerics(version))(t)
		e := must(task.Evaluate(t.Context(), newest.start.params, task.Train))(t)
		if got := e.Scalars[1:]; !slices.Equal(got, []float64{30, 900}) {
			t.Errorf("numerics %d: the errors are %v, want 30 and 900", version, got)
		}
	}
}

func TestEpochMeansIgnoreSkippedSteps(t *testing.T) {
	task := sklearnCase{Name: "skipped", Loss: "mean_absolute_error", Units: 1, X: []float32{1, 2}, Y: []float32{4, 5}}.task(t)
	s := task.Start()
	s.Samples = 2 // of a skipped step
	if loss := float64(EpochMeans(task, s)[0]); !math.IsNaN(loss) {
		t.Errorf("the loss without any step is %v, want NaN", loss)
	}
	a, vd := judged(t, task, NextAttempt(task, s), 1)
	task.addToEpoch(s, a, vd)
	s.Samples += vd.Count
	if EpochMeans(task, s)[0] != 3 {
		t.Errorf("the loss is %v, want 3", EpochMeans(task, s)[0])
	}
}

func TestEpochMeansOfNumerics3CountSkippedSteps(t *testing.T) {
	task := must(simTask(t).WithNumerics(numerics.V3))(t)
	s := task.Start()
	s.Samples, s.Running[0] = 4, 6 // two samples with a loss of 3, and two that were skipped
	if loss := EpochMeans(task, s)[0]; loss != 1.5 {
		t.Errorf("the loss is %v, want 1.5", loss)
	}
}

func TestHeadersAreSparse(t *testing.T) {
	c := sklearnCase{Name: "bins", Loss: "binary_crossentropy", Units: 1, X: []float32{-1, 1}, Y: []float32{0, 1}}
	c.Values = map[string]report.Number{"auc": 1}
	task := c.task(t)
	header := EncodeHeader(task, &Attempt{Kind: Finish}, Contribution{}, Checksums{}, 0, 0, 0)
	if len(header) >= task.headerLen(Finish) {
		t.Errorf("the header has %d of %d bytes, want fewer", len(header), task.headerLen(Finish))
	}
}

func TestMetricsOfSequencesAreMeansOverTokens(t *testing.T) {
	j := must(job.Parse("job.yaml", []byte(`
data: mnist
model: [embedding: {input_dim: 3, output_dim: 2, mask_zero: true}, dense: {units: 2, activation: softmax, kernel_initializer: zeros}]
loss: sparse_categorical_crossentropy
metrics: [accuracy]`)))(t)
	info := dataset.Info{Name: "tokens", Input: []int{3}, Target: 3, Classes: 2, Sequence: true}
	data := must(dataset.NewMemory(info, nil, []float32{0, 0, 0, 1, 0, 0, 1, 2, 1}, []float32{0, 0, 0, 0, 0, 0, 1, 1, 1}))(t)
	task := must(NewTask(j, data, nil))(t)
	accuracy := func(d dataset.Dataset) float64 {
		return must(task.Evaluate(t.Context(), task.start.params, d))(t).Scalars[1]
	}
	if all, none := accuracy(data), accuracy(dataset.Slice(data, 0, 1)); all != 0.25 || !math.IsNaN(none) {
		t.Errorf("the accuracy is %v for 1 of 4 tokens, and %v without tokens", all, none)
	}
}

func TestEarlyStoppingIgnoresTheFirstEpochsAndUndefinedValues(t *testing.T) {
	es := &job.EarlyStopping{Monitor: "val_loss", Mode: "min", Patience: 2, StartFromEpoch: 3}
	var p stopping
	for i, value := range []float64{1, 5, 5, math.NaN(), 4, 3, math.NaN(), 3.5} {
		if p.exhausted(es, i) {
			t.Fatalf("stopped after epoch %d", i)
		}
		p.observe(es, improves, report.Number(value), i+1)
	}
	if p.BestEpoch != 6 || !p.exhausted(es, 8) {
		t.Errorf("got %+v, want the best epoch 6 and no patience left", p)
	}
}

func TestSparseSums(t *testing.T) {
	sums := make([]float64, 4096)
	sums[0], sums[300], sums[4095] = -12345.5, 3<<30, 1<<30
	b := appendSums(nil, sums, true)
	got := make([]float64, len(sums))
	for i, x := range must(parseSums(b, len(sums)))(t) {
		got[i] = x
	}
	if len(b) > 16 || !slices.Equal(got, sums) {
		t.Errorf("3 sums take %d bytes; they are restored: %v", len(b), slices.Equal(got, sums))
	}
	if _, err := parseSums(b, len(sums)-1); err == nil {
		t.Error("an index beyond the sums is accepted")
	}
	if _, err := parseSums(b[:len(b)-1], len(sums)); err == nil {
		t.Error("truncated sums are accepted")
	}
}

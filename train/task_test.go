package train_test

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/train"
)

// valueOf is for calls that only set up a test.
func valueOf[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// points returns 20 samples of two classes. Their values are 0, 1 and 2, which are also valid token IDs.
func points(shape ...int) *dataset.Memory {
	info := dataset.Info{Name: "points", Input: shape, Target: 1, Classes: 2}
	var x, y []float32
	for i := range 20 {
		for k := range info.InputLen() {
			x = append(x, float32((i+k+1)%3))
		}
		y = append(y, float32(i%2))
	}
	return valueOf(dataset.NewMemory(info, nil, x, y))
}

func classifier(hidden ...job.Section) *job.Job {
	j := job.Default()
	j.Model = append(hidden, nn.NewFlatten(), nn.NewDense(2, "softmax"))
	j.Loss = "sparse_categorical_crossentropy"
	return j
}

// fitAndReload trains a task, and checks that its checkpoint predicts like the trained model.
func fitAndReload(ctx context.Context, task *train.Task) error {
	fit, err := train.Fit(ctx, task, 1, nil)
	if err != nil {
		return err
	}
	model, err := infer.FromSnapshot(valueOf(checkpoint.Unmarshal(checkpoint.Marshal(fit.Snapshot()))), "")
	if err != nil {
		return err
	}
	x := make([]float32, task.Train.Info().InputLen())
	valueOf(task.Train.Read(0, x, make([]float32, task.Train.Info().Target)))
	before := valueOf(task.Predict(ctx, fit.Params, x))
	after, err := model.Predict(ctx, infer.Values(x, task.Train.Info().Input...))
	if err == nil && !slices.Equal(before, after.Values) {
		return fmt.Errorf("the trained model predicts %v, and the loaded one %v", before, after.Values)
	}
	return err
}

func TestPartialSettingsTrainLikeCompleteOnes(t *testing.T) {
	partial, complete := classifier(), classifier()
	partial.Optimizer = &optim.Adam{LearningRate: optim.Constant(0.01)}
	complete.Optimizer = optim.NewAdam(0.01)
	partial.EarlyStopping = &job.EarlyStopping{Monitor: "loss", Patience: 2}
	complete.EarlyStopping = &job.EarlyStopping{Monitor: "loss", Patience: 2, Mode: "auto"}
	task := valueOf(train.NewTask(partial, points(2), nil))
	if task.Trajectory != valueOf(train.NewTask(complete, points(2), nil)).Trajectory {
		t.Errorf("the runs differ: %q", job.Diff(task.Job.Canonical(), complete.Canonical()))
	}
	if err := fitAndReload(t.Context(), task); err != nil {
		t.Error(err)
	}
}

// scale is a custom layer with fields of many types. Only Factor affects its output.
type scale struct {
	nn.Custom
	Factor  float32
	Nested  struct{ Sizes [2]int }
	ByName  map[string]int `yaml:"by_name"`
	Window  [2]int         `yaml:"window"`
	Limit   *float64       `yaml:"limit"`
	Hook    func()
	Logger  func() `yaml:"-"`
	private int
}

func init() {
	nn.RegisterLayer(func() nn.CustomLayer { return &scale{Custom: nn.NewCustom(), Factor: 1} })
	nn.RegisterLoss("without_gradient", nn.CustomLoss{Classes: true, Value: func(_, _ []float32) float64 { return 0 }})
}

func (*scale) Kind() string    { return "scale" }
func (*scale) Validate() error { return nil }

func (s *scale) Function(shape []int) (*nn.Function, error) {
	apply := func(from, to []float32) {
		for i := range to {
			to[i] = from[i] * s.Factor
		}
	}
	return &nn.Function{
		Output:   shape,
		Forward:  func(_ [][]float32, x, y []float32) { apply(x, y) },
		Backward: func(_ [][]float32, _, _, dy, dx []float32, _ [][]float32) { apply(dy, dx) },
	}, nil
}

func TestACustomLayerIsSavedWhole(t *testing.T) {
	layer := &scale{Custom: nn.NewCustom(), Factor: 5, ByName: map[string]int{"a": 1}, Limit: new(1e-9)}
	layer.Name = "five"
	layer.Window = [2]int{1, 2}
	layer.Nested.Sizes = [2]int{3, 4}
	j := classifier(nn.NewResidual(layer))
	task := valueOf(train.NewTask(j, points(2), nil))
	if err := fitAndReload(t.Context(), task); err != nil || task.Warnings() != nil {
		t.Error(task.Warnings(), err)
	}
	if saved := task.Job.Canonical(); !reflect.DeepEqual(valueOf(job.Restore(saved)).Model[0], j.Model[0]) {
		t.Errorf("the layer is not restored from %s", saved)
	}
	layer.Factor++
	if valueOf(train.NewTask(j, points(2), nil)).Trajectory == task.Trajectory {
		t.Error("the run fingerprint does not depend on Factor")
	}
}

func TestWhatCannotBeSavedIsNamedBeforeTraining(t *testing.T) {
	layer := &scale{Custom: nn.NewCustom(), Factor: 1, Hook: func() {}, Logger: func() {}, private: 1}
	task := valueOf(train.NewTask(classifier(layer), points(2), nil))
	want := task.Warnings()
	if len(want) != 2 || !strings.Contains(want[0], "field Hook") || !strings.Contains(want[1], "field private") {
		t.Errorf("got the warnings %q", want)
	}
	var observed []string
	observer := train.Observer{Warning: func(text string) { observed = append(observed, text) }}
	cfg := train.Config{Task: task, Dir: t.TempDir(), Observers: []train.Observer{observer}}
	if r := valueOf(train.Run(t.Context(), cfg)); !slices.Equal(r.Warnings, want) || !slices.Equal(observed, want) {
		t.Errorf("Run has returned %q and reported %q, want %q", r.Warnings, observed, want)
	}
}

func TestRunsOfATaskAreFoundAndNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	j := classifier(&scale{Custom: nn.NewCustom(), Factor: 5})
	j.EarlyStopping = &job.EarlyStopping{Monitor: "loss", Patience: 9}
	run := func(dir, checkpoints string) train.Result {
		task := valueOf(train.NewTask(j, points(2), nil))
		return valueOf(train.Run(t.Context(), train.Config{Task: task, Dir: dir, Checkpoints: checkpoints}))
	}
	mentions := func(warnings []string, want string) {
		t.Helper()
		if !strings.Contains(strings.Join(warnings, "\n"), want) {
			t.Errorf("no %q in the warnings %q", want, warnings)
		}
	}
	first, second := filepath.Join("runs", "a"), filepath.Join("runs", "a", "b")
	if r := run(first, ""); r.Warnings != nil || !strings.HasPrefix(r.Checkpoint, filepath.Join(first, "checkpoints")) {
		t.Errorf("saved in %s, with the warnings %q", r.Checkpoint, r.Warnings)
	}
	j.Epochs++
	mentions(run(second, "").Warnings, "step 1 in "+first+"; to continue from there instead, set Config.Dir")
	mentions(valueOf(infer.Load(first)).Warnings, second)

	// Earlier releases saved the run of a task in the working directory.
	j.Numerics = 8
	old := run("old", ".")
	j.Numerics = train.Numerics
	resumed := run("old", "")
	mentions(resumed.Warnings, "continues there")
	if resumed.StateSHA256 != old.StateSHA256 {
		t.Error("the run of version 8 was not resumed")
	}
}

func TestValuesThatOnlyAFileRejectsTrainLoadAndResume(t *testing.T) {
	t.Parallel()
	j := classifier()
	j.Name = "my model"
	j.ClipNorm = math.Inf(1)
	j.Checkpoint.Keep = -1
	j.BalanceClasses = true
	j.ClassWeight = []float64{2}
	j.EarlyStopping = &job.EarlyStopping{Monitor: "loss", Mode: "minimize"}
	task := valueOf(train.NewTask(j, points(2), nil))
	if err := fitAndReload(t.Context(), task); err != nil || len(task.Warnings()) != 4 {
		t.Errorf("got %v and %q, want warnings on name, balance_classes, mode and keep", err, task.Warnings())
	}
	dir := t.TempDir()
	run := func(version int) train.Result {
		j.Numerics = version
		task := valueOf(train.NewTask(j, points(2), nil))
		return valueOf(train.Run(t.Context(), train.Config{Task: task, Dir: dir}))
	}
	if run(8).StateSHA256 != run(train.Numerics).StateSHA256 {
		t.Error("the run of version 8 was not resumed")
	}
}

// forwardOnly is a layer without Backward.
type forwardOnly struct{ scale }

func (*forwardOnly) Function(shape []int) (*nn.Function, error) {
	return &nn.Function{Output: shape, Forward: func(_ [][]float32, x, y []float32) { copy(y, x) }}, nil
}

func TestAMissingGradientIsAnErrorOnlyIfTrainingNeedsIt(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	layer := &forwardOnly{scale{Custom: nn.NewCustom()}}
	if _, err := train.Fit(ctx, valueOf(train.NewTask(classifier(layer), points(2), nil)), 1, nil); err != nil {
		t.Errorf("as the first layer: %v", err)
	}
	withLoss := classifier()
	withLoss.Loss = "without_gradient"
	for want, j := range map[string]*job.Job{"Backward": classifier(nn.NewDense(2, ""), layer), "Gradient": withLoss} {
		j.Data = &dataset.Synthetic{Samples: 10, TestSamples: 1, Features: 2, Classes: 2}
		task := valueOf(train.NewTask(j, points(2), nil))
		valueOf(task.Predict(ctx, make([]float32, task.Model.NumParams()), []float32{1, 2}))
		for _, err := range []error{
			errorOf(train.Fit(ctx, task, 1, nil)),
			errorOf(train.Run(ctx, train.Config{Task: task, Dir: t.TempDir()})),
			errorOf(train.Run(ctx, train.Config{Job: j, Dir: t.TempDir()})),
		} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error that names %s", err, want)
			}
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestInvalidArgumentsAreErrors(t *testing.T) {
	ctx := t.Context()
	task := valueOf(train.NewTask(classifier(), points(2), (*dataset.Memory)(nil)))
	params := make([]float32, task.Model.NumParams())
	run := func(cfg train.Config) error {
		cfg.Dir = t.TempDir()
		return errorOf(train.Run(ctx, cfg))
	}
	noRate := classifier()
	noRate.Optimizer = &Signs{LearningRate: optim.Schedule{Name: "step", Initial: 1}}
	for name, call := range map[string]func() error{
		"nil job":     func() error { return errorOf(train.NewTask(nil, points(2), nil)) },
		"empty job":   func() error { return errorOf(train.NewTask(&job.Job{}, points(2), nil)) },
		"nil data":    func() error { return errorOf(train.NewTask(classifier(), nil, nil)) },
		"empty data":  func() error { return errorOf(train.NewTask(classifier(), &dataset.Memory{}, nil)) },
		"custom rate": func() error { return errorOf(train.NewTask(noRate, points(2), nil)) },
		"empty fork": func() error {
			return errorOf(train.Fork(classifier(), points(2), nil, &checkpoint.Snapshot{}))
		},
		"nil task":    func() error { return errorOf(train.Fit(ctx, nil, 1, nil)) },
		"fit threads": func() error { return errorOf(train.Fit(ctx, task, -1, nil)) },
		"no params":   func() error { return errorOf(task.Predict(ctx, nil, []float32{1, 2})) },
		"short input": func() error { return errorOf(task.Predict(ctx, params, []float32{1})) },
		"few params":  func() error { return errorOf(task.Evaluate(ctx, params[1:], points(2))) },
		"other shape": func() error { return errorOf(task.Evaluate(ctx, params, points(3))) },
		"no test set": func() error { return errorOf(task.Evaluate(ctx, params, task.Test)) },
		"nil model":   func() error { return errorOf(task.LoadModel(nil)) },
		"no job":      func() error { return run(train.Config{}) },
		"no data":     func() error { return run(train.Config{Job: classifier()}) },
		"empty task":  func() error { return run(train.Config{Task: &train.Task{}}) },
		"empty peers": func() error { return run(train.Config{FromPeers: &train.FromPeers{}}) },
		"run threads": func() error { return run(train.Config{Task: task, Threads: -1}) },
	} {
		t.Run(name, func(t *testing.T) {
			defer failOnPanic(t, name)
			if call() == nil {
				t.Error("no error")
			}
		})
	}
}

func TestMonitoredAcceptsTheShortNamesOfAJob(t *testing.T) {
	t.Parallel()
	j := classifier()
	j.Metrics = []string{"acc"}
	task := valueOf(train.NewTask(j, points(2), nil))
	epoch := train.Epoch{Validation: []train.Number{2, 0.75}}
	if got := task.Monitored(epoch, "val_acc"); got != 0.75 {
		t.Errorf("val_acc is %v, want 0.75", got)
	}
}

// failOnPanic lets a test continue with its other inputs. It must be deferred.
func failOnPanic(t *testing.T, input string) {
	if reason := recover(); reason != nil {
		t.Errorf("%s: panic: %v\n%s", input, reason, debug.Stack())
	}
}

package step

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// parsedTask returns the task of a job with Adam, under the newest numerics version. F stands for trainable: false.
func parsedTask(t *testing.T, data, model string) *Task {
	t.Helper()
	return textTask(t, `data: {synthetic: {samples: 12, test_samples: 1, features: 8, classes: 2, %s}}
loss: sparse_categorical_crossentropy
optimizer: adam
batch: {global: 6, microbatch: 3}
clip_norm: 0.01
model: %s`, data, strings.NewReplacer("F}", "trainable: false}", "\t", " ").Replace(model))
}

func TestAForkKeepsNoVectorOfItsCheckpoint(t *testing.T) {
	task := simTask(t)
	from := must(Fit(t.Context(), task, 1, nil))(t).Snapshot()
	fork := must(task.WithStart(from))(t)
	for _, kept := range slices.Concat(fork.from.Model, fork.from.State) {
		if slices.ContainsFunc(slices.Concat(from.Model, from.State), func(x checkpoint.Tensor) bool { return pages.Overlap(x.Data, kept.Data) }) {
			t.Errorf("the fork keeps %s of the checkpoint", kept.Name)
		}
	}
	if again := must(fork.WithNumerics(numerics.Of(fork.Job.Numerics)))(t); again.Trajectory != fork.Trajectory {
		t.Error("the task, built again from what it keeps, is that of another run")
	}
}

func TestOnlyIntermediateCheckpointsOfAForkShareFrozenTensors(t *testing.T) {
	random := parsedTask(t, "", "[{dense: {units: 1024, F}}, {dense: {units: 1024, F}}, {dense: {units: 2, activation: softmax}}]")
	fork := must(random.WithStart(Snapshot(random, random.Start())))(t)
	s := fork.Start()
	initial := Snapshot(fork, s).Frozen
	s.Transition++
	if got := Snapshot(fork, s).Frozen; len(got) != 4 || !got["dense_1/kernel"] {
		t.Errorf("an intermediate checkpoint shares %v", got)
	}
	unforked := Snapshot(random, s).Frozen
	s.Next = Done
	if final := Snapshot(fork, s).Frozen; initial != nil || final != nil || unforked != nil {
		t.Errorf("shared are %v at the start, %v at the end, and %v without a stored start", initial, final, unforked)
	}
}

func TestFrozenTensorsAreHashedOnceSinceNumerics6(t *testing.T) {
	const name = "dense_1/kernel"
	random := parsedTask(t, "", "[{dense: {units: 4}}, {dense: {units: 4, F}}, {dense: {units: 2, activation: softmax}}]")
	forkWith := func(value float32, dtype floats.Type, known pieces.Index) *Task {
		start := Snapshot(random, random.Start())
		i := slices.IndexFunc(start.Model, func(x checkpoint.Tensor) bool { return x.Name == name })
		start.Model[i] = start.Model[i].With(floats.Values{Float32: slices.Repeat([]float32{value}, 16)}.As(dtype))
		start.BaseIndex = known
		return must(random.WithStart(start))(t)
	}
	fork := forkWith(1, floats.BF16, nil)
	if again := must(fork.WithStart(fork.ForkStart()))(t); &again.baseIndex[name].Sums[0] != &fork.baseIndex[name].Sums[0] {
		t.Error("the same memory is hashed again")
	}
	if forkWith(1, floats.F32, nil).Trajectory != fork.Trajectory || forkWith(2, floats.BF16, fork.baseIndex).Trajectory == fork.Trajectory {
		t.Error("the fingerprint must depend on the frozen values, and not on their type")
	}
	older := must(fork.WithNumerics(5))(t)
	start := older.ForkStart()
	start.Trajectory = [32]byte{}
	if start.BaseIndex != nil || older.startDigest != checkpoint.Digest(start) {
		t.Error("the fingerprint of an older run has changed")
	}
}

func TestALargeRandomStartIsDrawnAgain(t *testing.T) {
	longtest.Only(t)
	task := parsedTask(t, "", "[{dense: {units: 4100}}, {dense: {units: 4100}}, {dense: {units: 2, activation: softmax}}]")
	start := Snapshot(task, task.Start())
	start.Trajectory = [32]byte{}
	if task.start.params != nil || checkpoint.Digest(start) != task.startDigest {
		t.Errorf("the task keeps %d initial parameters, or starts from others than its fingerprint names", len(task.start.params))
	}
	if got := float64(task.Resident(1, 2)-programBytes) / float64(task.Model.NumParams()); got > 35 {
		t.Errorf("each of two nodes needs %.1f bytes per parameter", got)
	}
}

func TestNodesThatCannotFitAreRefused(t *testing.T) {
	task := simTask(t)
	refused := (*memlimit.Error)(nil)
	if err := task.CheckMemory(1, 2); err != nil {
		t.Error(err)
	}
	if err := task.CheckMemory(1, 1<<24); runtime.GOOS == "linux" && (!errors.As(err, &refused) || refused.Need < programBytes<<24) {
		t.Errorf("millions of local nodes: %v", err)
	}
}

func TestMemoryIsCheckedWithoutTheData(t *testing.T) {
	for data, model := range map[string]string{
		"csv: {path: missing.csv, target: y}":           "[{dense: {units: 2000}}, {dense: {units: 3, activation: softmax}}]",
		"image_folder: {path: missing, size: [32, 32]}": "[flatten, {dense: {units: 3, activation: softmax}}]",
		"corpus: {path: missing.txt}":                   "[{embedding: {input_dim: 90, output_dim: 8}}, {dense: {units: 90, activation: softmax}}]",
	} {
		j := must(job.Parse("job.yaml", []byte("{loss: sparse_categorical_crossentropy, data: {"+data+"}, model: "+model+"}")))(t)
		one, millions := CheckJobMemory(j, 1, 1, 1), CheckJobMemory(j, 1, 1<<24, 1<<24)
		if one != nil || runtime.GOOS == "linux" && !errors.As(millions, new(*memlimit.Error)) {
			t.Errorf("%s: one node: %v; millions: %v", data, one, millions)
		}
	}
}

// Frozen layers after a trainable one are in no backbone. They are outside the state nevertheless, and the model is the same.
func TestFrozenLayersAreNotInTheState(t *testing.T) {
	for _, model := range []string{
		`[{embedding: {input_dim: 20, output_dim: 6}}, {lstm: {units: 6, return_sequences: true, F}}, {transformer_encoder: {intermediate_dim: 8, num_heads: 2, F}},
		{conv1d: {filters: 4, kernel_size: 3, F}}, {layer_normalization: {F}}, {gru: {units: 4, F}}, {dense: {units: 2, activation: softmax}}]`,
		`[{embedding: {input_dim: 20, output_dim: 8, F}}, {dense: {units: 8}}, {reshape: {target_shape: [8, 8, 1]}}, {conv2d: {filters: 4, kernel_size: 3, F}},
		{batch_normalization: {F}}, {depthwise_conv2d: {kernel_size: 3, F}}, {prelu: {F}}, flatten, {dense: {units: 2, activation: softmax, F}}]`,
	} {
		task := parsedTask(t, "vocabulary: 20", model)
		if slices.ContainsFunc(task.Trained.Tensors(), func(x nn.Tensor) bool { return x.Use == nn.Frozen }) {
			t.Error("the state has frozen tensors")
		}
		if got, want := must(Fit(t.Context(), task, 1, nil))(t), must(Fit(t.Context(), withoutBackboneRun(t, task), 1, nil))(t); got.Model != want.Model {
			t.Errorf("model %x, but %x with all tensors in the state", got.Model[:4], want.Model[:4])
		}
	}
}

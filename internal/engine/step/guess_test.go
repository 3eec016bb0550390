package step

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

func TestAUsualRunRepeatsNothingSinceNumerics6(t *testing.T) {
	t.Parallel()
	const common = "batch: {global: 4, microbatch: 2}\nepochs: 2\noptimizer: {adamw: {learning_rate: {schedule: linear, initial: 0.001, warmup_ratio: 0.5}}}\n"
	var long string
	for i := range 4 {
		long += `{"prompt": "` + "abcd"[i:] + `", "completion": "` + strings.Repeat("e", 200) + "\"}\n"
	}
	for name, task := range map[string]*Task{
		"all weights":    chatTask(t, common),
		"LoRA":           chatTask(t, common+"lora: {rank: 2}"),
		"LoRA in rounds": chatTask(t, common+"lora: {rank: 2}\nsync: {virtual_workers: 2, local_steps: 3}"),
		"long answers":   taskOfChats(t, long, 256, common),
	} {
		now, before := finalState(t, task), finalState(t, must(task.WithNumerics(5))(t))
		if now.Repeats != 0 || before.Repeats < 2 {
			t.Errorf("%s: %d retries, and %d under numerics version 5; want 0 and at least 2", name, now.Repeats, before.Repeats)
		}
		if got, want := now.History[0].Validation[0], before.History[0].Validation[0]; !(math.Abs(float64(got/want)-1) < 1e-3) {
			t.Errorf("%s: the validation loss is %v, want %v", name, got, want)
		}
	}
}

// A published model with a new head can start with such gradients.
func TestTheFirstRoundHasRoomForAGradientOfAHundred(t *testing.T) {
	t.Parallel()
	x, y := slices.Repeat([]float32{10}, 8), slices.Repeat([]float32{5}, 8) // the gradient of the kernel is -2xy
	data := must(dataset.NewMemory(dataset.Info{Name: "steep", Input: []int{1}, Target: 1}, nil, x, y))(t)
	j := must(job.Parse("steep", []byte(`data: synthetic
model: [{dense: {units: 1, kernel_initializer: zeros}}]
loss: mean_squared_error
batch: {global: 2, microbatch: 1}
sync: {virtual_workers: 2, local_steps: 4}
epochs: 1`)))(t)
	if s := finalState(t, must(NewTask(j, data, nil))(t)); s.Repeats != 0 {
		t.Errorf("%d retries, want none", s.Repeats)
	}
}

// The loss has a usual size here.
func TestTinyGradientsAreNotRoundedAway(t *testing.T) {
	t.Parallel()
	raw := rawTargets(t, 1)
	raw.Job.Model = []job.Section{raw.Job.Model[0], nn.NewRescaling(1e-15), nn.NewDense(1, "linear")}
	raw.Job.Model[2].(*nn.Dense).Trainable = false
	got, want := finalState(t, must(raw.WithNumerics(6))(t)), finalState(t, must(raw.WithNumerics(5))(t))
	if got.Repeats != 1 || got.params[0] == 0 || !slices.Equal(got.params, want.params) {
		t.Errorf("%d retries and parameters %v, want 1 and %v", got.Repeats, got.params, want.params)
	}
}

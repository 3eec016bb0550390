package step

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
)

// valleyJob takes the rate, the epochs and the numerics version. Its loss is (weight - 1)², and its warm-up ends before
// the optimizer has made formingUpdates. With the rate 0.4, each update with the whole factor multiplies the error
// by -2.2.
const valleyJob = `
definitions: keras
data: {synthetic: {samples: 48, features: 1, classes: 2}}
model: [dense: {units: 1, use_bias: false, kernel_initializer: zeros}]
loss: mse
optimizer: {sgd: {learning_rate: %v}}
batch: {global: 1, pooled: 4, rate_factor: 4, rate_warmup: 8}
epochs: %d
numerics: %d
%s
`

func valley(t *testing.T, rate float64, epochs, version int, more string) *Task {
	t.Helper()
	ones := slices.Repeat([]float32{1}, 48)
	data := must(dataset.NewMemory(dataset.Info{Name: "valley", Input: []int{1}, Target: 1}, nil, ones, ones))(t)
	return must(NewTask(parseJob(t, valleyJob, rate, epochs, version, more), data, nil))(t)
}

func TestStepsThatOvershootLowerTheFactorOfLayers(t *testing.T) {
	t.Parallel()
	s := expectResumable(t, valley(t, 0.4, 3, Numerics, ""), nil)
	if limit := s.stability.limit(4); math.Abs(float64(s.params[0])-1) > 1e-3 || limit >= 2.5 {
		t.Errorf("the weight is %v and the limit %v, want 1 and less than 2.5", s.params[0], limit)
	}
	if s := finalState(t, valley(t, 0.4, 3, 14, "")); math.Abs(float64(s.params[0])) < 1e3 || s.stability != nil {
		t.Errorf("under numerics 14, the weight is %v, but it should diverge", s.params[0])
	}
}

func TestAStableRateKeepsItsWholeFactor(t *testing.T) {
	t.Parallel()
	want := 0.0
	for update := range 36 {
		want += 0.01 * (1 + 3*min(1, float64(update+1)/8)) * 2 * (1 - want)
	}
	expectClose(t, "the weight", finalState(t, valley(t, 0.01, 3, Numerics, "")).params, []float64{want})
}

func TestNoiseInOneDirectionDoesNotLowerTheFactorForLong(t *testing.T) {
	t.Parallel()
	m, r := make(stability, stabilityLen), rand.New(rand.NewPCG(1, 1))
	for done := range uint64(1500) {
		m.remember([]float32{float32(r.NormFloat64())}, []int{0}, done, 8, 8)
	}
	if m.limit(8) != 8 {
		t.Errorf("the limit is %v, want 8", m.limit(8))
	}
	for g, done := float32(3), uint64(1500); done < 1520; g, done = -1.2*g, done+1 {
		m.remember([]float32{g}, []int{0}, done, 8, 8)
	}
	if m.limit(8) > 4 {
		t.Errorf("after a growing oscillation, the limit is %v, want at most 4", m.limit(8))
	}
}

func TestALaterRunContinuesWithTheLimit(t *testing.T) {
	t.Parallel()
	first := valley(t, 0.4, 2, Numerics, "")
	end := finalState(t, first)
	snap := Snapshot(first, end)
	loading := valley(t, 0.4, 1, Numerics, "weights: {from: w, optimizer_step: 96}")
	for _, state := range [][]checkpoint.Tensor{snap.State, nil} { // earlier releases have stored no limit
		from, want := *snap, end.stability
		if from.State = state; state == nil {
			want = first.newStability()
		}
		for name, later := range map[string]*Task{
			"a fork":  must(Fork(first.Job, first.AllData, nil, &from))(t),
			"weights": must(loading.LoadWeights(saveTensors(t, slices.Concat(from.Model, state)...)))(t),
		} {
			s := must(later.WithStart(later.ForkStart()))(t).Start()
			if !slices.Equal(s.stability, want) || s.Inherited != 96 {
				t.Errorf("%s: begins with %v after %d steps, want %v after 96", name, s.stability[:3], s.Inherited, want[:3])
			}
		}
	}
}

func TestAForkWithAnotherOptimizerWarmsUpAgain(t *testing.T) {
	t.Parallel()
	plain := valley(t, 0.4, 2, Numerics, "")
	adamJob := parseJob(t, strings.Replace(valleyJob, "sgd", "adam", 1), 0.4, 2, Numerics, "")
	adam := must(NewTask(adamJob, plain.AllData, nil))(t)
	fork := must(Fork(plain.Job, plain.AllData, nil, Snapshot(adam, finalState(t, adam))))(t)
	for name, task := range map[string]*Task{"new": fork, "stored": must(fork.WithStart(fork.ForkStart()))(t)} {
		s := task.Start()
		if got, want := task.rateFactor(s), 1+3.0/8; got != want || !slices.Equal(s.stability, plain.newStability()) {
			t.Errorf("%s: begins with the factor %v and the memory %v, want %v and zeros", name, got, s.stability[:3], want)
		}
	}
}

func TestTheLimitIsCopiedAndChecked(t *testing.T) {
	t.Parallel()
	task := valley(t, 0.4, 2, Numerics, "")
	s, other := finalState(t, task), task.Start()
	if CopyState(other, s, Sequential); Digest(task, other) != Digest(task, s) {
		t.Error("a copy has another digest")
	}
	if other.stability[limitAt] *= 2; WatchSum(other, Sequential) == WatchSum(s, Sequential) {
		t.Error("another limit has the same checksum")
	}
}

func TestASampleMeetsAllColumnsAndFitsItsMemory(t *testing.T) {
	t.Parallel()
	columns := map[int]bool{}
	for _, at := range sampleOf([]exact.Window{{Hi: 1024 * 64}}) {
		columns[at%64] = true
	}
	if len(columns) != 64 {
		t.Errorf("the sample has %d of 64 columns", len(columns))
	}
	var tensors []exact.Window
	for size, end := 0, 0; size < 5000; size, end = size+97, end+size {
		tensors = append(tensors, exact.Window{Lo: end, Hi: end + size})
		sample := sampleOf(tensors)
		if len(sample) > stabilitySample || size > 0 && slices.Max(sample) >= end+size {
			t.Errorf("%d tensors have the sample %v", len(tensors), sample)
		}
	}
}

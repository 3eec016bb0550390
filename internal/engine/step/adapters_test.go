package step

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// adaptedTask returns a task in which adapters of some layers and the last layer learn.
func adaptedTask(t *testing.T, layers ...string) *Task {
	return changedTask(t, testjobs.Stopping, func(j *job.Job) {
		j.Numerics = numerics.Newest
		j.Model = []job.Section{
			nn.NewDense(200, "tanh"), nn.NewDense(12, "relu"), nn.NewReshape(3, 4), nn.NewMultiHeadAttention(2, 3), nn.NewFlatten(), nn.NewDense(3, "softmax"),
		}
		j.Lora = &nn.Lora{Rank: 2, Alpha: 3, Layers: layers, Trainable: []string{"dense_2"}}
	})
}

// States hold only the trainable tensors, and the model is that of a run whose states have all tensors.
func TestStatesHaveOnlyAdapters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		layers   []string
		backbone bool
		learn    int
	}{
		{nil, true, 2*(4*2+2*6) + 12*3 + 3},
		{[]string{"dense", "value"}, false, 2*200 + 2*inputOf(t) + 4*2 + 2*6 + 12*3 + 3},
	} {
		task := adaptedTask(t, c.layers...)
		if n := task.Trained.NumParams(); n != c.learn || (task.Backbone != nil) != c.backbone {
			t.Errorf("adapters of %v: a state has %d parameters, want %d; there is a backbone: %v", c.layers, n, c.learn, task.Backbone != nil)
		}
		got := must(Fit(t.Context(), task, 2, nil))(t)
		want := must(Fit(t.Context(), withoutBackboneRun(t, task), 2, nil))(t)
		if got.Model != want.Model || !slices.Equal(got.Params, want.Params) {
			t.Errorf("adapters of %v: model %x, want %x", c.layers, got.Model[:4], want.Model[:4])
		}
		if slices.Equal(got.Params, task.WholeParams(task.Start().params)) {
			t.Error("nothing has learned")
		}
	}
}

func inputOf(t *testing.T) int { return adaptedTask(t).Model.InputLen() }

func TestTheModelOfAnEpochSharesItsFrozenTensors(t *testing.T) {
	t.Parallel()
	task := adaptedTask(t, "dense", "value")
	s := task.Start()
	for i := range s.params {
		s.params[i] = float32(i%7) / 8
	}
	p := NewEpochState(task, report.Epoch{}, s, nil).Predictor()
	if got := p.Model.NumParams(); got != len(s.params) {
		t.Errorf("the predictor has a vector of %d parameters, want the %d of the state", got, len(s.params))
	}
	x := slices.Repeat([]float32{0.5}, task.Model.InputLen())
	if got, want := must(p.Predict(t.Context(), x))(t), must(task.Predict(t.Context(), task.WholeParams(s.params), x))(t); !slices.Equal(got, want) {
		t.Errorf("it predicts %v, the whole model %v", got, want)
	}
}

func TestACheckpointHasTheFrozenTensors(t *testing.T) {
	t.Parallel()
	for name, task := range map[string]*Task{"adapters": adaptedTask(t), "backbone": backboneTask(t)} {
		fit := must(Fit(t.Context(), task, 1, nil))(t)
		s := must(FromSnapshot(task, fit.Snapshot()))(t)
		snap := Snapshot(task, s)
		whole := tensors.Of(task.Model, "", fit.Params)
		if !slices.EqualFunc(snap.Model, whole, func(a, b checkpoint.Tensor) bool { return a.Name == b.Name && slices.Equal(a.Data, b.Data) }) {
			t.Errorf("%s: the checkpoint does not have the tensors of the whole model", name)
		}
		if checkpoint.ModelDigest(snap) != fit.Model || Digest(task, s) != fit.State {
			t.Errorf("%s: the state comes back as another one", name)
		}
		x, _ := inputs(t, task.Test)
		p := must(inference.NewPredictor(snap, task.Test.Info().Input))(t)
		if !slices.Equal(must(p.Predict(t.Context(), x))(t), must(task.Predict(t.Context(), must(task.LoadModel(snap))(t), x))(t)) {
			t.Errorf("%s: the predictor and the task predict differently", name)
		}
	}
}

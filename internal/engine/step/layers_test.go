package step

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// imageModel returns a model with layers of many kinds.
func imageModel() []job.Section {
	conv := func(filters int) *nn.Conv2D {
		c := nn.NewConv2D(filters, nn.Pair{2, 2}, "relu")
		c.Padding = "same"
		return c
	}
	frozen := nn.NewDense(6, "tanh")
	frozen.Trainable = false
	return []job.Section{
		nn.NewReshape(3, 2, 1), conv(4), nn.NewBatchNormalization(), &nn.SpatialDropout2D{Rate: 0.2},
		nn.NewResidual(conv(4), nn.NewBatchNormalization()), nn.NewMaxPooling2D(nn.Pair{2, 1}),
		nn.NewConcat([]nn.LayerSpec{conv(2), nn.NewLayerNormalization()}, []nn.LayerSpec{&nn.AveragePooling2D{Pooling: nn.Pooling{PoolSize: nn.Pair{1, 1}, Padding: "valid"}}}),
		&nn.GlobalAveragePooling2D{}, frozen, nn.NewDense(3, "softmax"),
	}
}

func layerTask(t *testing.T, model []job.Section) *Task {
	return changedTask(t, testjobs.Stopping, func(j *job.Job) { j.Model, j.Epochs = model, 2 })
}

// oneStep returns the state after the first update.
func oneStep(t *testing.T, task *Task) *State {
	s := solo(t, task, 1)
	s.advance(t)
	return s.state
}

// The moving statistics of batch normalization take one step towards the mean of the microbatches'
// statistics, weighted by their samples. Frozen weights don't change.
func TestBatchStatisticsAndFrozenWeights(t *testing.T) {
	task := layerTask(t, []job.Section{nn.NewBatchNormalization(), nn.NewDense(3, "softmax")})
	before := task.Start().params

	// The statistics of step 0, computed from its samples.
	const features = 6
	var mean, variance [features]float64
	info := task.Train.Info()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	for mb := range task.Plan.Microbatches(0) {
		var rows [][]float32
		for _, i := range task.Plan.Samples(0, mb, nil) {
			must(task.Train.Read(i, x, y))(t)
			rows = append(rows, append([]float32(nil), x...))
		}
		for j := range features {
			var m, v float64
			for _, r := range rows {
				m += float64(r[j]) / float64(len(rows))
			}
			for _, r := range rows {
				v += (float64(r[j]) - m) * (float64(r[j]) - m) / float64(len(rows))
			}
			mean[j] += m * float64(len(rows)) / float64(task.Plan.Count(0))
			variance[j] += v * float64(len(rows)) / float64(task.Plan.Count(0))
		}
	}

	one := oneStep(t, task)
	for _, w := range task.Model.Tensors() {
		for j, got := range one.params[w.Off : w.Off+w.Len] {
			var want float64
			switch w.Name {
			case "batch_normalization/moving_mean":
				want = 0.01 * mean[j]
			case "batch_normalization/moving_variance":
				want = 0.99 + 0.01*variance[j]
			default:
				continue
			}
			if math.Abs(float64(got)-want) > 1e-6*math.Abs(want)+1e-8 {
				t.Errorf("%s[%d] = %v, want %v", w.Name, j, got, want)
			}
		}
	}
	if got := one.params[0]; got == before[0] {
		t.Error("gamma has not changed")
	}

	task = layerTask(t, imageModel())
	before, one = task.Start().params, oneStep(t, task)
	for _, w := range task.Model.Tensors() {
		changed := !slices.Equal(one.params[w.Off:][:w.Len], before[w.Off:][:w.Len])
		if changed == (w.Use == nn.Frozen) {
			t.Errorf("%s: changed is %v", w.Name, changed)
		}
	}
}

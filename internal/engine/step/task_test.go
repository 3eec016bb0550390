package step

import (
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

func TestShortLossAndMetricNamesGiveTheSameRun(t *testing.T) {
	data := &dataset.Synthetic{Samples: 20, TestSamples: 1, Features: 3, Classes: 2, Seed: 1}
	samples, _, err := data.Generate()
	if err != nil {
		t.Fatal(err)
	}
	run := func(loss, metric string) [32]byte {
		j := job.Default()
		j.Data, j.Model, j.Loss, j.Metrics = data, []job.Section{nn.NewDense(1, "linear")}, loss, []string{metric}
		j.Optimizer, _ = optim.NewSpec("sgd")
		task, err := NewTask(j, samples, nil)
		if err != nil {
			t.Fatal(err)
		}
		return task.Trajectory
	}
	if run("mse", "mae") != run("mean_squared_error", "mean_absolute_error") {
		t.Error("the short names make another run")
	}
}

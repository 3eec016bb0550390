package step

import "testing"

func TestShortLossAndMetricNamesGiveTheSameRun(t *testing.T) {
	run := func(loss, metric string) [32]byte {
		return textTask(t, "data: {synthetic: {samples: 20, features: 3, classes: 0}}\nmodel: [dense: {units: 1}]\nloss: %s\nmetrics: [%s]", loss, metric).Trajectory
	}
	if run("mse", "mae") != run("mean_squared_error", "mean_absolute_error") {
		t.Error("the short names make another run")
	}
}

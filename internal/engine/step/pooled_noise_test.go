package step

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
)

// noisyJob takes the epochs and further fields. Its weight hardly moves, so each gradient is -2 times a target.
const noisyJob = `
definitions: keras
data: {synthetic: {samples: 80, features: 1, classes: 2}}
model: [dense: {units: 1, use_bias: false, kernel_initializer: zeros}]
loss: mse
optimizer: {sgd: {learning_rate: 1e-12}}
batch: {global: 2, pooled: 4}
shuffle: none
epochs: %d
%s
`

// forecastsOf returns the forecasts of a run by the steps before them, if a watch begins after some steps. The targets
// of the batches are 1 + noise and 1 - noise in turn.
func forecastsOf(t *testing.T, noise float32, epochs int, from uint64, more string) map[uint64]GainForecast {
	t.Helper()
	x, y := slices.Repeat([]float32{1}, 80), slices.Repeat([]float32{1 + noise, 1 + noise, 1 - noise, 1 - noise}, 20)
	data := must(dataset.NewMemory(dataset.Info{Name: "noisy", Input: []int{1}, Target: 1}, nil, x, y))(t)
	task := must(NewTask(parseJob(t, noisyJob, epochs, more), data, nil))(t)
	solo := must(NewRecomputer(task, nil, 2))(t)
	defer solo.Close()
	var watch NoiseWatch
	forecasts := map[uint64]GainForecast{}
	for ; !solo.Done() && solo.state.Step < 1000; solo.Commit() {
		if must(solo.Compute(t.Context()))(t); solo.state.Step < from {
			continue
		}
		if f := watch.Add(task, solo.state, solo.attempt, solo.verdict, solo.part, solo.mean); f != nil {
			forecasts[solo.state.Step] = *f
		}
	}
	return forecasts
}

func TestTheNoiseOfPooledBatchesIsMeasuredOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		noise      float32
		epochs     int
		from, step uint64 // 0 for no forecast
		more       string
		ratio      float64
	}{
		"no noise":           {epochs: 20, step: 508, ratio: 1},
		"some noise":         {noise: 1, epochs: 20, step: 508, ratio: 2},
		"only noise":         {noise: 10, epochs: 20, step: 508, ratio: 4},
		"quantized":          {noise: 1, epochs: 20, step: 508, ratio: 2, more: "sync: {local_steps: 1, bits: 8}"},
		"a tenth":            {noise: 1, epochs: 200, step: 796, ratio: 2},
		"resumed before it":  {noise: 1, epochs: 20, from: 500, step: 624, ratio: 2},
		"resumed after it":   {noise: 1, epochs: 20, from: 512},
		"a run is too short": {noise: 1, epochs: 12},
	} {
		got := forecastsOf(t, c.noise, c.epochs, c.from, c.more)
		if len(got) != int(min(c.step, 1)) || math.Abs(got[c.step].ratio-c.ratio) > 0.02 {
			t.Errorf("%s: got %v, want the ratio %v at step %d", name, got, c.ratio, c.step)
		}
	}
}

func TestAForecastNamesTheMachinesThatGainHalf(t *testing.T) {
	t.Parallel()
	const scale = 3 // of the noise, in batches
	of := func(batches float64) GainForecast {
		return GainForecast{int(batches), batches * (1 + scale) / (batches + scale)}
	}
	if most := math.Floor(of(8).machines()); of(most).gain() < most/2 || of(most+1).gain() > (most+1)/2 {
		t.Errorf("%v machines gain %v, and one more %v", most, of(most).gain(), of(most+1).gain())
	}
	text := GainForecast{8, 8}.String()
	if !strings.Contains(text, "about 8.0 updates") || !strings.Contains(text, "more than 32 machines") {
		t.Errorf("if all is noise: %s", text)
	}
}

package optim

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
)

func TestTheAverageIsThatOfPyTorch(t *testing.T) {
	runs := readGolden(t).Averages
	if len(runs) == 0 {
		t.Fatal("no averages are recorded")
	}
	for _, run := range runs {
		o := New(run.spec(t), len(run.Start), 0)
		p, slots := slices.Clone(run.Start), newSlots(o, len(run.Start))
		for step, g := range run.Grads {
			o.Step(p, slices.Clone(g), slots, uint64(step), 5)
			for i, want := range run.Params[step] {
				if got := slots[len(slots)-1][i]; math.Abs(float64(got-want)) > 5e-7 { // weights are below 2
					t.Errorf("%s %s, step %d, average %d: %v, recorded is %v", run.Kind, run.Args, step, i, got, want)
				}
			}
		}
	}
}

func TestEveryOptimizerAveragesWithoutChangingItsUpdates(t *testing.T) {
	run := readGolden(t).Steps[0]
	for _, kind := range Kinds() {
		plain, _ := NewSpec(kind)
		averaged := goldenRun{Kind: kind, Args: json.RawMessage(`{"use_ema": true}`)}.spec(t)
		train := func(spec Spec) (params []float32, slots [][]float32) {
			o := New(spec, len(run.Start), 0)
			params, slots = slices.Clone(run.Start), newSlots(o, len(run.Start))
			for step, g := range run.Grads {
				o.Step(params, slices.Clone(g), slots, uint64(step), 5)
			}
			return params, slots
		}
		want, fewer := train(plain)
		got, slots := train(averaged)
		if !slices.Equal(got, want) || len(slots) != len(fewer)+1 {
			t.Errorf("%s with use_ema: %v and %d slots, without: %v and %d", kind, got, len(slots), want, len(fewer))
		}
	}
}

func TestTheAverageOfConstantWeightsDoesNotDrift(t *testing.T) {
	spec := NewSGD(0.1)
	spec.UseEMA, spec.EMAMomentum = true, 0.9999
	p := readGolden(t).Steps[0].Grads[0]
	o := New(spec, len(p), 0)
	slots := newSlots(o, len(p))
	for step := range uint64(1000) {
		o.Step(p, make([]float32, len(p)), slots, step, 5)
	}
	if !slices.Equal(slots[0], p) {
		t.Errorf("the average of %v is %v", p, slots[0])
	}
}

func TestAnInvalidMomentumOfTheAverageIsRejected(t *testing.T) {
	for _, kind := range Kinds() {
		for _, momentum := range []string{"-0.1", "0", "1", "0.99999999999"} {
			args := json.RawMessage(`{"use_ema": true, "ema_momentum": ` + momentum + "}")
			err := goldenRun{Kind: kind, Args: args}.spec(t).Validate()
			if err == nil || !strings.Contains(err.Error(), "ema_momentum") {
				t.Errorf("%s %s: %v", kind, args, err)
			}
		}
	}
}

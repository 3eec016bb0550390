package optim

import (
	"encoding/json"
	"errors"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

// testdata/keras_steps.py has recorded the steps.
func TestStepsAndStateMatchKeras(t *testing.T) {
	var record struct {
		Rates  []float64
		L1, L2 float64
		Start  []float32
		Grads  [][]float32
		Cases  []struct {
			Kind   string
			Fields json.RawMessage
			Params []float32
			Slots  map[string][]float32
		}
	}
	text, err := os.ReadFile("testdata/keras_steps.json")
	if err := errors.Join(err, json.Unmarshal(text, &record)); err != nil {
		t.Fatal(err)
	}
	tensors := []Window{{Hi: 2, Name: "a/w"}, {Lo: 2, Hi: 4, Name: "ba/w"}, {Lo: 4, Hi: 6, Name: "c/w"}}
	tensors[1].L1, tensors[1].L2 = record.L1, record.L2
	for _, c := range record.Cases {
		spec, _ := NewSpec(c.Kind)
		var global struct {
			Limit float64 `json:"global_clipnorm"`
		}
		exclude := []byte(`{"exclude_from_weight_decay": ["=a/w"]}`)
		err := errors.Join(json.Unmarshal(c.Fields, spec), json.Unmarshal(exclude, spec), json.Unmarshal(c.Fields, &global))
		if err != nil {
			t.Fatal(err)
		}
		o := OfKeras(spec, tensors, global.Limit)
		params, slots := slices.Clone(record.Start), newSlots(o, len(record.Start))
		for step, rate := range record.Rates {
			u := o.Begin(rate, params, slices.Clone(record.Grads[step]), slots, uint64(step))
			for i := range u.Len() {
				u.Do(i)
			}
		}
		// Keras rounds 1 − beta_2, and dlnode beta_2, which changes the second moment by 1.3e-5 of its value.
		near := func(a, b float32) bool { return math.Abs(float64(a-b)) <= 1e-5 }
		nearRatio := func(a, b float32) bool { return math.Abs(float64(a/b-1)) <= 5e-5 }
		if !slices.EqualFunc(params, c.Params, near) {
			t.Errorf("%s %s: got %v, want %v", c.Kind, c.Fields, params, c.Params)
		}
		for i, name := range o.Slots() {
			if !slices.EqualFunc(slots[i], c.Slots[name], nearRatio) {
				t.Errorf("%s %s: %s is %v, want %v", c.Kind, c.Fields, name, slots[i], c.Slots[name])
			}
		}
	}
}

func TestClipnormCoversTensorsThatSpanSeveralPieces(t *testing.T) {
	spec := NewSGD(1)
	spec.ClipNorm = 25
	o := Over(spec, []Window{{Hi: 100}, {Lo: 100, Hi: 200, Use: Kept}, {Lo: 200, Hi: 10200}}, 0)
	params := make([]float32, 10200)
	o.Step(params, slices.Repeat([]float32{1}, len(params)), nil, 0, 1)
	got := []float32{params[0], params[100], params[200], params[10199]}
	if want := []float32{-1, 0, -0.25, -0.25}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPiecewiseLinearSchedule(t *testing.T) {
	s := Schedule{Name: "piecewise_linear", Boundaries: []uint64{2, 3, 7, 8}, Values: []float64{0.1, 4, 0, 0.3}}
	if err := s.validate(); err != nil {
		t.Fatal(err)
	}
	for step, want := range []float64{0, 0.05, 0.1, 4, 3, 2, 1, 0, 0.3, 0.3} {
		if got := s.At(uint64(step), 5); got != want {
			t.Errorf("step %d: got %v, want %v", step, got, want)
		}
	}
	s.Boundaries[0], s.Values[1] = 0, -1
	for _, want := range []string{"boundaries[0]", "values[1]"} {
		if err := s.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error in %s", err, want)
		}
	}
}

func BenchmarkDefinitions(b *testing.B) {
	const n = 1 << 22
	momentum := &SGD{LearningRate: Constant(0.01), Momentum: 0.9}
	for _, spec := range []Spec{momentum, NewAdagrad(0.01), NewAdam(0.01)} {
		for name, o := range map[string]Optimizer{"dlnode": New(spec, n, 0), "keras": OfKeras(spec, []Window{{Hi: n}}, 0)} {
			b.Run(spec.Kind()+"/"+name, func(b *testing.B) {
				p, g, slots := make([]float32, n), slices.Repeat([]float32{0.01}, n), newSlots(o, n)
				for b.Loop() {
					o.Step(p, g, slots, 5, 10)
				}
			})
		}
	}
}

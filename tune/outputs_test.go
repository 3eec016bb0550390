package tune

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/nn"
)

const severalOutputs = `data: {csv: {path: a.csv, targets: [price, kind]}}
model:
  - dense: {units: {min: 4, max: 64}, inputs: table, name: trunk}
  - dense: {units: 1, name: price}
  - dense: {units: 3, activation: softmax, name: kind, inputs: trunk}
outputs:
  - {layer: price, loss: mse, loss_weight: WEIGHT}
  - {layer: kind, loss: sparse_categorical_crossentropy, metrics: [accuracy]}
tune: {objective: OBJECTIVE}
`

func TestAnOutputMayBeTheObjective(t *testing.T) {
	longtest.Only(t)
	for _, c := range []struct{ objective, weight, want string }{
		{"val_kind_accuracy", "{min: 0.1, max: 1}", ""},
		{"val_price_loss", "{min: 0.1, max: 1}", ""},
		{"val_loss", "1", ""},
		{"val_loss", "{min: 0.1, max: 1}", "trials with different losses cannot be compared by val_loss"},
		{"val_accuracy", "1", "loss, price_loss, kind_loss or kind_accuracy"},
	} {
		text := strings.NewReplacer("WEIGHT", c.weight, "OBJECTIVE", c.objective).Replace(severalOutputs)
		s, err := Parse("search.yaml", []byte(text))
		if c.want != "" {
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %s", c.objective, err, c.want)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", c.objective, err)
			continue
		}
		shape := Shape{Input: []int{7}, Target: 2, Inputs: []nn.Input{{Name: "photo", Shape: []int{4}}, {Name: "table", Shape: []int{3}}}, Labels: []nn.Target{{Len: 1}, {Len: 1, Classes: 3}}}
		if err := s.Fit(shape); err != nil {
			t.Errorf("%s: %v", c.objective, err)
		}
		shape.Labels[1].Classes = 4
		if err := s.Fit(shape); err == nil || !strings.Contains(err.Error(), "4 classes and 3 units") {
			t.Errorf("%s: a model for fewer classes: %v", c.objective, err)
		}
	}
}

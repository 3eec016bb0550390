package tune

import (
	"maps"
	"strings"
	"testing"
)

func TestTheFirstTrialHasTheDefaults(t *testing.T) {
	const text = `data: {synthetic: {samples: 300, features: 8, classes: 3}}
model:
  - dense: {units: {name: units, min: 4, max: 8}}
  - dropout: {rate: {name: dropout, min: 0, max: 0.5, default: 0.125}}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: {name: rate, choice: [0.1, 0.01, 0.001], default: 1e-3}}}
`
	parse := func(text string) *Search {
		s, err := Parse("search.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	want := Values{"units": 6, "dropout": 0.125, "rate": 2}
	for _, method := range methodNames() {
		s := parse(text + "tune: {method: " + method + "}")
		if first, second := s.Suggest(0, nil), s.Suggest(1, nil); !maps.Equal(first, want) || maps.Equal(second, want) {
			t.Errorf("%s begins with %v and %v, want %v once", method, first, second, want)
		}
	}
	changes := parse(text).Changes(parse(strings.Replace(text, "0.125", "0.25", 1)))
	if len(changes) != 1 || !strings.Contains(changes[0], "the default of dropout") {
		t.Errorf("another default gives the changes %q", changes)
	}
}

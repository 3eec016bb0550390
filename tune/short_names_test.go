package tune

import (
	"slices"
	"testing"
)

func TestShortNamesAreAsLongAsNeededToTellParametersApart(t *testing.T) {
	names := map[string]string{
		"model[1].dense.units": "model[1].dense.units", "model[2].dense.units": "model[2].dense.units",
		"model[3].dropout.rate": "dropout.rate", "rate": "rate", "optimizer.adam.beta_1": "beta_1",
	}
	s := &Search{}
	var want []string
	for name, short := range names {
		s.Params, want = append(s.Params, Param{Name: name}), append(want, short)
	}
	if got := s.ShortNames(); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestTheObjectiveMayHaveTheNameThatKerasGivesIt(t *testing.T) {
	s, err := Parse("search.yaml", []byte(`data: {synthetic: {samples: 300, features: 8, classes: 3, seed: 5}}
model: [{dense: {units: {min: 4, max: 9}}}, {dense: {units: 3, activation: softmax}}]
loss: sparse_categorical_crossentropy
tune: {objective: val_acc}
`))
	if err != nil || s.Objective != (Objective{"val_accuracy", true}) {
		t.Errorf("%v, %v", s, err)
	}
}

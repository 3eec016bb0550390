package tuner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/tune"
)

func TestAPageShowsTrialsThatHaveEndedAndThoseInProgress(t *testing.T) {
	text := "data: {synthetic: {samples: 100, test_samples: 10, features: 6, classes: 3}}\nmodel: [{dense: {units: {min: 4, max: 64}}}, {dense: {units: 3, activation: softmax}}]\n" +
		"loss: sparse_categorical_crossentropy\noptimizer: {adam: {learning_rate: {choice: [0.1, 0.01]}}}\nepochs: 2\nvalidation: {split: 0.1}\n" +
		"tune: {objective: val_loss, trials: 3}\n"
	s, err := tune.Parse("search.yaml", []byte(text))
	check(t, err)
	dir := Dir(t.TempDir())
	check(t, write(dir.Search(), []byte(text)))
	values := s.Suggest(0, nil)
	job, err := s.JobFile(values)
	check(t, err)
	ended := s.Outcome(0, values, []float64{3, 1}, tune.Finished, strings.Repeat("ab", 32))
	check(t, dir.save(ended))
	check(t, dir.saveJob(1, job))

	v, err := OpenView(dir)
	check(t, err)
	if len(v.shown.Trials) != 2 {
		t.Fatalf("the trials are %+v, want two", v.shown.Trials)
	}
	first, second := v.shown.Trials[0], v.shown.Trials[1]
	if first.State != "complete" || *first.Score != 1 || len(first.Curve) != 2 || second.State != "training" || second.Score != nil {
		t.Errorf("the trials are %+v and %+v", first, second)
	}
	for _, name := range v.shown.Parameters {
		if one, two := fmt.Sprint(first.Values[name]), fmt.Sprint(second.Values[name]); one != two || one == "<nil>" {
			t.Errorf("%s is %s by the result and %s by the job file", name, one, two)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

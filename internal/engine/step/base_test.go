package step

import (
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

func TestTheBaseIsACandidateForTheBestWeights(t *testing.T) {
	t.Parallel()
	fit := func(settings string, from *Fitted) (*Task, *Fitted) {
		j, err := job.Parse("job", []byte("data: {synthetic: {samples: 200, features: 6, classes: 3}}\nvalidation: 0.3\nbatch: 16\n"+
			"model: [{dense: {units: 8, activation: tanh}}, {dense: {units: 3, activation: softmax}}]\nloss: sparse_categorical_crossentropy\n"+settings))
		if err != nil {
			t.Fatal(err)
		}
		data, _, err := task.OpenData(t.Context(), j, dataset.Env{})
		if err != nil {
			t.Fatal(err)
		}
		built, err := NewTask(j, data, nil)
		if err == nil && from != nil {
			built, err = built.WithStart(from.Snapshot())
		}
		if err != nil {
			t.Fatal(err)
		}
		fitted, err := Fit(t.Context(), built, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		return built, fitted
	}
	const ruinous, restoring = "optimizer: {sgd: 500}\n", "early_stopping: {patience: 5, restore_best: true}\n"
	const overflowing = "optimizer: {adamw: {learning_rate: 1.0e+30, weight_decay: 1}}\non_nonfinite: skip\n"
	_, base := fit("optimizer: {adam: 0.01}", nil)
	for settings, want := range map[string]bool{
		overflowing + restoring:             true,
		ruinous + restoring:                 true,
		ruinous + restoring + "numerics: 7": false,
		ruinous:                             false,
		ruinous + "early_stopping: {restore_best: true, start_from_epoch: 1}": false,
		ruinous + "early_stopping: {restore_best: true, monitor: loss}":       false,
		"optimizer: {adam: 0.01}\n" + restoring:                               false,
	} {
		if _, fork := fit("epochs: 2\n"+settings, base); (fork.Model == base.Model) != want {
			t.Errorf("%q: the base is restored: %v, want %v", settings, !want, want)
		}
	}

	for _, optimizer := range []string{ruinous, overflowing} {
		short, ended := fit(optimizer+restoring+"epochs: 1", base)
		long, want := fit(optimizer+restoring+"epochs: 3", base)
		s, err := long.GoOn(short, ended.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		r := newSolo(long, s, 1)
		t.Cleanup(r.Close)
		if got, err := r.fit(t.Context(), nil); err != nil || got.State != want.State {
			t.Errorf("%q: a run that is extended after restoring its base differs from the longer run (error: %v)", optimizer, err)
		}
	}
}

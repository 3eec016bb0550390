package step

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

func TestReduceOnPlateauMatchesKeras(t *testing.T) {
	r := &job.ReduceOnPlateau{Monitor: "loss", Factor: 0.5, Patience: 2, MinDelta: 0.1, Cooldown: 2, Mode: "min"}
	var p plateau
	var counts []int
	for epoch, loss := range []float64{1, 0.8, 0.75, 0.72, 0.72, 0.72, 0.72, 0.72, 0.2, math.NaN(), math.NaN()} {
		p.observe(r, improves, report.Number(loss), epoch+1)
		counts = append(counts, p.Count)
	}
	// Epochs 3 and 4 don't improve by 0.1. The cooldown of 2 then covers epoch 5 only, because Keras
	// decrements it before it looks at the epoch.
	if want := []int{0, 0, 0, 1, 1, 1, 2, 2, 2, 2, 3}; !slices.Equal(counts, want) {
		t.Errorf("reductions after each epoch %v, want %v", counts, want)
	}
	if p.Best != 0.2 {
		t.Errorf("the best value is %v", p.Best)
	}
}

func TestPlateauIsPartOfTheState(t *testing.T) {
	with := changedTask(t, testjobs.Stopping, func(j *job.Job) {
		j.EarlyStopping, j.Epochs = nil, 6
		j.ReduceOnPlateau = &job.ReduceOnPlateau{Monitor: "val_loss", Factor: 0.5, Patience: 1, MinDelta: 10, Mode: "auto", MinLR: 0.0002}
	})
	s := finalState(t, with)
	var rates []report.Number
	for _, e := range s.History {
		rates = append(rates, e.LR)
	}
	// No epoch improves by 10, so the rate falls after each one but the first.
	if want := []report.Number{0.001, 0.001, 0.0005, 0.00025, 0.0002, 0.0002}; !slices.Equal(rates, want) {
		t.Errorf("rates %v, want %v", rates, want)
	}
	again, err := FromSnapshot(with, Snapshot(with, s))
	if err != nil || again.Plateau != s.Plateau || Digest(with, again) != Digest(with, s) {
		t.Errorf("restored as %+v, want %+v (%v)", again.Plateau, s.Plateau, err)
	}
	before := WatchSum(s, Sequential)
	s.Plateau.Wait++
	if WatchSum(s, Sequential) == before {
		t.Error("WatchSum misses a change of the plateau")
	}
}

// After early stopping, the last Progress has the last epoch as the current one, and all its steps are done.
func TestProgressAfterEarlyStopping(t *testing.T) {
	task := simTask(t)
	perEpoch, total := task.StepsPerEpoch(), task.TotalSteps()
	for _, tc := range []struct {
		epochs int // done
		next   Kind
		epoch  int
		steps  uint64
	}{
		{0, Update, 1, total},
		{3, Evaluate, 3, total},
		{3, Update, 4, total},
		{3, Restore, 3, 3 * perEpoch},
		{3, Finish, 3, 3 * perEpoch},
		{3, Done, 3, 3 * perEpoch},
		{task.Job.Epochs, Done, task.Job.Epochs, total},
	} {
		s := task.Start()
		s.Next, s.Step, s.History = tc.next, uint64(tc.epochs)*perEpoch, make([]report.Epoch, tc.epochs)
		if epoch, steps := Progress(task, s); epoch != tc.epoch || steps != tc.steps {
			t.Errorf("%d epochs done, %s next: epoch %d of a job of %d steps, want %d of %d",
				tc.epochs, tc.next, epoch, steps, tc.epoch, tc.steps)
		}
	}
}

// testdata/keras_callbacks.py has recorded the decisions.
func TestCallbacksDecideAsInKeras(t *testing.T) {
	const text = `
definitions: keras
data: {synthetic: {samples: 4, features: 2, classes: 2}}
model: [dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy
optimizer: {sgd: {learning_rate: 1}}
epochs: %d
early_stopping: %s
reduce_on_plateau: %s
`
	var cases []struct {
		Stopping, Plateau json.RawMessage
		Values            []report.Number
		Rates             []float64 // of the epochs until the stop
		Saved             int
	}
	if err := json.Unmarshal(must(os.ReadFile("testdata/keras_callbacks.json"))(t), &cases); err != nil {
		t.Fatal(err)
	}
	for i, c := range cases {
		j := parseJob(t, text, len(c.Values), c.Stopping, c.Plateau)
		j.EarlyStopping.RestoreBest = true
		task := must(openTask(t, j))(t)
		s := task.Start()
		var rates []float64
		for epoch := 0; s.Next == Update; epoch++ {
			rates = append(rates, LearningRate(task, s))
			s.History = append(s.History, report.Epoch{Train: c.Values[epoch:][:1]})
			task.decideNext(s)
			s = must(FromSnapshot(task, Snapshot(task, s)))(t)
		}
		if !slices.Equal(rates, c.Rates) || s.SavedEpoch() != c.Saved {
			t.Errorf("case %d: got the rates %v and epoch %d, want %v and %d", i, rates, s.SavedEpoch(), c.Rates, c.Saved)
		}
	}
}

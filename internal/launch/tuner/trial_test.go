package tuner

import (
	"math"
	"reflect"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

func TestAnUndefinedObjectiveScoresZeroOnlyIfThatIsItsWorstValue(t *testing.T) {
	for _, c := range []struct {
		objective string
		numerics  int
		want      tune.State
	}{
		{"precision", 4, tune.Finished},
		{"kind_auc", 4, tune.Finished},
		{"precision", 3, tune.Failed},
		{"r2_score", 4, tune.Failed},
		{"loss", 4, tune.Failed},
	} {
		search := &tune.Search{Objective: tune.Objective{Name: c.objective, Maximize: true}}
		r := newTrial(&Tuner{cfg: Config{Search: search}}, tune.Work{})
		r.job = &job.Job{Maths: job.Maths{Numerics: c.numerics}}
		history := []train.Epoch{{Train: []train.Number{0.5}}, {Train: []train.Number{train.Number(math.NaN())}}}
		got := r.result(fleet.Outcome{Finished: true, Result: train.Result{Scalars: []string{c.objective}, History: history, SavedEpoch: 2}})
		if got.State != c.want || got.Score != 0 {
			t.Errorf("%s, numerics %d: got %+v, want the state %v and the score 0", c.objective, c.numerics, got, c.want)
		}
	}
}

func TestATrialThatDoesNotFitFailsButAKilledOneIsTriedAgain(t *testing.T) {
	for want, failures := range map[string][]error{
		"out of memory": {
			&memlimit.Error{},
			&fleet.Failure{Status: 1, Text: "node-1: crashed: fatal error: runtime: out of memory"},
		},
		"": {&fleet.Failure{Status: 1, Text: "node-1: was killed by the system: out of memory", Killed: true}},
	} {
		for _, err := range failures {
			if got := (&trial{}).reason(fleet.Outcome{}, err); got != want {
				t.Errorf("%v: got %q, want %q", err, got, want)
			}
		}
	}
}

func TestAFailureKeepsWhatTheStoppingRuleHasSeen(t *testing.T) {
	run := train.Result{Scalars: []string{"loss"}, History: []train.Epoch{{Train: []train.Number{4}}, {Train: []train.Number{3}}}}
	for _, c := range []struct {
		stop     string
		numerics int
		want     tune.Result
	}{
		{"median", 6, tune.Result{State: tune.Failed, Curve: []float64{4, 3}, Epochs: 2, Reason: "it diverged"}},
		{"median", 5, tune.Result{State: tune.Failed, Reason: "it diverged"}},
		{"none", 6, tune.Result{State: tune.Failed, Reason: "it diverged"}},
		{"halving", 6, tune.Result{State: tune.Paused, Curve: []float64{4}, Epochs: 1, Score: 4}}, // it had to wait for its group
	} {
		search := &tune.Search{Objective: tune.Objective{Name: "loss"}, Stop: c.stop, Epochs: 9, Lag: 4}
		r := newTrial(&Tuner{cfg: Config{Search: search}, board: &tune.Board{}}, tune.Work{})
		r.job = &job.Job{Maths: job.Maths{Numerics: c.numerics}}
		if got := *r.failed(run, "it diverged"); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s, numerics %d: got %+v, want %+v", c.stop, c.numerics, got, c.want)
		}
	}
}

func TestATrialHasTheScoreOfItsSavedModelSinceNumerics4(t *testing.T) {
	history := []train.Epoch{{Train: []train.Number{3}}, {Train: []train.Number{2}}, {Train: []train.Number{1}}}
	for version, want := range map[int]float64{3: 1, 4: 2} {
		r := newTrial(&Tuner{cfg: Config{Search: &tune.Search{Objective: tune.Objective{Name: "loss"}}}}, tune.Work{})
		r.job = &job.Job{Maths: job.Maths{Numerics: version}}
		got := r.result(fleet.Outcome{Finished: true, Result: train.Result{Scalars: []string{"loss"}, History: history, SavedEpoch: 2}})
		if got.Score != want {
			t.Errorf("numerics %d: the score is %v, want %v", version, got.Score, want)
		}
	}
}

func TestATrialThatRestoredItsBaseHasTheScoreOfTheBase(t *testing.T) {
	run := train.Result{
		Scalars: []string{"loss", "accuracy", "r2_score"}, History: []train.Epoch{{Validation: []train.Number{2, 0.75, 0}}},
		RestoredBase: true, Base: []train.Number{1, 0.5, train.Number(math.NaN())},
	}
	for objective, want := range map[string]tune.Result{
		"val_loss":     {Score: 1, RestoredBase: true},
		"val_accuracy": {Score: 0.5, RestoredBase: true},
		"val_r2_score": {State: tune.Failed},
	} {
		r := newTrial(newTuner(Config{Search: &tune.Search{Objective: tune.Objective{Name: objective}}}), tune.Work{})
		r.job = &job.Job{Maths: job.Maths{Numerics: 8}}
		got := r.result(fleet.Outcome{Finished: true, Result: run})
		if got.State != want.State || got.Score != want.Score || got.RestoredBase != want.RestoredBase {
			t.Errorf("%s: got %+v", objective, got)
		}
	}
}

func TestATrialThatWaitsForMemorySaysSoAndCanYield(t *testing.T) {
	var r *trial
	cfg := Config{Search: &tune.Search{Trials: 2}, Notify: func(string) { r.yield() }}
	r = newTrial(newTuner(cfg), tune.Work{})
	r.t.budget, r.need = newBudget(cfg, 2, 100, 10), 80
	if first, second := r.reserve(t.Context()), r.reserve(t.Context()); !first || second {
		t.Errorf("the reservations are %v and %v, want only the first", first, second)
	}
}

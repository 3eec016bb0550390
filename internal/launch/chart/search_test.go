package chart

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/tune"
)

// searched makes a search whose score depends much on rate and little on units, and its first n trials.
func searched(n int) (*tune.Search, []tune.Result) {
	s := &tune.Search{
		Params: []tune.Param{
			{Name: "rate", Kind: tune.Real, Min: 1e-4, Max: 1, Log: true},
			{Name: "units", Kind: tune.Integer, Min: 32, Max: 512, Step: 32},
			{Name: "optimizer", Kind: tune.Choice, Max: 1, Choices: []string{"adam", "sgd"}},
			{Name: "momentum", Kind: tune.Real, Max: 0.9, When: []tune.Condition{{Param: "optimizer", Min: 1, Max: 1}}},
		},
		Objective: tune.Objective{Name: "val_loss"}, Trials: n, Lag: 1, Epochs: 3, Method: "random", Seed: 1,
	}
	var results []tune.Result
	for t := range n {
		v := s.Suggest(t, results)
		score := math.Abs(math.Log10(v["rate"])+2) + v["units"]/5000
		r := tune.Result{Trial: t, Values: v, Epochs: 3, Curve: []float64{score + 2, score + 1, score}, Score: score}
		switch t % 10 {
		case 3:
			r.State, r.Curve, r.Score = tune.Failed, nil, 0
		case 4:
			r.State = tune.Stopped
		case 5:
			r.Curve, r.Score = []float64{1e30}, 1e30 // it diverged
		}
		results = append(results, r)
	}
	return s, results
}

func TestTheTrialsOfASearchAreDrawn(t *testing.T) {
	dir := t.TempDir()
	s, results := searched(40)
	paths, err := SaveSearch(dir, s, results)
	if err != nil {
		t.Fatal(err)
	}
	words := map[string][]string{
		"trials.svg":     {">40 trials, best val loss: ", ">best so far<", ">stopped early<", ">failed or out of range<", ">epoch<"},
		"parameters.svg": {">rate: ", ">units: ", ">momentum: ", ">adam<", ">0.01<"},
		"parallel.svg":   {">optimizer<", ">momentum<", ">absent<", ">sgd<", ">val loss<"},
	}
	if len(paths) != len(words) {
		t.Errorf("%d plots, want %d", len(paths), len(words))
	}
	for name, want := range words {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range want {
			if !strings.Contains(string(text), w) {
				t.Errorf("%s has no %s", name, w)
			}
		}
		if strings.Contains(string(text), "NaN") || strings.Contains(string(text), "1e+30") {
			t.Errorf("%s has numbers that are not in the figure", name)
		}
	}
}

func TestAYoungSearchHasFewerPlots(t *testing.T) {
	s, results := searched(4)
	for n, want := range []int{0, 1, 2, 2, 2} {
		paths, err := SaveSearch(t.TempDir(), s, results[:n])
		if err != nil || len(paths) != want {
			t.Errorf("%d trials: %d plots, %v, want %d", n, len(paths), err, want)
		}
	}
}

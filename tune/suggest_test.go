package tune

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// mixed has a parameter of each kind, and conditional ones.
func mixed(method string) *Search {
	return &Search{
		Method: method, Trials: 30, Lag: 3, Seed: 1, Epochs: 2, Objective: Objective{Name: "val_accuracy", Maximize: true},
		Params: []Param{
			{Name: "units", Kind: Integer, Min: 32, Max: 512, Step: 32},
			{Name: "rate", Kind: Real, Min: 1e-4, Max: 0.1, Log: true},
			{Name: "optimizer", Kind: Choice, Max: 2, Choices: []string{"adam", "sgd", "rmsprop"}},
			{Name: "momentum", Kind: Real, Max: 0.99, When: []Condition{{"optimizer", 1, 1}}},
			{Name: "width", Kind: Integer, Min: 1, Max: 1000, Log: true},
			{Name: "batch", Kind: Choice, Max: 2, Choices: []string{"32", "64", "128"}, Ordered: true},
		},
	}
}

// score is best for 256 units, a rate of 0.01, and sgd with a momentum of 0.9.
func score(v Values) float64 {
	x := 1 - math.Abs(v["units"]-256)/512 - math.Abs(fmath.Log(v["rate"]/0.01))/8
	if m, ok := v["momentum"]; ok {
		x += 0.5 - math.Abs(m-0.9)/2
	}
	return x
}

func (s *Search) play(trials int) []Result {
	var out []Result
	for t := range trials {
		v := s.Suggest(t, out[:max(0, t-s.Lag+1)])
		if v == nil {
			break
		}
		out = append(out, Result{Trial: t, Values: v, Curve: []float64{score(v) / 2, score(v)}, Epochs: 2})
	}
	return out
}

func TestASuggestionDependsOnNothingButTheResultsThatItNeeds(t *testing.T) {
	for _, method := range methodNames() {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			s := mixed(method)
			all := s.play(10)
			for _, trial := range []int{2, 9} {
				needed := all[:max(0, trial-s.Lag+1)]
				more := slices.Clone(all)
				more[8].State, more[8].Curve = Paused, nil
				slices.Reverse(more)
				for _, known := range [][]Result{needed, more} {
					if got := s.Suggest(trial, known); !maps.Equal(got, all[trial].Values) {
						t.Errorf("trial %d of %d results: %v, want %v", trial, len(known), got, all[trial].Values)
					}
				}
			}
		})
	}
}

func TestSamplersSeeTheScoreOfTheSavedModel(t *testing.T) {
	s := mixed("tpe")
	s.Epochs, s.Lag = 3, 1
	results := map[int]Result{0: {Curve: []float64{1, 3, 2}, Epochs: 3, Score: 3}, 1: {Curve: []float64{1, 3, 2}, Epochs: 3, Score: 2, Saved: 3}}
	if got := s.scores(2, results); !slices.Equal(got, []float64{-3, -2}) {
		t.Errorf("got %v, want the best epoch of an older search, and the saved one of a new search", got)
	}
}

// The values are those of amd64: make arm64 runs this test, too.
func TestSuggestionsAreTheRecordedOnes(t *testing.T) {
	for method, want := range recorded {
		h := sha256.New()
		for _, r := range mixed(method).play(25) {
			fmt.Fprintln(h, r.Values)
		}
		if got := hex.EncodeToString(h.Sum(nil)[:8]); got != want {
			t.Errorf("%q: %q, want %q", method, got, want)
		}
	}
}

var recorded = map[string]string{ // by method: SHA-256 of the values of 25 trials, its first 8 bytes
	"gp":     "1db7229df8e689ae",
	"tpe":    "0423fcc33377d1e5",
	"halton": "7d51ecdfea25454f",
	"random": "4f5d949ca60be5f0",
	"grid":   "fa12a1297ec0cb95",
}

func TestValuesAreInTheirRange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := Param{Kind: rapid.SampledFrom([]Kind{Integer, Real}).Draw(t, "kind"), Log: rapid.Bool().Draw(t, "log")}
		p.Min = float64(rapid.IntRange(-50, 50).Draw(t, "min"))
		if p.Log {
			p.Min = math.Abs(p.Min) + 1
		}
		p.Max = p.Min + float64(rapid.IntRange(3, 500).Draw(t, "size"))
		if rapid.Bool().Draw(t, "stepped") {
			p.Step = float64(rapid.IntRange(2, 3).Draw(t, "step"))
		}
		u := rapid.Float64Range(0, 1).Draw(t, "u")
		x := p.value(u)
		if x < p.Min || x > p.Max || p.Kind == Integer && x != math.Round(x) {
			t.Fatalf("%v at %v", x, u)
		}
		if again := p.value(p.unit(x)); math.Abs(again-x) > 1e-5*(p.Max-p.Min) {
			t.Fatalf("%v at %v becomes %v", x, u, again)
		}
		if n := p.Levels(); n > 0 && (p.value(0) != p.Min || p.value(1) != p.level(n-1)) {
			t.Fatalf("the ends are %v and %v, want %v and %v", p.value(0), p.value(1), p.Min, p.level(n-1))
		}
	})
}

func TestASpaceEnds(t *testing.T) {
	for _, method := range methodNames() {
		s := mixed(method)
		s.Params = s.Params[2:4]
		s.Params[1].Step = 0.33
		all := s.play(30)
		seen := map[string]bool{}
		for _, r := range all {
			seen[s.key(r.Values)] = true
		}
		if len(all) != 6 || len(seen) != 6 { // adam, rmsprop, and four momenta of sgd
			t.Errorf("%s: %d trials, %d different ones, want all 6", method, len(all), len(seen))
		}
	}
}

func TestModelsLearnFromResults(t *testing.T) {
	longtest.Only(t)
	best := func(method string, seeds int) (mean float64) {
		for seed := range seeds {
			s := mixed(method)
			s.Seed = uint64(seed)
			top := 0.0
			for _, r := range s.play(20) {
				top = max(top, r.Curve[1])
			}
			mean += top / float64(seeds)
		}
		return mean
	}
	chance := best("random", 20)
	for method, seeds := range map[string]int{"gp": 2, "tpe": 20} {
		if got := best(method, seeds); got < chance+0.08 {
			t.Errorf("%s reaches %.3f, random values %.3f", method, got, chance)
		}
	}
}

func TestTrialsThatRunAtOnceAreNotAlike(t *testing.T) {
	longtest.Only(t)
	for seed := range uint64(4) {
		s := &Search{
			Method: "gp", Trials: 30, Lag: 4, Seed: seed, Epochs: 1, Objective: Objective{Name: "val_loss"},
			Params: []Param{{Name: "units", Kind: Integer, Min: 16, Max: 256, Step: 16}, {Name: "rate", Kind: Real, Min: 1e-4, Max: 0.1, Log: true}},
		}
		noise := rand.New(rand.NewPCG(seed, 0))
		var all []Result
		for trial := range s.Trials {
			v := s.Suggest(trial, all)
			for _, running := range all[max(0, trial-s.Lag+1):] {
				if o := running.Values; v["units"] == o["units"] && math.Abs(fmath.Log(v["rate"]/o["rate"])) < 0.05 {
					t.Errorf("seed %d: trial %d has %v while trial %d runs with %v", seed, trial, v, running.Trial, o)
				}
			}
			units, rate := 1-v["units"]/256, fmath.Log(v["rate"]/0.01)
			loss := units*units/50 + rate*rate/200 + noise.NormFloat64()/250
			all = append(all, Result{Trial: trial, Values: v, Curve: []float64{loss}, Epochs: 1})
		}
	}
}

func TestTheGradientOfAProcessIsThatOfItsMisfit(t *testing.T) {
	s := mixed("gp")
	h := &history{}
	for i, r := range s.play(10) {
		h.values, h.scores = append(h.values, r.Values), append(h.scores, -r.Curve[1]+float64(i%3)/10)
	}
	m := s.model(h)
	squares := m.squares()
	at := []float64{0.3, -0.5, 0.1, 0.7, -1, 0.2, 0.4, -3}
	_, gradient := m.misfit(at, squares)
	for i := range at {
		const by = 1e-5
		up, down := slices.Clone(at), slices.Clone(at)
		up[i] += by
		down[i] -= by
		a, _ := m.misfit(up, squares)
		b, _ := m.misfit(down, squares)
		if want := (a - b) / (2 * by); math.Abs(gradient[i]-want) > 1e-5*(1+math.Abs(want)) {
			t.Errorf("along %d: %v, want %v", i, gradient[i], want)
		}
	}
}

package tune

import (
	"fmt"
	"testing"
)

// stopped returns the search of the simulator with a stopping rule, and its trials when one worker trains them.
func stopped(t *testing.T, rule string) (*Search, []Result) {
	t.Helper()
	s, err := Parse("search.yaml", fmt.Appendf(nil, simSearch, 30, "random", rule, 2, 1))
	if err != nil {
		t.Fatal(err)
	}
	return s, alone(t, s)
}

func TestOnlyTheBestThirdOfAGroupContinues(t *testing.T) {
	for _, rule := range []string{"halving", "hyperband"} {
		s, results := stopped(t, rule)
		if len(results) < 30 || s.groupOf(len(results)).first != len(results) {
			t.Errorf("%s: %d trials, want whole groups", rule, len(results))
		}
		for first := 0; first < len(results); first += s.groupOf(first).size {
			g := s.groupOf(first)
			racing := results[first : first+g.size]
			for i, rung := range g.rungs[:len(g.rungs)-1] {
				var on, off []Result
				for _, r := range racing {
					if r.Epochs > rung {
						on = append(on, r)
					} else {
						off = append(off, r)
					}
				}
				if want := max(1, len(racing)/share); len(on) != want {
					t.Errorf("%s: of %d trials %d continue after epoch %d, want %d", rule, len(racing), len(on), rung, want)
				}
				for _, a := range on {
					for _, b := range off {
						if s.compare(a, b, rung) > 0 {
							t.Errorf("%s: trial %d was stopped at rung %d, and the worse trial %d was not", rule, b.Trial, i, a.Trial)
						}
					}
				}
				racing = on
			}
		}
	}
}

func TestTheMedianRuleStopsTrialsThatAreWorseThanHalfOfTheEarlierOnes(t *testing.T) {
	s, results := stopped(t, "median")
	ended := 0
	for _, r := range results {
		if r.State != Stopped {
			continue
		}
		ended++
		better := 0
		others := results[:r.Trial-s.Lag+1]
		for _, o := range others {
			if best, ok := s.Objective.Best(o.Curve[:min(r.Epochs, len(o.Curve))]); ok && s.Objective.Better(best, r.Score) {
				better++
			}
		}
		if len(others) < medianFrom || 2*better <= len(others) {
			t.Errorf("trial %d was stopped after epoch %d: %d of %d earlier trials were better", r.Trial, r.Epochs, better, len(others))
		}
	}
	if ended < 5 || ended > 20 {
		t.Errorf("%d of %d trials were stopped", ended, len(results))
	}
}

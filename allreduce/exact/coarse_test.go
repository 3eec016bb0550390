package exact

import (
	"slices"
	"testing"
)

func TestOnlyAGridThatLeavesTooFewBitsIsLowered(t *testing.T) {
	slack := Slack(8, 32) // a term has 50 bits
	for _, c := range []struct{ e, seen, want int16 }{
		{18, 0, 18},
		{19, 0, 0},
		{136, -125, -125},
		{136, None, 136},
		{MinExponent, 0, MinExponent},
		{136, NonFinite, 136},
	} {
		exps, seen := []int16{8, c.e}, []int16{0, c.seen}
		if got := Coarse(exps, seen, slack); got != (c.want != c.e) {
			t.Errorf("%+v: Coarse returns %t", c, got)
		}
		if Lower(exps, seen, slack); !slices.Equal(exps, []int16{8, c.want}) || Coarse(exps, seen, slack) {
			t.Errorf("%+v: the exponents are lowered to %v", c, exps)
		}
	}
}

func TestASumOfAnyNumberOfTermsMayShrinkALittle(t *testing.T) {
	for terms := 1; terms <= 1<<30; terms *= 2 {
		exps := StartExponents(1)
		if Commit(exps, []int16{0}); Coarse(exps, []int16{-leastFall}, Slack(terms, 32)) {
			t.Errorf("the grid of %d terms is coarse", terms)
		}
	}
}

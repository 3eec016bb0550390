package split

import "testing"

func TestACutMovesToTheNearestStartOfAGroup(t *testing.T) {
	var g Groups // 0-3, 4, 5-10
	for _, i := range []int{1, 2, 3, 6, 7, 8, 9, 10} {
		g.Join(i)
	}
	for at, want := range []int{0, 4, 4, 4, 4, 5, 5, 5, 5, 5, 5, 11} {
		if got := g.Cut(at, 11); got != want {
			t.Errorf("Cut(%d) = %d, want %d", at, got, want)
		}
	}
	if got := g.Cut(2, 4); got != 4 {
		t.Errorf("a single group of 4 samples is cut at %d", got)
	}
}

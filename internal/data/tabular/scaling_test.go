package tabular

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/nested"
)

// The first two cases have center_ and scale_ of scikit-learn's RobustScaler, and the third has numpy.std.
func TestRobustNormalization(t *testing.T) {
	for name, c := range map[string]struct {
		values        frequencies
		center, scale float64
	}{
		"an outlier":      {frequencies{{1e9, 1}, {2, 1}, {7, 1}, {1, 1}, {4, 1}, {11, 1}}, 5.5, 7.5},
		"repeated values": {frequencies{{3, 2}, {-1, 3}, {3, 1}, {10, 2}}, 3, 5.75},
		"mostly zeros":    {frequencies{{0, 9}, {10, 1}}, 0, 3},
		"a constant":      {frequencies{{5, 4}}, 5, 1},
	} {
		col := Column{Seen: &column.Range{Low: c.values.quantile(0), High: c.values.quantile(1)}}
		col.normalizeFrom(Robust, c.values)
		if col.Center != c.center || math.Abs(col.Scale-c.scale) > 1e-12 {
			t.Errorf("%s: got the center %v and the scale %v, want %v and %v", name, col.Center, col.Scale, c.center, c.scale)
		}
	}
}

// The result decides the shapes of stored models, so it must never change.
func TestContinuousFeatures(t *testing.T) {
	seen := func(low, median, high float64) *column.Range {
		return &column.Range{Low: low, Median: median, High: high}
	}
	table := &Transform{
		Nested: []nested.Shape{{Name: "user", Keys: []nested.Shape{{Name: "age"}, {Name: "taste", Len: 1}}}},
		Columns: []Column{
			{Name: "price", Seen: seen(1, 4, 90)},
			{Name: "kind", Names: []string{"a", "b", "c"}},
			{Name: "flag", Seen: seen(0, 1, 1)},
			{Name: "share", Seen: seen(0, 0.3, 1)},
			{Name: "time", Seen: seen(0, 12, 23), Period: 24},
			{Name: "price"}, // the indicator of its gaps
			{Name: "user.age", Seen: seen(18, 40, 90)},
			{Name: "user.taste.0", Seen: seen(-2, 0, 2)},
		},
	}
	if got, want := Continuous(table), []int{0, 5, 8}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestNoPredictionAtOrAboveTheFloorIsNegative(t *testing.T) {
	for center := 0.1; center < 1e9; center *= 1.37 {
		c := &Column{Center: center, Scale: 0.7, NonNegative: true}
		floor := c.Floor()
		at, above := Restore(c, floor), Restore(c, math.Nextafter32(floor, 1))
		if label := Restore(c, 2*floor); at != 0 || above <= 0 || label >= 0 {
			t.Fatalf("center %v: got %v at the floor, %v above it, and %v for a negative label", center, at, above, label)
		}
	}
}

package tabular

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/data/column"
)

func TestAsinhLimitsOnlyIsolatedOutliers(t *testing.T) {
	for name, c := range map[string]struct {
		values frequencies
		limits [2]float64
	}{
		"no outlier":       {frequencies{{0, 1}, {4, 99}, {5, 99}, {8, 1}}, [2]float64{-2, 10}},
		"outliers":         {frequencies{{-1e6, 1}, {0, 99}, {8, 99}, {1e9, 2}}, [2]float64{-2, 10}},
		"a second mode":    {frequencies{{0, 5000}, {1, 5000}, {500, 10}, {4000, 10}}, [2]float64{-1000, 5000}},
		"a long tail":      {frequencies{{0, 500}, {2, 500}, {10, 1}, {80, 1}, {400, 1}}, [2]float64{-100, 500}},
		"a few frauds":     {frequencies{{0, 500}, {4, 500}, {100, 4}, {400, 4}}, [2]float64{-100, 500}},
		"a rare flag":      {frequencies{{0, 999}, {1, 1}}, [2]float64{-0.25, 1.25}},
		"a flag, mistyped": {frequencies{{0, 900}, {1, 99}, {1e9, 1}}, [2]float64{-0.25, 1.25}},
		"a placeholder":    {frequencies{{0, 800}, {0.5, 150}, {4e6, 50}}, [2]float64{-1e6, 5e6}},
		"one row":          {frequencies{{5, 1}}, [2]float64{5, 5}},
	} {
		col := Column{Seen: &column.Range{Low: c.values.quantile(0), High: c.values.quantile(1)}}
		col.normalizeFrom(Asinh, c.values)
		if *col.Limits != c.limits || col.Scale > 8 {
			t.Errorf("%s: got the limits %v and the scale %v, want %v", name, *col.Limits, col.Scale, c.limits)
		}
		if !col.isFar(1e8) || col.isFar(col.Seen.High) {
			t.Errorf("%s: want a warning only for a new value far beyond the limits", name)
		}
		for _, v := range []float64{-1e12, 0, 1, 7, 3000, 1e12} {
			limited := min(max(v, c.limits[0]), c.limits[1])
			x, err := col.normalized(v, nil)
			if want := math.Asinh((limited - col.Center) / col.Scale); err != nil || math.Abs(float64(x)-want) > 1e-6 {
				t.Errorf("%s: %v becomes %v (%v), want %v", name, v, x, err, want)
			}
			if back := float64(Restore(&col, x)); math.Abs(back-limited) > 1e-6*(1+math.Abs(limited)) {
				t.Errorf("%s: %v is restored as %v", name, limited, back)
			}
		}
	}
}

package guess

import "testing"

func TestOneScaleMustNotLoseAFeatureOfSequences(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		scale       float64
		lows, highs []float64
		want        bool
	}{
		"a Unix time":           {1e10, []float64{1.7e9}, []float64{1.7e9 + 60}, true},
		"a latitude":            {255, []float64{48.8}, []float64{48.9}, true},
		"a rate beside a sum":   {1e6, []float64{0, 0}, []float64{1, 9e5}, true},
		"audio":                 {1e5, []float64{-30000}, []float64{30000}, false},
		"bright pixels":         {255, []float64{254, 0}, []float64{255, 255}, false},
		"faint pixels up to 1":  {1, []float64{0, 0}, []float64{0.004, 1}, false},
		"a constant beside one": {1e4, []float64{2024, 0}, []float64{2024, 5000}, false},
	} {
		if got := losesFeature(c.scale, c.lows, c.highs); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

package confidence

import (
	"math"
	"math/rand/v2"
	"testing"

	"gonum.org/v1/gonum/stat/combin"
)

// The values are those of binomtest(k, n).proportion_ci() and t.ppf(0.975, degrees).
func TestBoundsEqualThoseOfSciPy(t *testing.T) {
	for _, c := range []struct {
		k, n      int
		low, high float64
	}{
		{0, 10, 0, 0.3084971078},
		{7, 30, 0.0993378650, 0.4228365230},
		{133, 192, 0.6222227475, 0.7571300427},
		{9000, 10000, 0.8939531001, 0.9058127883},
		{1, 40_000_000, 0.0000000006, 0.0000001393},
		{20_000_000, 40_000_000, 0.4998450387, 0.5001549613},
	} {
		if got := Proportion(c.k, c.n); !(math.Abs(got.Low-c.low)+math.Abs(got.High-c.high) < 1e-9) {
			t.Errorf("%d of %d: got %v, want %v to %v", c.k, c.n, got, c.low, c.high)
		}
	}
	quantiles := map[int]float64{
		1: 12.706205, 4: 2.776445, 5: 2.570582, 9: 2.262157, 29: 2.045230, 1000: 1.962339, 40_000_000: 1.959964,
	}
	for degrees, want := range quantiles {
		if got := student(degrees); !(math.Abs(got-want) < 1e-6) {
			t.Errorf("%d degrees of freedom: got %v, want %v", degrees, got, want)
		}
	}
}

func TestPairedProportionsCoverTheTrueDifference(t *testing.T) {
	for _, n := range []int{1, 5, 12, 30} {
		for _, p := range [][2]float64{{0.02, 0.02}, {0.5, 0.5}, {0.1, 0}, {0.7, 0}, {0.3, 0.1}, {0.05, 0.9}} {
			covered := 0.0
			for wins := range n + 1 {
				for losses := range n - wins + 1 {
					if i := PairedProportions(wins, losses, n); i.Low <= p[0]-p[1] && p[0]-p[1] <= i.High {
						ties := n - wins - losses
						ways := float64(combin.Binomial(n, wins) * combin.Binomial(n-wins, losses))
						covered += ways * math.Pow(p[0], float64(wins)) * math.Pow(p[1], float64(losses)) * math.Pow(1-p[0]-p[1], float64(ties))
					}
				}
			}
			if covered < 0.95 {
				t.Errorf("%d pairs with the probabilities %v: the coverage is %v", n, p, covered)
			}
		}
	}
}

func TestFewValuesThatAgreeProveNothing(t *testing.T) {
	if five, six := PairedProportions(5, 0, 100), PairedProportions(6, 0, 100); five.Low > 0 || six.Low <= 0 {
		t.Errorf("McNemar's test needs six wins, but five give %v and six %v", five, six)
	}
	if got := Weights(nil).CautiousMean([]float64{0.5, 0.5, 0.5}, -1, 1); got.Value != 0.5 || got.Low > 0 {
		t.Errorf("three equal differences give %v", got)
	}
}

func TestBootstrapOfAMeanIsCloseToStudentsInterval(t *testing.T) {
	values := make([]float64, 400)
	for i := range values {
		values[i] = float64(i)
	}
	got := Bootstrap(len(values), func(counts []int) (mean float64) {
		for i, n := range counts {
			mean += float64(n) * values[i] / float64(len(values))
		}
		return mean
	})[0].Interval()
	want := Weights(nil).Mean(values)
	if !(math.Abs(got.Low-want.Low)+math.Abs(got.High-want.High) < 0.08*(want.High-want.Low)) {
		t.Errorf("got %v, want about %v", got, want)
	}
}

// The negatives of a log are subsampled, and the rest have the weight 10.
func TestAWeightedMeanCoversTheTruthAtAnyScaleOfTheWeights(t *testing.T) {
	const seed, trials, rows, rate = 1, 400, 2000, 0.05
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	covered, width := 0, 0.0
	for range trials {
		var values []float64
		var w, scaled Weights
		for range rows {
			if random.Float64() < rate {
				values, w = append(values, 1), append(w, 1)
			} else if random.Float64() < 0.1 {
				values, w = append(values, 0), append(w, 10)
			}
		}
		for _, weight := range w {
			scaled = append(scaled, weight/1024)
		}
		got := w.Mean(values)
		if other := scaled.Mean(values); other != got {
			t.Fatalf("got %v, and %v with smaller weights", got, other)
		}
		if got.Low <= rate && rate <= got.High {
			covered++
		}
		width += (got.High - got.Low) / trials
	}
	if covered < 0.92*trials || width > 0.025 {
		t.Errorf("%d of %d intervals cover the truth; their mean width is %.3f", covered, trials, width)
	}
}

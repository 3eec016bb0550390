package nn

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// perplexityCounter sums the cross-entropies of the labels and counts them: sums [2]. Its value is the perplexity, exp of their quotient.
// All timesteps have equal weight, as in Keras Hub's Perplexity.
type perplexityCounter struct{ keras bool } // as in scoring

// minProbability is the smallest normal number of float32. The probability of a class may round to 0.
const minProbability = 0x1p-126

func (perplexityCounter) maxMarks(int) int { return 2 }

func (perplexityCounter) count(t *tally, p, y []float32) {
	t.add(0, -fmath.Log(max(minProbability, float64(p[classOf(y)]))))
	t.add(1, 1)
}

func (c perplexityCounter) value(sums []float64, _ float64) float64 {
	if sums[1] == 0 && !c.keras {
		return math.NaN()
	}
	return fmath.Exp(quotient(sums[0], sums[1]))
}

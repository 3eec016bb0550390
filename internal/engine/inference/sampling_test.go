package inference

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

func TestChoicesFollowTheProbabilities(t *testing.T) {
	t.Parallel()
	p := []float32{0.1, 0.4, 0, 0.3, 0.2}
	for _, c := range []struct {
		how  Sampling
		want []float64
	}{
		{Sampling{Temperature: 1}, []float64{0.1, 0.4, 0, 0.3, 0.2}},
		{Sampling{Temperature: 0.5}, []float64{0.01 / 0.3, 0.16 / 0.3, 0, 0.09 / 0.3, 0.04 / 0.3}}, // squares
		{Sampling{Temperature: 1, TopK: 2}, []float64{0, 4. / 7, 0, 3. / 7, 0}},
		{Sampling{Temperature: 1, TopP: 0.75}, []float64{0, 4. / 9, 0, 3. / 9, 2. / 9}},
		{Sampling{Temperature: 1, TopP: 0.5, TopK: 3}, []float64{0, 4. / 7, 0, 3. / 7, 0}},
		{Sampling{}, []float64{0, 1, 0, 0, 0}},
	} {
		const n = 20_000
		count := make([]float64, len(p))
		var room []candidate
		for i := range uint64(n) {
			var id int32
			id, room = c.how.choose(p, i, room)
			count[id]++
		}
		for id, want := range c.want {
			if got := count[id] / n; math.Abs(got-want) > 0.015 || want == 0 && got > 0 {
				t.Errorf("%+v: token %d has a share of %.3f, want %.3f", c.how, id, got, want)
			}
		}
	}
}

// These choices were recorded, so that the same seed gives the same text on every machine and in later releases.
func TestChoicesAreTheRecordedOnes(t *testing.T) {
	t.Parallel()
	p := make([]float32, 50)
	for i := range p {
		p[i] = rng.Unit32(rng.New(1, rng.Data, 0, 0, 0).Uint32(uint64(i))) / 25
	}
	var got []int32
	for i := range uint64(12) {
		id, _ := Sampling{Temperature: 0.7, TopK: 40, TopP: 0.9, Seed: 5}.choose(p, i, nil)
		got = append(got, id)
	}
	if want := []int32{40, 34, 11, 9, 22, 9, 33, 5, 20, 2, 23, 43}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestARepeatedTokenIsPenalizedOnce(t *testing.T) {
	t.Parallel()
	logits := []float32{4, -4, 4, -4}
	Sampling{RepetitionPenalty: 2}.penalize(logits, []int32{1, 0, 1, 0})
	if want := []float32{2, -8, 4, -4}; !slices.Equal(logits, want) {
		t.Errorf("%v, want %v", logits, want)
	}
}

func TestTopKKeepsTheFirstOfEqualTokens(t *testing.T) {
	t.Parallel()
	got := Sampling{TopK: 2}.candidates([]float32{1, 2, 2, 1, 2, 3, 5, 3, 3}, nil)
	if want := []candidate{{6, 5}, {5, 3}}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

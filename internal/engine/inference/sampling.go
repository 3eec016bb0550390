package inference

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Sampling configures [Predictor.Generate]. The fields have the same meaning as in Hugging Face's generate. The zero value is greedy
// decoding without a length limit.
type Sampling struct {
	Temperature float64 // divides the logits; 0 always picks the most probable token
	TopK        int     // sample from the TopK most probable tokens; 0 is all
	TopP        float64 // sample from the most probable tokens whose cumulative probability reaches TopP; 0 and 1 are all
	Seed        uint64  // random seed
	MaxTokens   int     // maximum number of tokens to generate; 0 is no limit
}

// Validate returns an error for each invalid field, joined.
func (s Sampling) Validate() error {
	return errors.Join(
		field.Check(s.Temperature >= 0 && !math.IsInf(s.Temperature, 0), "temperature", s.Temperature, "a number above 0, or 0 for the most probable token"),
		field.AtLeast("top_k", s.TopK, 0),
		field.Check(s.TopP >= 0 && s.TopP <= 1, "top_p", s.TopP, "0 to 1"),
		field.AtLeast("max_tokens", s.MaxTokens, 0))
}

// candidate is a token that may be chosen.
type candidate struct {
	id     int32
	weight float64 // unnormalized probability
}

// choose samples the nth token of a text from the probabilities p, which must be finite. It reuses and returns scratch.
func (s Sampling) choose(p []float32, n uint64, scratch []candidate) (int32, []candidate) {
	best := 0
	for id, v := range p {
		if v > p[best] {
			best = id
		}
	}
	if s.Temperature == 0 || s.TopK == 1 {
		return int32(best), scratch
	}
	all := scratch[:0]
	for id, v := range p {
		if v > 0 {
			all = append(all, candidate{int32(id), float64(v)})
		}
	}
	if s.TopK > 0 || s.TopP > 0 && s.TopP < 1 {
		slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.id, b.id)) })
	}
	if s.TopK > 0 {
		all = all[:min(len(all), s.TopK)]
	}
	total := 0.
	for i := range all {
		if s.Temperature != 1 {
			all[i].weight = fmath.Exp(fmath.Log(all[i].weight/float64(p[best])) / s.Temperature)
		}
		total += all[i].weight
	}
	if s.TopP > 0 && s.TopP < 1 {
		total = 0
		all, total = nucleus(all, s.TopP)
	}
	place := float64(total * rng.Unit64(rng.New(s.Seed, rng.Generate, n, 0, 0).Uint64(0)))
	for _, c := range all {
		if place -= c.weight; place < 0 {
			return c.id, all
		}
	}
	return all[len(all)-1].id, all // rounding error in the sum
}

// nucleus returns the shortest prefix of the sorted candidates that holds a share of the total weight, and its weight.
func nucleus(all []candidate, share float64) (first []candidate, sum float64) {
	total := 0.
	for _, c := range all {
		total += c.weight
	}
	for i, c := range all {
		if sum += c.weight; sum >= float64(share*total) {
			return all[:i+1], sum
		}
	}
	return all, sum
}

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

// Sampling says how [Predictor.Generate] chooses tokens. Names and meanings are those of Hugging Face's generate. The zero value
// always takes the most probable token, without an end.
type Sampling struct {
	Temperature float64 // what the logits are divided by: below 1 likely tokens become more likely; 0 takes the most probable one
	TopK        int     // how many of the most probable tokens are considered; 0 is all
	TopP        float64 // only the most probable tokens that have this probability together are considered; 0 and 1 are all
	Seed        uint64  // that the choices are drawn from
	MaxTokens   int     // how many to generate at most; 0 is no limit
}

// Validate returns what is wrong with the fields, several errors joined.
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
	weight float64 // its probability, times any number
}

// choose returns token number n of a text, given the probabilities of all tokens. They must be finite. It uses the memory of room.
func (s Sampling) choose(p []float32, n uint64, room []candidate) (int32, []candidate) {
	best := 0
	for id, v := range p {
		if v > p[best] {
			best = id
		}
	}
	if s.Temperature == 0 || s.TopK == 1 {
		return int32(best), room
	}
	all := room[:0]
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
		all, total = most(all, s.TopP)
	}
	place := float64(total * rng.Unit64(rng.New(s.Seed, rng.Generate, n, 0, 0).Uint64(0)))
	for _, c := range all {
		if place -= c.weight; place < 0 {
			return c.id, all
		}
	}
	return all[len(all)-1].id, all // the sum was rounded
}

// most returns the first of the sorted candidates that have a share of all weights, and the sum of theirs.
func most(all []candidate, share float64) (first []candidate, sum float64) {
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

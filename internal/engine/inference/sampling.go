package inference

import (
	"cmp"
	"errors"
	"fmt"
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

	// RepetitionPenalty divides the positive logits, and multiplies the negative ones, of the tokens that are in the prompt or have been
	// generated. 0 and 1 have no effect.
	RepetitionPenalty float64
}

// Validate returns an error for each invalid field, joined.
func (s Sampling) Validate() error {
	return errors.Join(
		field.Check(s.Temperature >= 0 && !math.IsInf(s.Temperature, 0), "temperature", s.Temperature, "a number above 0, or 0 for the most probable token"),
		field.AtLeast("top_k", s.TopK, 0),
		field.Check(s.TopP >= 0 && s.TopP <= 1, "top_p", s.TopP, "0 to 1"),
		CheckPenalty("repetition_penalty", s.RepetitionPenalty),
		field.AtLeast("max_tokens", s.MaxTokens, 0))
}

// CheckPenalty returns an error for an invalid repetition penalty in the named field.
func CheckPenalty(name string, penalty float64) error {
	return field.Check(penalty == 0 || penalty >= 0.01 && penalty <= 100, name, penalty, "0.01 to 100; 1 is no penalty")
}

// penalize applies the repetition penalty (Keskar et al. 2019) to the logits after some tokens, once for each distinct token.
func (s Sampling) penalize(logits []float32, ids []int32) {
	penalty := float32(s.RepetitionPenalty)
	if penalty == 0 || penalty == 1 {
		return
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if logits[id] < 0 {
			logits[id] *= penalty
		} else {
			logits[id] /= penalty
		}
	}
}

// checkProbabilities returns an error for the output of a model that has diverged.
func checkProbabilities(p []float32) error {
	for id, v := range p {
		if !(v >= 0 && v <= 1) {
			return fmt.Errorf("generate: the model returned %v for token %d, which is not a probability", v, id)
		}
	}
	return nil
}

// candidate is a token that may be chosen.
type candidate struct {
	id     int32
	weight float64 // unnormalized probability
}

// choose samples the nth token of a text from the probabilities p, which must be finite. It reuses and returns scratch.
func (s Sampling) choose(p []float32, n uint64, scratch []candidate) (int32, []candidate) {
	best, top := 0, p[0]
	for id, v := range p {
		if v > top {
			best, top = id, v
		}
	}
	if s.Temperature == 0 || s.TopK == 1 {
		return int32(best), scratch
	}
	all := s.candidates(p, scratch[:0])
	total := 0.
	for i := range all {
		if s.Temperature != 1 {
			all[i].weight = fmath.Exp(fmath.Log(all[i].weight/float64(top)) / s.Temperature)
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

// candidates appends the tokens that TopK allows to all. With TopK or TopP, the most probable come first.
func (s Sampling) candidates(p []float32, all []candidate) []candidate {
	floor := 0.
	for id, v := range p {
		if float64(v) <= floor {
			continue
		}
		all = append(all, candidate{int32(id), float64(v)})
		if s.TopK > 0 && len(all)/2 == s.TopK { // sorting a whole vocabulary would take longer than a small model
			all = mostProbable(all, s.TopK)
			floor = all[s.TopK-1].weight
		}
	}
	if s.TopK > 0 || s.TopP > 0 && s.TopP < 1 {
		return mostProbable(all, cmp.Or(s.TopK, len(all)))
	}
	return all
}

// mostProbable sorts candidates, and returns up to n.
func mostProbable(all []candidate, n int) []candidate {
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.id, b.id)) })
	return all[:min(len(all), n)]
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

package inference

import (
	"context"

	"github.com/dlnode/dlnode/dataset"
)

// Windows returns the model's tokenization.
func (p *Predictor) Windows() *dataset.Windows { return p.text }

// Usage is the work and the memory of a scheduler, in tokens.
type Usage struct {
	Computed int
	Peak     int // of the KV cache, whenever a sequence finishes
	Leaked   int // of the KV cache
}

// CompleteWithin is CompleteAll with other limits.
func (p *Predictor) CompleteWithin(ctx context.Context, requests []Request, sampling Sampling, rows, sequences, cacheTokens int) (_ []Completion, u Usage, err error) {
	s := &scheduler{Predictor: p, limits: limits{rows: rows, sequences: sequences}, sampling: sampling}
	if err := s.fitDecoder(1); err != nil {
		return nil, u, err
	}
	s.cacheBytes = cacheTokens * s.decoder.NewCache().StepBytes()
	all, err := s.completeAll(ctx, requests, func(int) { u.Peak = max(u.Peak, s.pool.Steps()) })
	if err != nil {
		return nil, u, err
	}
	s.pool.Release(&s.prefixCache)
	u.Computed, u.Leaked = s.computed, s.pool.Steps()
	return all, u, nil
}

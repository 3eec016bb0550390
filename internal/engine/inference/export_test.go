package inference

import (
	"context"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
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
	s := &scheduler{Predictor: p, limits: limits{rows: rows, sequences: sequences}, memory: processMemory, sampling: sampling}
	if err := s.fitDecoder(1); err != nil {
		return nil, u, err
	}
	s.cacheBytes = int64(cacheTokens * s.decoder.NewCache().StepBytes())
	all, err := s.completeAll(ctx, requests, func(int) { u.Peak = max(u.Peak, s.pool.Steps()) })
	if err != nil {
		return nil, u, err
	}
	s.pool.Release(&s.prefixCache)
	u.Computed, u.Leaked = s.computed, s.pool.Steps()
	return all, u, nil
}

// CompleteInMemory is CompleteAll in a process that has some bytes to spare, and a greater limit. It also returns the bytes that the
// scheduler has used for the KV cache and its passes.
func (p *Predictor) CompleteInMemory(ctx context.Context, requests []Request, sampling Sampling, spare, limit int64) ([]Completion, int64, error) {
	s, err := p.newScheduler(sampling)
	if err != nil {
		return nil, 0, err
	}
	s.memory.spare = func(int64) int64 { return spare }
	s.memory.checkMore = func(bytes int64) *memlimit.Error {
		if need := int64(s.pool.Bytes()) + bytes; need > limit {
			return &memlimit.Error{Need: need, Limit: limit}
		}
		return nil
	}
	all, err := s.completeAll(ctx, requests, nil)
	return all, int64(s.pool.Bytes()) + s.passBytes(), err
}

// FitPredictions is fitPredictions for samples that take some bytes each.
func FitPredictions(threads, micro int, sampleBytes, spare int64) (_, _ int) {
	return (&Predictor{sampleBytes: sampleBytes}).fitPredictions(threads, micro, func(int64) int64 { return spare })
}

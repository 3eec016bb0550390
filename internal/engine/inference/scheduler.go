package inference

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/kvcache"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/nn"
)

// A scheduler decodes sequences by continuous batching (Yu et al. 2022). A forward pass takes the newest token of each active sequence,
// and fills its other rows with prompts, so that it reads the weights once for many tokens.
//
//	waiting ──admit──► active ──► finished
//	   ▲─────evict───────┘
//
// The prompts are sorted, so each shares its longest prefix with the preceding prompt, and reuses that part of the KV
// cache, unless the model has a recurrent state. A row of a pass depends only on the tokens of its own sequence. So no
// decision of the scheduler changes a result.
type scheduler struct {
	*Predictor
	limits
	memory   memory
	sampling Sampling

	threads kernel.Team
	scratch kernel.Scratch
	decoder *nn.Decoder
	pool    *kvcache.Pool

	waiting, active []*sequence
	prefix          []int32 // what has been read of the latest prompt, whose sequence may have finished
	prefixCache     kvcache.Sequence
	computed        int // rows of all passes so far

	// Of the next pass. Extension i belongs to active sequence i.
	input      []float32
	extensions []kvcache.Extension
}

func (p *Predictor) newScheduler(sampling Sampling) (*scheduler, error) {
	if p.text == nil {
		return nil, errors.New("generate: the model is not a language model: it must be trained on data of the kind corpus or chats")
	}
	if err := sampling.Validate(); err != nil {
		return nil, fmt.Errorf("generate: %w", err)
	}
	return &scheduler{Predictor: p, limits: defaultLimits, memory: processMemory, sampling: sampling}, nil
}

// run generates until all sequences have finished. It calls visit after each token that it has chosen, and stops if that returns false.
func (s *scheduler) run(ctx context.Context, all []*sequence, visit func(*sequence) bool) error {
	threads := team.New(team.Config{Threads: runtime.GOMAXPROCS(0)})
	defer threads.Close()
	threads.Linger(true)
	s.threads = threads.Submitter(0)
	s.scratch.ShareWith(s.threads)
	if err := s.fitDecoder(longestContext(all)); err != nil {
		return err
	}
	s.pool = s.decoder.NewCache()
	if err := s.fitLimits(all); err != nil {
		return err
	}
	s.waiting = slices.SortedStableFunc(slices.Values(all), func(a, b *sequence) int { return slices.Compare(a.context(), b.context()) })
	for len(s.waiting)+len(s.active) > 0 {
		if err := s.plan(); err != nil {
			return err
		}
		ready, err := s.forward(ctx)
		if err != nil {
			return err
		}
		for _, q := range ready {
			if q.err != nil || !visit(q) {
				return q.err
			}
			if q.finished() || q.slide(s.window) {
				s.forget(q)
			}
		}
		s.active = slices.DeleteFunc(s.active, (*sequence).finished)
	}
	return nil
}

// fitDecoder makes sure that the decoder accepts sequences of a length. Its tables for the whole context window of a published model
// would take seconds to compute.
func (s *scheduler) fitDecoder(length int) (err error) {
	if s.decoder != nil && length <= s.decoder.Cap() {
		return nil
	}
	steps := min(s.window, 4*max(length, nn.DecoderSteps))
	each := min(steps, nn.DecoderSteps)
	if s.decoder, err = nn.NewDecoder(s.spec, []int{steps}, (s.rows+each-1)/each); err != nil {
		return fmt.Errorf("generate: %w", err)
	}
	s.decoder.ShareWith(s.threads)
	return nil
}

// plan chooses the rows of the next pass, for the oldest sequences first.
func (s *scheduler) plan() error {
	s.input, s.extensions = s.input[:0], s.extensions[:0]
	for i := 0; len(s.input) < s.rows && (i < len(s.active) || s.admit()); i++ {
		q := s.active[i]
		unread := q.context()[q.read:]
		e := kvcache.Extension{Past: q.read, Steps: min(len(unread), s.rows-len(s.input))}
		if e.Steps == len(unread) {
			e.Outputs = 1
		}
		if !s.makeRoom(i, e.Steps) {
			break
		}
		if err := s.reserve(q, e.Past+e.Steps); err != nil {
			return err
		}
		e.Sequence = q.cache
		s.extensions = append(s.extensions, e)
		for _, id := range unread[:e.Steps] {
			s.input = append(s.input, float32(id))
		}
	}
	return nil
}

// cacheWith returns the bytes of the KV cache with some more tokens. The prefix doesn't count, or a long one would prevent batching.
func (s *scheduler) cacheWith(tokens int) int64 {
	return int64(s.pool.Steps()-len(s.prefix)+tokens)*int64(s.pool.StepBytes()) + int64(s.pool.StateBytes())
}

// admit makes the first waiting sequence active, unless it should wait for a later pass.
func (s *scheduler) admit() bool {
	const worthWaiting = 8 // tokens
	if len(s.waiting) == 0 || len(s.active) == s.sequences {
		return false
	}
	q := s.waiting[0]
	cached := q.sharedWith(s.prefix)
	if len(s.active) > 0 {
		newest := s.active[len(s.active)-1]
		cachedSoon := s.pool.Shares() && newest.prefilling() && q.sharedWith(newest.context()) >= cached+worthWaiting
		crowded := s.cacheWith(len(q.context())-cached) > s.cacheBytes/4*3 // the rest is for the answers
		if cachedSoon || crowded {
			return false
		}
	}
	q.cache, q.read = s.pool.Fork(s.prefixCache, cached), cached
	s.waiting, s.active = s.waiting[1:], append(s.active, q)
	return true
}

// makeRoom evicts sequences until active sequence i can grow by some tokens, and reports whether it is still active.
// The oldest sequence is never evicted.
func (s *scheduler) makeRoom(i, tokens int) bool {
	for len(s.active) > max(i, 1) && s.cacheWith(tokens-1+kernel.PageSteps) > s.cacheBytes {
		s.evict()
	}
	return i < len(s.active)
}

// evict makes the newest sequence wait again. It keeps its tokens, and will read them like a prompt.
func (s *scheduler) evict() {
	last := len(s.active) - 1
	s.forget(s.active[last])
	s.waiting, s.active = slices.Insert(s.waiting, 0, s.active[last]), s.active[:last]
}

// forget releases the KV cache of a sequence.
func (s *scheduler) forget(q *sequence) {
	s.pool.Release(&q.cache)
	q.read = 0
}

// forward runs the planned pass. It returns the sequences that have been read to their end, for which it has chosen the next token.
func (s *scheduler) forward(ctx context.Context) (ready []*sequence, err error) {
	for _, q := range s.active {
		if err := s.fitDecoder(len(q.context())); err != nil {
			return nil, err
		}
	}
	logits := s.decoder.Extend(s.params, s.input, s.extensions, func() bool { return ctx.Err() != nil })
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.computed += len(s.input)
	for i, e := range s.extensions {
		q := s.active[i]
		if q.prefilling() && len(s.waiting) > 0 && s.pool.Shares() {
			s.pool.Release(&s.prefixCache)
			s.prefix = q.context()[:e.Past+e.Steps]
			s.prefixCache = s.pool.Fork(q.cache, len(s.prefix))
		}
		q.read += e.Steps
		if e.Outputs > 0 {
			ready = append(ready, q)
		}
	}
	s.sample(ready, logits)
	return ready, nil
}

// sample continues each sequence from its row of logits.
func (s *scheduler) sample(ready []*sequence, logits []float32) {
	ends := s.text.Ends()
	kernel.Share(&s.scratch, s.scratch.Dynamic(kernel.PassCost(len(logits))), len(ready), s, func(s *scheduler, _ *kernel.Scratch, lo, hi int) {
		var id int32
		var scratch []candidate
		for i := lo; i < hi; i++ {
			q, vocabulary := ready[i], len(logits)/len(ready)
			row := logits[i*vocabulary:][:vocabulary]
			s.sampling.penalize(row, q.ids)
			s.decoder.Softmax(row)
			q.err = checkProbabilities(row)
			if q.err != nil {
				continue
			}
			id, scratch = s.sampling.choose(row, uint64(len(q.answer())), scratch)
			q.ended = slices.Contains(ends, id)
			if !q.ended {
				q.ids = append(q.ids, id)
			}
		}
	})
}

package inference

import (
	"cmp"
	"fmt"
	"math"
	"runtime/debug"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/nn"
)

// Inference has the budget of training. It batches as much work as fits into the spare memory of the process. A single sequence may
// exceed that, up to the limit at which the system would kill the process, and then fails with a *memlimit.Error.

// memory tells how much a process may allocate: see package memlimit.
type memory struct {
	spare     func(wanted int64) int64
	checkMore func(bytes int64) *memlimit.Error
}

var processMemory = memory{memlimit.SpareFor, memlimit.CheckMore}

// limits bound the memory of a scheduler.
type limits struct {
	rows       int   // of a forward pass
	sequences  int   // that are active
	cacheBytes int64 // above which sequences are evicted; a single one may need more
}

// defaultLimits are the limits if memory is unlimited.
var defaultLimits = limits{rows: 240, sequences: 96, cacheBytes: math.MaxInt64}

// minRows is the size to which a lack of memory shrinks a forward pass. Fewer rows would hardly pay for reading the weights.
const minRows = 30

// fitLimits lowers the limits to the memory that is spare. It fails if the longest prompt doesn't fit even on its own.
func (s *scheduler) fitLimits(all []*sequence) error {
	s.sequences = min(s.sequences, len(all))
	wanted := s.passBytes()
	for _, q := range all {
		wanted += s.pool.SequenceBytes(min(s.window, len(q.context())+min(s.window, cmp.Or(q.maxTokens, s.window))))
	}
	spare := s.memory.spare(wanted)
	for s.rows > minRows && s.passBytes() > spare/4 {
		s.rows /= 2
		s.sequences = min(s.sequences, s.rows)
	}

	// Once the cache has a byte for each weight, a larger batch gains little. So it then leaves half of the memory to other programs.
	left, longest := spare-s.passBytes(), longestContext(all)
	prompt := s.pool.SequenceBytes(longest) // the prefix may be as long, and doesn't count towards cacheBytes
	s.cacheBytes = min(s.cacheBytes, max(left/2, min(left, s.weights()))-prompt)
	if prompt > left {
		return s.checkSequence(longest, prompt)
	}
	return nil
}

// weights returns the number of the model's weights.
func (p *Predictor) weights() int64 {
	n := int64(p.Model.NumParams())
	for _, t := range p.Model.HeldTensors() {
		n += int64(t.Len)
	}
	return n
}

// passBytes returns the memory of the largest forward pass.
func (s *scheduler) passBytes() int64 { return int64(s.decoder.PassBytes(s.rows, s.sequences)) }

// reserve extends the KV cache of a sequence to some tokens. Beyond cacheBytes, it checks that the memory exists, and gives up the cached
// prefix before it fails.
func (s *scheduler) reserve(q *sequence, tokens int) error {
	check := func() error {
		growth := int64(s.pool.Growth(&q.cache, q.read, tokens))
		if growth == 0 || int64(s.pool.Bytes())+growth <= s.cacheBytes {
			return nil
		}
		return s.checkSequence(len(q.context()), growth)
	}
	if check() != nil {
		s.pool.Release(&s.prefixCache)
		s.prefix = nil
		debug.FreeOSMemory() // garbage counts as memory in use
		if err := check(); err != nil {
			return err
		}
	}
	s.pool.Reserve(&q.cache, q.read, tokens)
	return nil
}

// checkSequence returns a *memlimit.Error if there is no memory for a forward pass and some more bytes of the KV cache of a sequence.
func (s *scheduler) checkSequence(tokens int, bytes int64) error {
	err := s.memory.checkMore(bytes + s.passBytes())
	if err == nil {
		return nil
	}
	err.What, err.Remedy = fmt.Sprintf("generating a sequence of %d tokens", tokens), "use a shorter prompt, fewer new tokens or more memory"
	return err
}

// fitPredictions returns on how many threads Predict computes, and how many samples each takes at a time. If memory is
// short, it reduces the samples before the threads.
func (p *Predictor) fitPredictions(threads, micro int, spare func(wanted int64) int64) (_, _ int) {
	const negligible = 64 << 20 // bytes, which take longer to look up than to compute
	wanted := int64(threads*micro) * p.sampleBytes
	if wanted <= negligible {
		return threads, micro
	}
	samples := int(max(1, min(wanted, spare(wanted))/p.sampleBytes))
	return min(threads, samples), max(1, samples/threads)
}

// IsSmall reports whether a forward pass needs so little memory that each thread may run one without a check.
func (p *Predictor) IsSmall() bool {
	return p.sampleBytes <= 64<<10 && int64(p.micro)*p.sampleBytes <= 16<<20
}

// sampleBytes estimates the memory that an inference workspace needs for each sample.
func sampleBytes(m *nn.Model) int64 {
	const liveOutputs = 3 // the input and the output of a layer, and a skip connection
	var widest int64
	for _, layer := range m.Summary() {
		widest = max(widest, layer.Memory)
	}
	return liveOutputs * widest
}

// BesideTraining is like OfTask, with microbatches that take little memory from the training that continues meanwhile.
func BesideTraining(t *task.Task, params []float32) *Predictor {
	p := OfTask(t, params)
	p.micro = microbatchSize(p.Model, p.micro)
	return p
}

// WorkingBytes estimates the memory that inference needs besides the weights: for generating one sequence of the given
// tokens if the model can generate, and otherwise for Predict on the given threads.
func (p *Predictor) WorkingBytes(threads, tokens int) int64 {
	if p.text != nil {
		s := &scheduler{Predictor: p, limits: defaultLimits}
		if s.fitDecoder(1) == nil {
			return s.decoder.NewCache().SequenceBytes(tokens) + int64(s.decoder.PassBytes(s.rows, 1))
		}
	}
	return int64(threads*p.micro) * p.sampleBytes
}

package step

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/shard"
)

// If a model skips padding, a unit of work takes time in proportion to its tokens. Each rank therefore also counts the
// tokens of as many units of the next step as it computes, and sends these costs in its header. All ranks then know all
// costs of the next step and agree on a balanced assignment to ranks (shard.Deal), and each has read only its share of the samples a
// second time. Costs affect no result. Rounds have no costs, since their virtual workers are balanced by deal.go.
// Neither have plans with shards, whose microbatches stay with their ranks, nor feeds, whose next batch is not known.

// hasCosts reports whether the headers of a kind of attempt have costs.
func (t *Task) hasCosts(k Kind) bool {
	isUneven := k == Update && t.Trained != nil && t.Backbone == nil && t.Trained.SkipsPadding()
	return isUneven && t.scheme.updatesEveryStep() && t.Plan.Shards == nil && !t.Feed.Training
}

// costs holds the cost of each of some consecutive units: the mean number of tokens of a sample, in sixteenths. 0 means
// unknown.
type costs struct {
	first  int
	values []uint16
}

// costMemory is the memory for counting tokens.
type costMemory struct {
	x, y    []float32 // of a microbatch
	indices []int
	values  []uint16
}

// nextCosts returns the costs of the units r in the step after an attempt. They are valid until the next call.
func (w *worker) nextCosts(a *Attempt, r shard.Range) costs {
	t := w.task
	if a.Alone || !t.hasCosts(a.Kind) || a.Step+1 >= t.TotalSteps() {
		return costs{}
	}
	n, samples := UpdateUnits(t, a.Step+1), max(1, t.Plan.Count(0)/MostUnits(t))
	if w.costs.values == nil {
		w.costs.values = make([]uint16, MostUnits(t))
	}
	c := costs{min(r.Lo, n), w.costs.values[:0]}
	for unit := r.Lo; unit < min(r.Hi, n); unit++ {
		tokens, err := w.countTokens(a.Step+1, t.scheme.share(t, a.Step+1, unit))
		if err != nil {
			break // the other costs stay unknown, and the next step reports the error
		}
		c.values = append(c.values, uint16(min(1+16*tokens/samples, math.MaxUint16)))
	}
	return c
}

// countTokens returns the number of tokens that some microbatches of a step compute.
func (w *worker) countTokens(step uint64, r shard.Range) (tokens int, err error) {
	w.loading.Store(true)
	defer w.loading.Store(false)
	for mb := r.Lo; mb < r.Hi; mb++ {
		n, err := w.readTokens(step, mb)
		if err != nil {
			n, err = w.retryTokens(step, mb, err)
		}
		if err != nil {
			return 0, err
		}
		tokens += n
	}
	return tokens, nil
}

// readTokens reads a microbatch of a step, and returns the number of tokens that it computes.
func (w *worker) readTokens(step uint64, mb int) (int, error) {
	b, err := w.costs.read(w.ctx, w.task, step, mb, &w.work)
	if err != nil {
		return 0, err
	}
	return w.task.Trained.ComputedTokens(&b), nil
}

// retryTokens handles an error of readTokens. It is a function of its own because it allocates.
func (w *worker) retryTokens(step uint64, mb int, failed error) (tokens int, err error) {
	err = w.engine.retry(w.ctx, failed, func() (err error) {
		tokens, err = w.readTokens(step, mb)
		return err
	})
	return tokens, err
}

// read returns a microbatch of a step, which is valid until the next call. It counts each sample in work.
func (m *costMemory) read(ctx context.Context, t *Task, step uint64, mb int, work *atomic.Uint64) (nn.Batch, error) {
	nx, ny := t.Trained.InputLen(), t.Trained.TargetLen()
	if m.x == nil {
		m.x, m.y = make([]float32, t.Plan.Micro*nx), make([]float32, t.Plan.Micro*ny)
	}
	pass := dataset.Pass{Seed: t.Job.Seed, Number: t.Plan.Epoch(step)}
	m.indices = t.Plan.Samples(step, mb, m.indices)
	for k, i := range m.indices {
		if _, err := dataset.ReadIn(ctx, t.Train, pass, i, m.x[k*nx:][:nx], m.y[k*ny:][:ny]); err != nil {
			return nn.Batch{}, fmt.Errorf("dataset %s: sample %d: %w", diag.DataName(t.Train.Info().Name), i, err)
		}
		work.Add(1)
	}
	n := len(m.indices)
	return nn.Batch{N: n, X: m.x[:n*nx], Y: m.y[:n*ny]}, nil
}

// costsLen returns the maximum length of encoded costs in a header.
func (t *Task) costsLen(k Kind) int {
	if !t.hasCosts(k) {
		return 0
	}
	return 8 + 2*MostUnits(t)
}

func (c costs) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(c.first))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(c.values)))
	for _, v := range c.values {
		b = binary.LittleEndian.AppendUint16(b, v)
	}
	return b
}

// parseCosts copies the costs at the start of b to their places in all, and returns the rest of b.
func parseCosts(b []byte, all []uint16) ([]byte, error) {
	if len(b) < 8 {
		return nil, fmt.Errorf("invalid step header: truncated cost section (%d bytes)", len(b))
	}
	first := uint64(binary.LittleEndian.Uint32(b))
	n := uint64(binary.LittleEndian.Uint32(b[4:]))
	if b = b[8:]; first+n > uint64(len(all)) || 2*n > uint64(len(b)) {
		return nil, fmt.Errorf("invalid step header: the costs for microbatches [%d, %d) are truncated or out of range for %d microbatches", first, first+n, len(all))
	}
	for i := range n {
		all[first+i] = binary.LittleEndian.Uint16(b[2*i:])
	}
	return b[2*n:], nil
}

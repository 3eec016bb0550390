package step

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

// The microbatch is the unit of rounding, and so defines the bits. It need not be the unit of computing: a worker fuses several into one
// pass, in which the products with frozen weights take all their rows at once (nn/fuse.go). So a job can have microbatches of one text,
// which divide well among any number of nodes, and a single node still computes large products. Like recomputation, fusing is a choice of
// each node (allotment.go), and affects no result.
const (
	fusedTokens = 256 // limit of a pass, unless one microbatch is longer; longer passes leave the caches and gain nothing
	mostFused   = 8   // limit of microbatches in a pass, each of which needs a gradient vector
)

// fusion limits the passes of a worker. The zero value fuses nothing.
type fusion struct{ microbatches, tokens int }

// fusion returns the limits that suit the updates of the task, if there is enough memory.
func (t *Task) fusion() fusion {
	if !t.Trained.Fuses() || !t.scheme.unitsAreMicrobatches(t) {
		return fusion{}
	}
	return t.fusionOf(MostUnits(t))
}

// evaluationFusion is like fusion for an engine that only evaluates. Without gradients, any language model can fuse.
func (t *Task) evaluationFusion() fusion {
	if !t.Trained.Fuses() && !t.Trained.SharesPrefixes() {
		return fusion{}
	}
	return t.fusionOf(t.EvalPlan.Microbatches())
}

// fusionOf returns the limits for passes of up to some microbatches.
func (t *Task) fusionOf(microbatches int) fusion {
	_, long := t.microbatchTokens()
	most, large := min(mostFused, microbatches), t.Plan.Micro > mostFused/2 && long >= fusedTokens
	if t.Backbone != nil || !t.Trained.SkipsPadding() || most < 2 || large {
		return fusion{}
	}
	return fusion{most, min(most*long, max(fusedTokens, long))}
}

// passShape returns the samples and the mean length that a workspace is planned for, as in nn.Model.NewLimitedWorkspace.
func (t *Task) passShape(f fusion) (samples, length int) {
	if f.microbatches == 0 {
		return t.Plan.Micro, t.plannedLength()
	}
	_, long := t.microbatchTokens()
	return t.shapeOf(f, max(f.tokens, long))
}

// shapeOf returns the samples of a full pass, and their mean length if they have some tokens.
func (t *Task) shapeOf(f fusion, tokens int) (samples, length int) {
	samples = max(1, f.microbatches) * t.Plan.Micro
	return samples, (tokens + samples - 1) / samples
}

// fusedPass collects the microbatches of a worker's next pass. They are in the worker's first slots.
type fusedPass struct {
	fusion
	units  []int
	filled int // tokens
	batch  nn.Batch
	grads  [][]float32
}

// take adds a unit to the worker's next pass, and computes the pass once it is full or has most units. It returns how
// many units it has computed. The argument then is the microbatch that the worker will probably need next.
func (w *worker) take(a *Attempt, unit, most int, params []float32, then microbatch) (done int, err error) {
	p, mb := &w.fused, a.firstMicrobatch(w.task, unit)
	n := len(p.units)
	defer func() { w.slot = w.slots[0] }()
	w.slot = w.slots[n]
	if most == 0 || mb == (microbatch{}) {
		return 1, w.computeUnit(a, unit, params, then)
	}
	w.beginUnit(a)
	if err := w.fetch(mb, then); err != nil {
		return 0, err
	}
	tokens := w.task.Trained.ComputedTokens(&w.current.batch)
	short := w.current.batch.N < w.task.Plan.Micro || w.current.isEmpty
	if n > 0 && p.filled+tokens > p.tokens {
		if done, err = w.flush(params); err != nil {
			return 0, err
		}
		w.slots[0], w.slots[n] = w.slots[n], w.slots[0]
	}
	p.units, p.filled = append(p.units, unit), p.filled+tokens
	if len(p.units) < most && !short { // only the last microbatch of a pass may be short
		return done, nil
	}
	last, err := w.flush(params)
	return done + last, err
}

// flush computes the units that the worker has taken, and returns their number.
func (w *worker) flush(params []float32) (done int, err error) {
	p, a := &w.fused, w.attempt
	units := p.units
	if len(units) == 0 {
		return 0, nil
	}
	defer func() { w.slot = w.slots[0] }()
	p.units, p.filled = p.units[:0], 0
	w.meter.fused.Store(int64(len(units) - 1))
	defer w.meter.fused.Store(0)
	w.join(w.slots[:len(units)])
	w.ws.Forward(params, &p.batch, nn.Key{Seed: w.task.Job.Seed, Step: w.task.stepKey(a.Step)}, a.Kind == Update)
	if a.Kind == Update {
		end := len(params)
		w.ws.BackwardFused(params, p.grads, func(lo, _ int) {
			if end-lo >= leastDelivery || lo == 0 {
				w.deliver(units, lo, end)
				end = lo
			}
		})
	}
	if w.ws.Aborted() {
		return 0, context.Cause(w.ctx)
	}
	for k, unit := range units {
		w.slot = w.slots[k]
		first := k * w.task.Plan.Micro
		w.ws.Select(first, first+w.current.batch.N)
		w.recordPass(0, 0)
		if w.virtual != nil {
			w.engine.passes.hashResults(w, &w.virtual.hash)
		}
		w.endUnit(unit)
	}
	return len(units), nil
}

// join makes one batch of the microbatches in some slots. In an evaluation, they may share their prefixes, which changes no loss.
func (w *worker) join(slots []*slot) {
	p := &w.fused
	b := nn.Batch{X: p.batch.X[:0], Y: p.batch.Y[:0], W: p.batch.W[:0], IDs: p.batch.IDs[:0]}
	b.MeanSteps = p.batch.MeanSteps[:0]
	p.grads = p.grads[:0]
	for _, s := range slots {
		own := &s.current.batch
		b.N += own.N
		b.X, b.Y, b.W, b.IDs = append(b.X, own.X...), append(b.Y, own.Y...), append(b.W, own.W...), append(b.IDs, own.IDs...)
		b.MeanSteps = append(b.MeanSteps, own.MeanSteps...)
		p.grads = append(p.grads, s.grads)
	}
	if len(b.W) == 0 {
		b.W = nil
	} else if len(b.W) < b.N { // only the last microbatch has a weight: see samples.dropSkipped
		b.W = append(slices.Repeat([]float32{1}, b.N-len(b.W)), b.W...)
	}
	if w.attempt.Kind == Update {
		b.Microbatch = w.task.Plan.Micro
	}
	p.batch = b
}

// deliver adds elements lo to hi of the gradients of a pass to the sum.
func (w *worker) deliver(units []int, lo, hi int) {
	for k, unit := range units {
		w.slot = w.slots[k]
		w.contributeGradient(unit, lo, hi)
	}
}

// leastDelivery is the smallest part of a gradient, in elements, that is added to the sum on its own. The tensors of
// adapters are too small to share among threads.
const leastDelivery = 4 * pieceLen

package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// blockedLoss is the end of a model with a label for each timestep, in a workspace that returns no outputs: the projection to the classes,
// softmax, the loss, the metrics, and their backward pass. It takes a block of counted timesteps at a time through all of them, so it
// neither computes logits for padding nor holds those of a whole batch. The results have the same bits as those of the separate operations.
//
//	x [rows, in] ──gather──► block [lossRows, in] ──W──► logits ──► p ──► losses, metrics
//	dx           ◄─scatter── block                ◄─Wᵀ── gradient, in place of the logits ──► dW, db
type blockedLoss struct {
	*head
	time          timeAxis
	in            int
	logit         linear
	table         int // of a tied embedding, whose kernel is transposed, in Workspace.written; -1: none
	inner, frozen bool
	tokens        tokenAdapter

	loss          sparseCrossEntropy
	block, logits []float32
	counted       []countedStep // of the block
	metrics       int           // of the model
	scores        []float64     // see scoresOf
}

// countedStep is a timestep with a label.
type countedStep struct {
	sample, row int
	label       []float32 // [1]
	share       float32   // of its sample's loss
}

// lossRows is the number of timesteps in a block: enough to pay for reading the weights. With little memory it is rowUnit.
const lossRows = 256

// blockedOps is the number of operations at the end of the last stage that a blockedLoss replaces.
const blockedOps = 2

// blockedLossOf returns the blockedLoss of a model, without memory. It returns nil if the model has none, or if it would save little.
func blockedLossOf(m *Model) *blockedLoss {
	const manyClasses = 1024
	if len(m.heads) != 1 {
		return nil
	}
	h := m.heads[0]
	plans := m.stages[h.stage].chain.plans
	endsInLogits := h.inLogits && h.stage == len(m.stages)-1 && len(plans) >= blockedOps
	worthwhile := h.mask >= 0 || h.units >= manyClasses
	if !h.target.Sequence || !endsInLogits || !worthwhile || h.weighsSteps() {
		return nil
	}
	l := &blockedLoss{head: h, time: timeAxis{h.mask, h.steps}, table: -1}
	switch p := plans[len(plans)-blockedOps].(type) {
	case affine:
		if p.relu || p.adapter.rank > 0 {
			return nil
		}
		l.in, l.logit, l.inner, l.frozen, l.tokens = p.in, p.linear, p.inner, p.frozen, p.tokens
	case tiedProjection:
		l.in, l.logit, l.table, l.inner, l.frozen, l.tokens = p.in, p.linear, p.slot, p.inner, p.frozen, p.tokens
	default:
		return nil
	}
	l.logit.tail = tailMark{} // its rows are those of a block
	return l
}

func (l *blockedLoss) bind(mem *arena, maxBatch, metrics int) {
	rows := min(mem.lossRows, mem.fill.of(maxBatch*l.steps))
	l.block, l.logits, l.counted = mem.take(rows*l.in), mem.take(rows*l.units), make([]countedStep, 0, rows)
	l.metrics, l.scores = metrics, mem.wider(rows*(1+metrics))
	l.loss = sparseCrossEntropy{softmax{rows: rows, width: l.units}.bind(mem, 1).(*softmax), l.smoothing}
}

// run computes the losses and metrics of the batch from x. If learn is set, it also computes the gradients, and returns that of x unless
// no operation needs it.
func (l *blockedLoss) run(w *Workspace, x []float32, learn bool) (dx []float32) {
	w.last = 0
	if learn && l.inner {
		dx = w.otherGrad(len(x))
		w.clear(dx)
	}
	clear(w.losses)
	clear(w.values)
	for _, t := range w.tallies {
		if t != nil {
			t.reset(w.train)
		}
	}
	sample, more := 0, false
	flush := func() {
		l.forward(w, x)
		sample = l.score(w, sample)
		if learn {
			l.backward(w, dx, more)
		}
		l.counted, more = l.counted[:0], true
	}
	trained := learn && (!l.frozen || len(l.tokens.ids) > 0)
	for i := 0; i < w.n && !w.cancelled(); i++ {
		if trained && i%w.micro == 0 { // a block adds to the gradient of one microbatch
			if i > 0 {
				flush()
			}
			w.grads, more = w.gradients[i/w.micro], false
		}
		steps, at := l.time.stored(w, i)
		y := row(w.y, i, l.steps)
		share := 1 / float32(countedSteps(y))
		for t := steps.lo; t < steps.hi; t++ {
			if y[t] == padding {
				continue
			}
			if len(l.counted) == cap(l.counted) {
				flush()
			}
			l.counted = append(l.counted, countedStep{i, at + t - steps.lo, y[t : t+1], share})
		}
	}
	flush()
	l.endSample(w, sample)
	l.average(w)
	if learn && !l.frozen && l.table < 0 && !w.aborted {
		w.final(l.logit.kernel)
	}
	return dx
}

// forward computes the logits and the probabilities of the block.
func (l *blockedLoss) forward(w *Workspace, x []float32) {
	rows := len(l.counted)
	for k, c := range l.counted {
		copy(row(l.block, k, l.in), row(x, c.row, l.in))
	}
	l.logit.output(w, rows, l.block, l.logits, l.units, false)
	l.tokens.project(w, l.block[:rows*l.in], l.logits, l.units)
	if rows > 0 {
		l.loss.end.forward(w, l.logits[:rows*l.units])
	}
}

// score adds the block to the sums of its samples. It receives and returns the sample that the tallies are counting.
func (l *blockedLoss) score(w *Workspace, sample int) int {
	pass(w, len(l.counted), l, nil, l.loss.end.y[:len(l.counted)*l.units], (*blockedLoss).measure)
	for k, c := range l.counted {
		if c.sample != sample {
			l.endSample(w, sample)
			sample = c.sample
		}
		scores := l.scoresOf(k)
		w.losses[sample] += scores[0]
		for j, t := range w.tallies {
			switch m := &w.m.metrics[j]; {
			case m.number != nil && t != nil:
				t.addStep(scores[1+j])
			case m.number != nil:
				w.values[j*w.maxBatch+sample] += scores[1+j]
			case t != nil:
				m.counter.count(t, row(l.loss.end.y, k, l.units), c.label)
			}
		}
	}
	return sample
}

// measure sets the scores of some rows of the block. An accuracy scans the whole vocabulary.
func (l *blockedLoss) measure(p part) {
	for k := p.lo; k < p.hi; k++ {
		label, scores := l.counted[k].label, l.scoresOf(k)
		scores[0] = l.loss.ofStep(k, classOf(label))
		for j := range p.w.m.metrics {
			if number := p.w.m.metrics[j].number; number != nil {
				scores[1+j] = number(row(p.src, k, l.units), label)
			}
		}
	}
}

// scoresOf returns the loss of a row of the block, followed by a value for each metric.
func (l *blockedLoss) scoresOf(k int) []float64 { return l.scores[k*(1+l.metrics):][:1+l.metrics] }

func (*blockedLoss) endSample(w *Workspace, sample int) {
	for _, t := range w.tallies {
		if t != nil {
			t.next(sample)
		}
	}
}

// average turns the sums of each sample into means over its timesteps, as in Workspace.scoreSample.
func (l *blockedLoss) average(w *Workspace) {
	for i := range w.n {
		y := row(w.y, i, l.steps)
		steps := float64(countedSteps(y))
		loss := quotient(w.losses[i], steps)
		if w.weighted(l.head) {
			loss = float64(w.weight(l.head, i, y) * loss)
		}
		w.losses[i] = float64(l.lossWeight * loss)
		for j := range w.m.metrics {
			value := &w.values[j*w.maxBatch+i]
			if w.m.metrics[j].number == nil {
				*value = loss
			} else {
				*value = quotient(*value, steps)
			}
		}
	}
}

// backward writes the block's rows of dx, and its part of the gradient of the weights, or adds that if more.
func (l *blockedLoss) backward(w *Workspace, dx []float32, more bool) {
	rows := len(l.counted)
	d := l.logits[:rows*l.units]
	pass(w, rows, l, d, l.loss.end.y[:len(d)], func(l *blockedLoss, p part) {
		for k := p.lo; k < p.hi; k++ {
			c, d := l.counted[k], row(p.dst, k, l.units)
			l.loss.stepGradient(classOf(c.label), c.share, row(p.src, k, l.units), d)
			p.w.weigh(l.head, c.sample, d)
		}
	})
	switch {
	case l.frozen:
		l.tokens.weightGradient(w, l.block, d, l.units)
	case l.table >= 0:
		l.logit.weightGradient(w, rows, l.block, d, l.units, w.written[l.table])
		w.written[l.table] = true
	default:
		l.logit.weightGradient(w, rows, l.block, d, l.units, more)
		if bias := l.logit.bias; bias.Len > 0 {
			w.scratch.SumRows(bias.of(w.grads), d, more)
		}
	}
	if dx == nil {
		return
	}
	l.logit.inputGradient(w, rows, d, l.units, l.block, false)
	l.tokens.inputGradient(w, l.block, d, l.units)
	for k, c := range l.counted {
		copy(row(dx, c.row, l.in), row(l.block, k, l.in))
	}
}

// weigh multiplies the gradient of a head's loss for sample i by the weights of the sample and of the loss.
func (w *Workspace) weigh(h *head, i int, d []float32) {
	if w.weighted(h) {
		kernel.Scale(d, d, float32(w.weight(h, i, row(w.y, i, w.labels))))
	}
	if h.lossWeight != 1 {
		kernel.Scale(d, d, float32(h.lossWeight))
	}
}

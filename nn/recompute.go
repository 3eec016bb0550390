package nn

import "slices"

// Recomputation, or gradient checkpointing (Chen et al. 2016), trades time for memory. The stages are divided into segments, such as
// residual blocks, and Forward keeps only the output of each segment. Backward runs a segment forward again just before it needs the
// activations inside:
//
//	stages     1 ─┬─► 2 ─► 3 ─► 4 ─┬─► 5 ─► 6 ─► 7 ─► loss
//	              └─────────────┘  └─────────────┘
//	segments   1  │ 2  3  4        │ never recomputed: the stages that the losses read
//
// A forward pass is a pure function, and its random numbers are keyed by place. So the second one gives the same bits, and each batch
// can recompute just as many segments as its memory requires.
//
// Selective recomputation (Korthikanti et al. 2023) comes first. Forward then also saves the outputs of a segment's matrix products, so
// only the cheap operations between them run again. That halves the activations of a transformer.

// recomputation says which segments a batch recomputes: the first few, and the last of these selectively.
type recomputation struct{ segments, selective int }

// includes reports whether segment k is recomputed, and whether selectively.
func (r recomputation) includes(k int) (recomputed, selective bool) {
	return k < r.segments, k < r.segments && k >= r.segments-r.selective
}

// segments returns the segments of a model. Later stages take no output of a segment but that of its last stage.
func (m *Model) segments() (all []interval) {
	last := m.lastConsumers()
	lo := slices.IndexFunc(m.stages, func(s *stage) bool { return len(s.from) > 0 })
	open := 0 // the last consumer of the segment's input, and of its outputs so far
	for i := lo; i >= 0 && last[i] < len(m.stages); i++ {
		if i == lo {
			open = last[m.stages[i].from[0]]
		}
		if open <= i || i == lo && m.stages[i].lasting {
			all, lo = append(all, interval{lo, i + 1}), i+1
		}
		open = max(open, last[i])
	}
	return all
}

// outputFloats returns the memory of the outputs for some tokens. The recomputed segments share the transient memory of the largest.
func (w *Workspace) outputFloats(tokens int, r recomputation) (kept, transient int) {
	if w.predicts {
		return 0, 0
	}
	ofStages := func(stages []*stageOp) (size, products int) {
		for _, s := range stages {
			fill, slack := w.fillOf(s.stage, tokens), lines(1)*(len(s.chain.ops)+1) // each output begins at a cache line
			size += min(s.outputs, lines(fill.of(s.outputs))+slack)
			for _, width := range s.saved {
				products += lines(fill.of(w.maxBatch * width))
			}
		}
		return size, products
	}
	kept, _ = ofStages(w.stages)
	for k, segment := range w.segments[:r.segments] {
		size, products := ofStages(w.stages[segment.lo:segment.hi])
		end := w.m.stages[segment.hi-1]
		kept = kept - size + lines(w.fillOf(end, tokens).of(w.maxBatch*end.width))
		if _, selective := r.includes(k); selective {
			kept += products
		}
		transient = max(transient, size)
	}
	return kept, transient
}

// leastRecomputation returns what is recomputed regardless of memory.
func (w *Workspace) leastRecomputation() recomputation {
	if w.m.recompute {
		return recomputation{segments: len(w.segments)}
	}
	return recomputation{}
}

// footprint is the memory that something needs if all segments are recomputed, if all are recomputed selectively, and if none is.
type footprint struct{ least, selective, most int }

// outputFootprint returns the floats of the outputs of some tokens.
func (w *Workspace) outputFootprint(tokens int) footprint {
	floats := func(r recomputation) int {
		kept, transient := w.outputFloats(tokens, r)
		return kept + transient
	}
	all, most := len(w.segments), floats(w.leastRecomputation())
	return footprint{min(most, floats(recomputation{all, 0})), min(most, floats(recomputation{all, all})), most}
}

// divideStore prepares the outputs of a batch, and chooses the cheapest recomputation with which they fit. Outside training, Backward
// seldom follows, so no product is saved for it.
func (w *Workspace) divideStore(tokens int, train bool) {
	r := w.leastRecomputation()
	kept, transient := w.outputFloats(tokens, r)
	for kept+transient > len(w.store) {
		switch {
		case r.segments == len(w.segments) && r.selective > 0:
			r.selective--
		case train:
			r = recomputation{r.segments + 1, r.selective + 1}
		default:
			r.segments++
		}
		kept, transient = w.outputFloats(tokens, r)
	}
	w.kept, w.transient = w.store[:0:kept], w.store[kept:kept:kept+transient]
	for k, segment := range w.segments {
		recomputed, selective := r.includes(k)
		for _, s := range w.stages[segment.lo:segment.hi] {
			s.segment, s.selective = interval{}, selective
			if recomputed && !w.predicts {
				s.segment = segment
			}
		}
	}
}

// forwardStage runs stage i, and keeps what is needed after its segment.
func (w *Workspace) forwardStage(i int) {
	s := w.stages[i]
	w.pool.stage, w.inSegment, s.given = i, s.segment.len() > 0, false
	if w.inSegment && i == s.segment.lo {
		w.transient.reset()
	}
	s.forward(w)
	if i == s.segment.hi-1 && !w.aborted {
		y := w.kept.take(len(s.y))
		w.copy(y, s.y)
		s.y = y
	}
}

// recompute restores the activations of the segment that ends with stage i, if there is one and it has a backward pass.
func (w *Workspace) recompute(i int) {
	end := w.stages[i]
	if i != end.segment.hi-1 || !end.given {
		return
	}
	w.inSegment = true
	w.transient.reset()
	stages := w.stages[end.segment.lo:end.segment.hi]
	omitted := omittedProduct(stages)
	for k, s := range stages {
		if k == len(stages)-2 && omitted != nil {
			before := chainOp{ops: s.chain.ops[:len(s.chain.ops)-1]}
			omitted.restore(before.forward(w, s.merged(w)), nil)
			w.spent += forwardEffort
			return
		}
		s.forward(w)
		if w.aborted {
			return
		}
	}
}

// onlyAdds reports whether a stage is a plain sum, whose backward pass reads neither its operands nor its output.
func (s *stageOp) onlyAdds() bool {
	e, ok := s.merger.(*elementwise)
	return ok && e.how == adding && e.plain() && len(s.chain.ops) == 0
}

// A product is a costly operation whose forward pass leaves nothing else in the outputs than its result.
type product interface {
	op
	// outputLen returns the number of values that forward returns for a sample without padding.
	outputLen() int
	// needsOutput reports whether backward reads them.
	needsOutput() bool
	// restore prepares backward as if forward had computed y from x.
	restore(x, y []float32)
}

// omittedProduct returns the product with which the stages of a residual block end, if Backward doesn't need its output, and otherwise
// nil. In a transformer, that is about a third of the work.
func omittedProduct(stages []*stageOp) product {
	n := len(stages)
	if n < 2 || !stages[n-1].onlyAdds() {
		return nil
	}
	if last, ok := stages[n-2].lastOp().(product); ok && !last.needsOutput() {
		return last
	}
	return nil
}

// wrapProducts prepares the segments for selective recomputation.
func (w *Workspace) wrapProducts() {
	for _, segment := range w.segments {
		stages := w.stages[segment.lo:segment.hi]
		omitted := omittedProduct(stages)
		for _, s := range stages {
			for i, o := range s.chain.ops {
				if p, ok := o.(product); ok && p != omitted && s.learns() {
					s.chain.ops[i], s.saved = &savedProduct{op: p, stage: s}, append(s.saved, p.outputLen())
				}
			}
		}
	}
}

// savedProduct is a product that runs only once if its stage is recomputed selectively.
type savedProduct struct {
	op    // a product
	stage *stageOp
	saved []float32 // a copy of the output, which the next operation may overwrite
}

func (p *savedProduct) forward(w *Workspace, x []float32) (y []float32) {
	switch {
	case !p.stage.selective:
		y = p.op.forward(w, x)
	case w.consumed: // Backward is recomputing the segment
		y = w.output(len(p.saved))
		w.copy(y, p.saved)
		p.op.(product).restore(x, y)
	default:
		y = p.op.forward(w, x)
		p.saved = w.kept.take(len(y))
		w.copy(p.saved, y)
	}
	return y
}

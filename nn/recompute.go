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
// A forward pass is a pure function, and its random numbers are keyed by place. So the second one gives the same bits.

// segments returns the segments of a model. Later stages take no output of a segment but that of its last stage.
func (m *Model) segments() (all []interval) {
	last := m.lastConsumers()
	lo := slices.IndexFunc(m.stages, func(s *stage) bool { return len(s.from) > 0 })
	open := 0 // the last consumer of the segment's input, and of its outputs so far
	for i := lo; last[i] < len(m.stages); i++ {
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

// useSegments makes the workspace recompute activations. It reserves transient memory for the largest segment, in place of kept memory
// for all of them.
func (w *Workspace) useSegments() {
	for _, segment := range w.m.segments() {
		size := 0
		for _, s := range w.stages[segment.lo:segment.hi] {
			s.segment, size = segment, size+s.outputs
		}
		w.transient.left = max(w.transient.left, size)
		w.kept.left += lines(w.maxBatch*w.stages[segment.hi-1].width) - size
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
	for _, s := range w.stages[end.segment.lo:end.segment.hi] {
		if s.forward(w); w.aborted {
			return
		}
	}
}

package nn

// segmentEmbedding is an embedding that adds a second one, of the segment that each token belongs to: see
// TokenAndPositionEmbedding.NumSegments.
type segmentEmbedding struct {
	*Embedding
	count int
}

func (e *segmentEmbedding) add(b *builder) error {
	if err := e.Embedding.add(b); err != nil {
		return err
	}
	table, err := b.tensor("segment_embeddings", e.EmbeddingsInitializer, e.count, e.OutputDim)
	if err != nil {
		return err
	}
	b.m.vocabularies[len(b.m.vocabularies)-1].rows *= e.count
	last := &b.chain.plans[len(b.chain.plans)-1]
	p := segments{plan: *last, timeAxis: timeAxis{b.mask, b.shape[0]}, size: e.InputDim, d: e.OutputDim, table: table, frozen: b.frozen}
	*last = p
	if b.reused != nil {
		*last = b.reused.wrap(p)
	}
	return nil
}

// segments is y_t = tokens(x_t mod size) + table[x_t div size].
//
//	x [n, t]   table [segments, d]   y [n, t·d]
type segments struct {
	plan // of the token embedding
	timeAxis
	size, d int
	table   Tensor
	frozen  bool

	tokens op
	ids    []float32 // [n, t]: x mod size
	which  []int     // [n, t]: x div size
}

func (s segments) bind(mem *arena, maxBatch int) op {
	s.tokens, s.ids, s.which = s.plan.bind(mem, maxBatch), mem.take(maxBatch*s.steps), mem.ints(maxBatch*s.steps)
	return &s
}

func (s *segments) forward(w *Workspace, x []float32) []float32 {
	for i, v := range x {
		s.ids[i], s.which[i] = v, 0
		if v > 0 && v < float32(s.size*s.table.Shape[0]) { // otherwise the token embedding reports it
			s.which[i] = int(v) / s.size
			s.ids[i] -= float32(s.which[i] * s.size)
		}
	}
	y := s.tokens.forward(w, s.ids[:len(x)])
	s.each(w, y, s.table.of(w.params), addTo)
	return y
}

// each calls f for each stored timestep in x, in order, with the row of its segment in table.
func (s *segments) each(w *Workspace, x, table []float32, f func(step, segment []float32)) {
	for i := range w.n {
		steps, at := s.stored(w, i)
		for t, which := range s.which[i*s.steps:][steps.lo:steps.hi] {
			f(row(x, at+t, s.d), row(table, which, s.d))
		}
	}
}

func (s *segments) backward(w *Workspace, dy []float32) []float32 {
	if !s.frozen {
		grads := s.table.of(w.grads)
		clear(grads)
		s.each(w, dy, grads, func(step, segment []float32) { addTo(segment, step) })
		w.final(s.table)
	}
	return s.tokens.backward(w, dy)
}

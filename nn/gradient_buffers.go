package nn

import "slices"

// shareGradients assigns buffers for the gradients of the stages' outputs. Backward visits the stages in reverse. The gradient of
// stage i is live from the last consumer of its output until stage i itself is done; after that its buffer is reused:
//
//	stage     0   1   2   3   4           backward ◄──
//	          ├───────┤   ├───┤           one piece of memory
//	              ├───────────┤           another one
func (w *Workspace) shareGradients(mem *arena) {
	consumer := make([]int, len(w.stages)) // the last consumer of each stage's output
	var order []int
	for i, s := range w.m.stages {
		for _, from := range s.from {
			consumer[from] = i
		}
		if s.taken && s.learns() {
			order = append(order, i)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return consumer[b] - consumer[a] })
	type piece struct {
		size   int
		stages []int // in the order of backward
	}
	var pieces []*piece
	size := func(i int) int { return w.fillOf(w.m.stages[i], mem.tokens).of(w.maxBatch * w.m.stages[i].width) }
	for _, i := range order {
		at := slices.IndexFunc(pieces, func(p *piece) bool { return p.stages[len(p.stages)-1] > consumer[i] })
		if at < 0 {
			at = len(pieces)
			pieces = append(pieces, new(piece))
		}
		p := pieces[at]
		p.size, p.stages = max(p.size, size(i)), append(p.stages, i)
	}
	for _, p := range pieces {
		memory := mem.take(p.size)
		for _, i := range p.stages {
			if memory != nil {
				w.stages[i].grad = memory[:size(i)]
			}
		}
	}
}

// outputsOf returns the outputs of up to four stages.
func outputsOf(sources []*stageOp) (y [4][]float32) {
	for i, s := range sources {
		y[i] = s.y
	}
	return y
}

// gradientTargets lets a merge write directly into the gradient of each of up to four sources, unless that already holds a contribution.
type gradientTargets struct {
	spare [4][]float32 // for gradients that can't be written directly; they grow on first use
	adds  [4]bool
}

// begin returns the memory for the gradients. A source that needs no gradient gets nil, unless all is set.
func (t *gradientTargets) begin(sources []*stageOp, all bool) (d [4][]float32) {
	for i, s := range sources {
		n := len(s.y)
		t.adds[i] = s.learns() && s.given
		if s.learns() && !s.given {
			d[i], s.given = s.grad[:n], true
		} else if s.learns() || all {
			t.spare[i] = slices.Grow(t.spare[i][:0], n)[:n]
			d[i] = t.spare[i]
		}
	}
	return d
}

// end adds the gradients that were not written directly.
func (t *gradientTargets) end(w *Workspace, sources []*stageOp) {
	for i, s := range sources {
		if t.adds[i] {
			s.receive(w, t.spare[i])
		}
	}
}

package nn

import "github.com/dlnode/dlnode/internal/compute/pages"

// An operation asks for the memory of its output in each forward pass, when the number of rows of a packed sequence is known. The
// workspace decides how long that memory stays valid:
//
//	training         conv ─► y1   norm ─► y2   activation ─► y3       until the next Forward: Workspace.kept
//	recomputation    conv ─► y1   norm ─► y2   activation ─► y3       until the end of the segment: Workspace.transient
//	inference        conv ─► A    norm ─► B    activation ─► A        until its last consumer has run: Workspace.pool

// output returns a buffer of n floats, all of which the current operation must write. Its bind has reserved them with arena.output.
func (w *Workspace) output(n int) []float32 {
	switch {
	case w.predicts:
		return w.pooled(n)
	case w.inSegment:
		return w.transient.take(n)
	}
	return w.kept.take(n)
}

// outputStore hands out buffers that all stay valid until it is reset. Its length is the part in use.
type outputStore []float32

// take returns n floats that begin at a cache line.
func (s *outputStore) take(n int) []float32 {
	lo := len(*s)
	*s = (*s)[:lo+lines(n)]
	return (*s)[lo : lo+n : lo+n]
}

func (s *outputStore) reset() { *s = (*s)[:0] }

// outputPool holds the output buffers of an inference workspace. A buffer is reused as soon as its contents are dead, so a few are
// enough, and they stay in the cache.
type outputPool struct {
	all  [][]float32
	last []int // see Model.lastConsumers

	// Of the current operation.
	stage int
	input []float32
}

// lastConsumers returns the last stage that takes the output of each stage. For an output of the model it is the number of stages.
func (m *Model) lastConsumers() []int {
	last := make([]int, len(m.stages))
	for i, s := range m.stages {
		for _, from := range s.from {
			last[from] = i
		}
	}
	for _, h := range m.heads {
		last[h.stage] = len(m.stages)
	}
	last[len(m.stages)-1] = len(m.stages)
	return last
}

// pooled returns n floats of the first free buffer, which it enlarges if necessary.
func (w *Workspace) pooled(n int) []float32 {
	p, i := &w.pool, 0
	for i < len(p.all) && w.needs(p.all[i]) {
		i++
	}
	if i == len(p.all) {
		p.all = append(p.all, nil)
	}
	if len(p.all[i]) < n {
		p.all[i] = pages.Float32s(max(n, len(p.all[i])*3/2))
	}
	return p.all[i][:n]
}

// needs reports whether a buffer holds the input of the current operation, or an output that a later stage consumes.
func (w *Workspace) needs(buf []float32) bool {
	if pages.Overlap(buf, w.pool.input) {
		return true
	}
	for i, s := range w.stages[:w.pool.stage+1] {
		if w.pool.last[i] >= w.pool.stage && pages.Overlap(buf, s.y) {
			return true
		}
	}
	return false
}

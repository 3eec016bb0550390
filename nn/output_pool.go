package nn

import "github.com/dlnode/dlnode/internal/compute/pages"

// outputPool is the pool of output buffers in an inference workspace. A buffer is reused as soon as its contents are dead, so a few are
// enough, and they stay in the cache.
//
//	training     conv ─► y1   norm ─► y2   activation ─► y3       all are kept for backward
//	inference    conv ─► A    norm ─► B    activation ─► A
type outputPool struct {
	size int // floats per buffer; 0 in a training workspace
	all  [][]float32
	last []int // the last consumer of each stage's output

	// Of the current operation.
	stage int
	input []float32
}

func newOutputPool(size int, m *Model) outputPool {
	r := outputPool{size: max(size, 1), last: make([]int, len(m.stages))}
	for i, s := range m.stages {
		for _, from := range s.from {
			r.last[from] = i
		}
	}
	for _, h := range m.heads {
		r.last[h.stage] = len(m.stages)
	}
	r.last[len(m.stages)-1] = len(m.stages)
	return r
}

// output returns a buffer of n floats, all of which the current operation must write: its own, or one from the pool.
func (w *Workspace) output(own []float32, n int) []float32 {
	if w.outputBuffers.size == 0 {
		return own[:n]
	}
	for _, buf := range w.outputBuffers.all {
		if !w.needs(buf) {
			return buf[:n]
		}
	}
	buf := pages.Float32s(w.outputBuffers.size)
	w.outputBuffers.all = append(w.outputBuffers.all, buf)
	return buf[:n]
}

// needs reports whether a buffer holds the input of the current operation, or an output that a later stage consumes.
func (w *Workspace) needs(buf []float32) bool {
	if pages.Overlap(buf, w.outputBuffers.input) {
		return true
	}
	for i, s := range w.stages[:w.outputBuffers.stage+1] {
		if w.outputBuffers.last[i] >= w.outputBuffers.stage && pages.Overlap(buf, s.y) {
			return true
		}
	}
	return false
}

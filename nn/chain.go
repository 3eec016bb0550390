package nn

import "slices"

// plan describes an operation of a Model: sizes and tensor offsets, but no buffers.
type plan interface {
	// bind returns the operation with memory of its own for batches of up to
	// maxBatch samples. It is called twice, the first time to measure: see arena.
	bind(mem *arena, maxBatch int) op
}

// op is an operation with its buffers, ready for forward and backward passes.
//
// Shapes in comments: n is the number of samples of the current batch, and a vector
// x [n, width] holds sample after sample.
type op interface {
	// forward computes y [n, out] from x [n, in] and returns it. Both stay valid until the next forward. It may overwrite x if
	// builder.reusable was true.
	forward(w *Workspace, x []float32) (y []float32)
	// backward turns dy [n, out], the gradient of the summed losses, into dx
	// [n, in], and writes the gradient of its parameters. It may overwrite dy.
	backward(w *Workspace, dy []float32) (dx []float32)
}

// chain is a sequence of operations.
type chain struct {
	plans     []plan
	gradients []int // values of one sample that each plan needs in Workspace.grad
	first     int   // the first trainable plan, where backward stops; -1: none so far
	inside    bool  // something before the chain is trainable, so backward runs through all of it
}

// newChain returns a chain without operations.
func newChain(inside bool) *chain { return &chain{first: -1, inside: inside} }

// learn records that the next plan has trainable parameters.
func (c *chain) learn() {
	if c.first < 0 {
		c.first = len(c.plans)
	}
}

// learnsBefore reports whether anything before plan i is trainable.
func (c *chain) learnsBefore(i int) bool { return c.inside || c.first >= 0 && c.first < i }

// widest returns the maximum number of values per sample that one of the first n plans needs in Workspace.grad.
func (c *chain) widest(n int) int { return slices.Max(append(c.gradients[:n:n], 0)) }

// bindTo gives operations lo to hi their memory.
func (c *chain) bindTo(mem *arena, maxBatch, lo, hi int) *chainOp {
	o := &chainOp{first: c.first}
	if c.inside {
		o.first = 0
	}
	for i, p := range c.plans[lo:hi] {
		if norm, ok := p.(batchNorm); ok && lo+i+1 < len(c.plans) {
			p = norm.readBy(c.plans[lo+i+1], mem, maxBatch)
		}
		o.ops = append(o.ops, p.bind(mem, maxBatch))
	}
	o.fuseNorms()
	return o
}

// chainOp is a chain with its buffers.
type chainOp struct {
	ops   []op
	first int // where backward ends; -1: it has nothing to do
}

// forward runs the operations on x. It returns nil if that was cancelled.
func (c *chainOp) forward(w *Workspace, x []float32) []float32 {
	for _, op := range c.ops {
		if w.cancelled() {
			return nil
		}
		w.pool.input = x
		x = op.forward(w, x)
		w.spent += forwardEffort
	}
	if w.aborted {
		return nil
	}
	return x
}

// backward runs operations in reverse, from the one at index last on. d is the gradient of
// its output.
func (c *chainOp) backward(w *Workspace, d []float32, last int) []float32 {
	for i := last; i >= c.first; i-- {
		if w.cancelled() {
			return nil
		}
		d = c.ops[i].backward(w, d)
		w.spent += backwardEffort
	}
	return d
}

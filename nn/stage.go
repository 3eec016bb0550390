package nn

// stage is a part of a model without branches: it takes the outputs of other stages, merges them if there are several, and passes
// the result through a chain of operations.
//
//	data ──► stage 1 ──┬──► stage 2 ──► stage 3 ──► output      3 joins 1 and 2
//	                   └───────────────────┘
//
// Stages are in the order of the layers, which is topological. Backward visits them in reverse, so all contributions to the
// gradient of an output are summed, in a fixed order, before its stage needs them.
type stage struct {
	from   []int  // the stages whose outputs it takes; none for an input of the data
	merger merger // how it merges them; nil if there is only one
	chain  *chain
	taken  bool // another stage takes its output

	lasting bool // its output serves all blocks of the model, so it is not recomputed with the first of them

	learner string // its first trainable layer; "" if there is none

	lo    int   // of an input: where it begins in a sample
	part  bool  // an input that is not the whole sample
	shape []int // of a sample after the stage
	width int   // its number of values
	mask  int   // mask, end and node are those of the builder at the end of the stage
	end   string
	node  int
}

// learns reports whether anything up to the end of the stage is trainable.
func (s *stage) learns() bool { return s.chain.inside || s.chain.first >= 0 }

// beforeMerge is the place in a stage before its first operation.
const beforeMerge = -1

// bindTo gives the operations of a stage from place lo to hi their memory.
func (s *stage) bindTo(mem *arena, maxBatch, lo, hi int) *stageOp {
	o, before := &stageOp{stage: s}, mem.outputs
	if lo == beforeMerge {
		if s.merger != nil {
			o.merger = s.merger.bind(mem, maxBatch)
		}
		if s.part {
			o.buffer = mem.take(maxBatch * s.width)
		}
		lo = 0
	}
	o.chain = s.chain.bindTo(mem, maxBatch, lo, hi)
	o.outputs = mem.outputs - before
	return o
}

// stageOp is a stage with its buffers.
type stageOp struct {
	*stage
	merger  mergeOp
	chain   *chainOp
	sources []*stageOp
	outputs int   // floats that its operations have reserved with arena.output, for a full batch
	saved   []int // the outputLen of each of its operations that is a savedProduct

	segment   interval // the stages that are recomputed with it in this batch; empty if it is not recomputed
	selective bool     // they are recomputed without their products

	y      []float32 // [n, width], what the last forward returned
	buffer []float32 // for y, if it is a part of the samples
	grad   []float32 // the gradient of y accumulated so far: see shareGradients
	given  bool      // grad holds at least one contribution
}

// forward sets y to the stage's output, or to nil if that was cancelled.
func (s *stageOp) forward(w *Workspace) {
	if len(s.from) == 0 {
		s.y = s.input(w, w.x)
		return
	}
	s.y = s.chain.forward(w, s.merged(w))
}

// merged returns the input of the stage's chain.
func (s *stageOp) merged(w *Workspace) []float32 {
	if s.merger != nil {
		return s.merger.forward(w, s.sources)
	}
	return s.sources[0].y
}

// input is the stage's part of every sample.
func (s *stageOp) input(w *Workspace, x []float32) []float32 {
	if !s.part {
		return x
	}
	y := s.buffer[:w.n*s.width]
	pick(y, x, s.lo, w.m.input, s.width)
	return y
}

// backward turns the gradient of the output into those of the stage's sources. d is what the loss adds to it,
// nil for a stage that is no output of the model.
// last is the operation that backward begins with.
func (s *stageOp) backward(w *Workspace, d []float32, last int) {
	if s.given {
		if d != nil {
			w.addTo(s.grad[:len(d)], d)
		}
		d, w.last = s.grad[:len(s.y)], 0
	}
	if d == nil || !s.learns() {
		return
	}
	d = s.chain.backward(w, d, last)
	switch {
	case w.aborted || !s.stage.chain.inside:
	case s.merger != nil:
		s.merger.backward(w, d, s.sources)
	default:
		s.sources[0].receive(w, d)
	}
}

// lastOp returns the stage's last operation. It is nil after a merge, which no loss inspects.
func (s *stageOp) lastOp() op {
	if ops := s.chain.ops; len(ops) > 0 {
		return ops[len(ops)-1]
	}
	return nil
}

// beforeLoss turns the gradient that other stages have returned into that of the last activation's input, to which a
// cross-entropy adds its own.
func (s *stageOp) beforeLoss(w *Workspace) {
	if s.given {
		copy(s.grad, s.lastOp().backward(w, s.grad[:len(s.y)]))
	}
}

// receive adds d to the gradient of the stage's output.
func (s *stageOp) receive(w *Workspace, d []float32) {
	if s.given {
		w.addTo(s.grad[:len(d)], d)
		return
	}
	w.copy(s.grad, d)
	s.given = true
}

package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// gradientSteps is the backward pass of a convolution. The gradient of each weight is one chain over the pixels of all
// samples, so only two of the steps are independent for each sample:
//
//	prepare      dy ─► d      x ─► read
//	propagate    d ─► dx
//	learn        dW += readᵀ·d
//
// Each step takes samples lo to hi. Threads usually split the first two by samples, and the third by weights.
type gradientSteps interface {
	prepare(p part, lo, hi int)
	propagate(p part, lo, hi int)
	learn(s *kernel.Scratch, lo, hi int)
	// beginHalf returns the steps with which a thread propagates its half in [inHalves].
	beginHalf(p part) gradientSteps
}

// splitsInHalves reports whether two threads should each keep one half of the batch, given the cost and the floats of
// a sample. Reading a small batch from the cache of the other thread takes about as long as computing with it.
func (w *Workspace) splitsInHalves(each kernel.Cost, floats int) bool {
	fits := w.n/2*floats <= kernel.CachedFloats
	return fits && w.n%2 == 0 && w.scratch.Threads(kernel.Cost(w.n)*each) == 2
}

// inHalves runs a backward pass on two threads, some samples at a time. Neither reads a sample of the other. Instead,
// the first hands the chains of the weights to the second:
//
//	first half     prepare, learn        │  propagate
//	second half    prepare, propagate    │  learn
func inHalves(w *Workspace, some int, steps gradientSteps) {
	for _, isLate := range []bool{false, true} {
		divide(w, kernel.Static(2), 2, steps, nil, nil, func(steps gradientSteps, p part) {
			learns, end := p.leads() != isLate, p.hi*w.n/2
			if !learns {
				steps = steps.beginHalf(p)
			}
			for lo := p.lo * w.n / 2; lo < end; lo += some {
				hi := min(lo+some, end)
				if !isLate {
					steps.prepare(p, lo, hi)
				}
				if learns {
					steps.learn(p.s, lo, hi)
				} else {
					steps.propagate(p, lo, hi)
				}
			}
		})
	}
}

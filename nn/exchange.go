package nn

import "slices"

// An exchange is a point in a pass at which each microbatch of a step contributes a vector, its part, and receives the
// sum of all parts. Through exchanges, a layer computes over the global batch although a workspace holds only one
// microbatch. The workspace knows nothing of the other microbatches: its owner provides [Workspace.Exchange].

// Exchanges returns the length of the part in each exchange of a training pass: those of Forward, and then those of
// Backward. Recomputed activations need no further exchange. The caller must not modify the result.
func (m *Model) Exchanges() []int { return m.exchanges }

// exchangePlan lists the lengths of the exchanges of the layers so far.
type exchangePlan struct {
	forward, backward []int // both in the order of the layers
}

// inOrder returns the result of [Model.Exchanges].
func (p exchangePlan) inOrder() []int {
	all := slices.Concat(p.forward, p.backward)
	slices.Reverse(all[len(p.forward):])
	return all
}

// exchange replaces a part by the sum of all parts. It reports false if the pass was cancelled meanwhile. The operation
// must then return at once.
func (w *Workspace) exchange(part []float64) (isComplete bool) {
	if w.Exchange == nil {
		return true
	}
	w.Exchange(part)
	return !w.cancelled()
}

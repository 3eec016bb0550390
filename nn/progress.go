package nn

// The relative times of an operation. A backward pass takes as long as a forward pass for frozen weights, and twice as long for others.
const forwardEffort, backwardEffort = 2, 3

// Progress estimates the fraction of the current batch that is computed, from the number of completed operations. In training, that
// includes Backward. It may be called from [Workspace.Cancelled].
func (w *Workspace) Progress() float64 { return min(1, float64(w.spent)/float64(max(1, w.effort))) }

// resetProgress begins the count for a batch whose recomputed segments have been chosen.
func (w *Workspace) resetProgress() {
	w.spent, w.effort = 0, 0
	for _, s := range w.stages {
		ops := len(s.chain.ops)
		w.effort += forwardEffort * ops
		if !w.train || !s.learns() {
			continue
		}
		w.effort += backwardEffort * max(0, ops-s.chain.first)
		if s.segment.len() > 0 {
			w.effort += forwardEffort * ops
		}
	}
}

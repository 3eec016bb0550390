package traced

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program/divide"
)

// A pass hands over each window of its gradient as soon as it neither writes nor reads it again. So the all-reduce of
// the last layers runs while the backward pass computes the first ones. The order follows from the schedule of package
// fast, and affects no result.

// Ready receives a window of a microbatch's gradient, which begins at element lo. It may overwrite the window.
type Ready = func(lo int, window []float32)

// indexWindows sets windowsOf.
func (s *Step) indexWindows() {
	s.windowsOf = map[int][]int{}
	for i, sum := range s.gradient {
		s.windowsOf[sum.Part] = append(s.windowsOf[sum.Part], i)
	}
}

// finalOutputs returns the outputs of a stage that belong to the gradient, and that no later stage or message reads.
func (s *Step) finalOutputs(stage, variant int, isSent map[int]bool) (outputs []int) {
	for i, slot := range s.plan.Stages[stage].Compute[variant].Results {
		reads := func(later divide.Stage) bool { return slices.Contains(later.Compute[variant].Args, slot) }
		isTerm := s.windowsOf[slot.Index] != nil && !isSent[slot.Index]
		if isTerm && !slices.ContainsFunc(s.plan.Stages[stage+1:], reads) {
			outputs = append(outputs, i)
		}
	}
	return outputs
}

// finishSlot completes the windows of a local slot, unless that has been done.
func (p *Pass) finishSlot(slot int) {
	if p.isFinished[slot] {
		return
	}
	p.isFinished[slot] = true
	windows, part := p.step.windowsOf[slot], p.slots[slot].Data
	for _, i := range windows { // a slot that is several sums lies only in the last of their windows
		if window := p.window(i); &window[0] != &part[0] {
			copy(window, part)
		}
	}
	for _, i := range windows {
		w := p.step.program.Windows[i]
		p.finished = append(p.finished, w)
		if g, isGuarded := p.step.program.guardOf(w); isGuarded {
			g.setFlags(p.gradient)
			p.finished = append(p.finished, g.flags)
		}
	}
}

// finishGradient completes all remaining windows, after the last stage.
func (p *Pass) finishGradient() {
	if p.step.gradient == nil {
		clear(p.gradient)
		p.finished = append(p.finished, p.step.program.Windows...)
	}
	for _, sum := range p.step.gradient {
		p.finishSlot(sum.Part)
	}
}

// HandOver passes the complete windows that no Ready has received yet to one, which may be nil. The trailer may read
// these, so the last call follows AppendTrailer.
func (p *Pass) HandOver(ready Ready) {
	if ready == nil {
		return
	}
	for _, w := range p.finished {
		ready(w.Lo, p.gradient[w.Lo:w.Hi])
	}
	p.finished = p.finished[:0]
}

package nn

import "math"

// In multiply and maximum, Keras ignores an operand at the timesteps where it is masked:
//
//	              some operands are padding there     all are
//	multiply      the product of the others           0
//	maximum       the greatest value of the others    the value of the first operand
//
// The result matters if a later layer, such as flatten, ignores the mask.

// paddingOf returns the masks of the stages that an element-wise merge combines, or nil if they don't affect the result.
func (b *builder) paddingOf(how combine, from []int) (all []timeAxis) {
	padded := false
	for _, i := range from {
		s := b.m.stages[i]
		padded = padded || s.mask >= 0
		all = append(all, timeAxis{s.mask, s.shape[0]})
	}
	if !padded || how != multiplying && how != maximizing {
		return nil
	}
	return all
}

// fill sets the padded timesteps of x to a value.
func (a timeAxis) fill(w *Workspace, x []float32, v float32) {
	if a.slot < 0 {
		return
	}
	width := len(x) / a.rows(w)
	for i := range w.n {
		for t, real := range a.mask(w, i) {
			if real == 0 {
				fill(row(a.sample(w, x, i, width), t, width), v)
			}
		}
	}
}

// allPadded reports whether all operands have the same padding.
func (e *elementwise) allPadded() bool {
	for _, p := range e.padded {
		if p != e.padded[0] {
			return false
		}
	}
	return e.padded != nil
}

// replaces reports whether the merge substitutes other values for an operand's padding.
func (e *elementwise) replaces(i int) bool {
	if e.padded == nil || e.padded[i].slot < 0 {
		return false
	}
	return !e.allPadded() || e.how == maximizing && i > 0
}

// operand returns the values of a source, with the operation's identity element in place of padding. They are valid until the next
// call.
func (e *elementwise) operand(w *Workspace, sources []*stageOp, i int) []float32 {
	x := sources[i].y
	if !e.replaces(i) {
		return x
	}
	neutral := float32(1)
	if e.how == maximizing {
		neutral = float32(math.Inf(-1))
	}
	x = e.filled[:copy(e.filled, x)]
	e.padded[i].fill(w, x, neutral)
	return x
}

// clearPadding zeroes the timesteps that are padded in all operands, in the result or in its gradient.
func (e *elementwise) clearPadding(w *Workspace, y []float32) {
	if e.allPadded() {
		e.padded[0].fill(w, y, 0)
	}
}

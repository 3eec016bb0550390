package nn

// Some causal layers summarize the earlier timesteps in a state of a fixed size, instead of caching each of them. In
// training they read whole samples, which start from a zero state. In a Decoder they read the next timesteps of each
// sequence, whose state is a part of its cache. The type sequence describes both cases, so such a layer needs only one
// forward pass.

// recurrentKinds lists the kinds of these layers. Samples can't share a prefix in them.
var recurrentKinds = []string{"causal_conv1d", "gated_delta_rule"}

// recurrentState reserves n values in the state of each of a Decoder's sequences.
func (b *builder) recurrentState(n int) interval {
	b.stateLen += n
	return interval{b.stateLen - n, b.stateLen}
}

// sequence is the consecutive rows of a pass that belong to one sequence.
type sequence struct {
	row, steps int
	mask       []float32 // the mask of these rows, or nil
	state      []float32 // the layer's state before these rows, which the layer updates; nil outside a Decoder
}

// masked reports whether the t-th of the rows is padding.
func (s sequence) masked(t int) bool { return s.mask != nil && s.mask[t] == 0 }

// sequences returns the number of sequences in the current pass.
func (w *Workspace) sequences() int {
	if w.decoding != nil {
		return len(w.decoding.extensions)
	}
	return w.n
}

// sequence returns sequence i of the current pass, for the layer with the given part of the state.
func (a timeAxis) sequence(w *Workspace, i int, state interval) sequence {
	if w.decoding == nil {
		steps, row := a.stored(w, i)
		return sequence{row: row, steps: steps.len(), mask: a.mask(w, i)}
	}
	e := w.decoding.extensions[i]
	s := sequence{row: w.decoding.firstRows[i], steps: e.Steps, state: e.State()[state.lo:state.hi]}
	if a.slot >= 0 {
		s.mask = w.masks[a.slot].values[s.row:][:s.steps]
	}
	return s
}

// updated records that a layer has updated its part of the state.
func (w *Workspace) updated(state interval) {
	if w.decoding != nil {
		w.decoding.updated += state.len()
	}
}

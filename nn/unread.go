package nn

// After the last attention of a causal model, each row is computed on its own, and the loss reads only those with a label. So a loss
// workspace skips the costly operations from there on for the rows before the first label of the batch, which hold a shared prompt:
//
//	stored rows                    a b c d E │ f G │ h I      capitals have labels
//	up to the keys and values      • • • • • │ • • │ • •
//	attention, feed-forward        0 0 0 0 • │ • • │ • •
//
// Their gradient is zero either way, so no result changes.

// tailMark is the place of an operation among those that need all rows of their input. The zero value never skips a row.
type tailMark struct {
	packed  bool // the operation's rows are the stored timesteps
	readers int  // Model.rowReaders, up to and including the operation
}

// markTail returns the mark of the next operation, whose rows have the given mask.
func (b *builder) markTail(mask int, readsAllRows bool) tailMark {
	if readsAllRows {
		b.m.rowReaders++
	}
	return tailMark{mask >= 0, b.m.rowReaders}
}

// unreadRows returns how many of the first rows of an operation's output affect no result. They belong to sample 0, and leave it a row.
func (w *Workspace) unreadRows(t tailMark) (n int) {
	if !t.packed || t.readers < w.m.rowReaders || !w.m.sharesPrefixes || w.blocked == nil || w.y == nil {
		return 0
	}
	steps, _ := w.blocked.time.stored(w, 0)
	labels, mask := w.y[steps.lo:], w.blocked.time.mask(w, 0)
	for n+1 < len(mask) && (labels[n] == padding || mask[n] == 0) {
		n++
	}
	return n
}

// clearRows sets width elements in each of the first n rows of x to zero.
func clearRows(x []float32, n, width, stride int) {
	for i := range n {
		clear(x[i*stride:][:width])
	}
}

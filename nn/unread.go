package nn

import "iter"

// After the last attention of a causal model, each row is computed on its own, and the loss reads only the rows with a
// label. So a loss workspace skips the costly operations from there on for the rows before the first label of a
// microbatch, which hold a shared prompt:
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

// skips reports whether the operation marked t may skip the rows before a microbatch's first label, which the loss never reads.
func (w *Workspace) skips(t tailMark) bool {
	return t.packed && t.readers >= w.m.rowReaders && w.m.sharesPrefixes && w.blocked != nil && w.y != nil
}

// unreadRows returns how many rows of an operation's output affect no result, in the microbatch that begins with a
// sample. They are the first rows of that sample, which always keeps at least one row.
func (w *Workspace) unreadRows(t tailMark, first int) (n int) {
	if !w.skips(t) {
		return 0
	}
	steps, _ := w.blocked.time.stored(w, first)
	labels, mask := row(w.y, first, w.labels)[steps.lo:], w.blocked.time.mask(w, first)
	for n+1 < len(mask) && (labels[n] == padding || mask[n] == 0) {
		n++
	}
	return n
}

// readRows yields the ranges of a product's rows that must be computed. It clears width elements of the other rows of the result y.
func (l *linear) readRows(w *Workspace, rows int, y []float32, width, stride int) iter.Seq[interval] {
	return func(yield func(interval) bool) {
		if !w.skips(l.tail) {
			yield(interval{0, rows})
			return
		}
		for first := 0; first < w.n; first += w.micro {
			r, unread := w.rowsOf(w.microbatchOf(first), l.mask, rows), w.unreadRows(l.tail, first)
			clearRows(y[r.lo*stride:], unread, width, stride)
			if !yield(interval{r.lo + unread, r.hi}) {
				return
			}
		}
	}
}

// clearRows sets width elements in each of the first n rows of x to zero.
func clearRows(x []float32, n, width, stride int) {
	for i := range n {
		clear(x[i*stride:][:width])
	}
}

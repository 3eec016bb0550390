package nn

// With [Lora.Dropout], each adapter reads its own dropped copy of the layer's input. The copy is never kept: the backward pass draws the
// same random numbers again. They are keyed by the sample, so fusing and recomputation change no bit.

// dropsAdapterInputs reports whether the adapters of the model have dropout.
func (b *builder) dropsAdapterInputs() bool { return b.lora != nil && b.lora.Dropout > 0 }

// bindDropout reserves the memory of dropout for a full batch with the given number of rows.
func (a *adapter) bindDropout(mem *arena, rows int) {
	a.drop.streams = mem.streams(rows * a.in / a.drop.width)
	mem.share(mem.fill.of(rows) * (a.rank + 2*a.in))
}

func (a *adapter) drops(w *Workspace) bool { return a.drop.width > 0 && w.train }

// dropBuffers returns scratch memory for a dropped input of n elements, and for its gradient. The gradient of x·A precedes them.
func (a *adapter) dropBuffers(w *Workspace, n int) (x, dx []float32) {
	free := w.work[n/a.in*a.rank:]
	return free[:n], free[n : 2*n]
}

// input returns x after dropout. The result is valid until another adapter or operation runs.
func (a *adapter) input(w *Workspace, x []float32) []float32 {
	if !a.drops(w) {
		return x
	}
	dropped, _ := a.dropBuffers(w, len(x))
	a.drop.seed(w)
	a.drop.drop(w, dropped, x)
	return dropped
}

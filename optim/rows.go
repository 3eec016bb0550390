package optim

// UpdateRows applies one step to some rows of a sparse table, which the caller has gathered: params, grads and each
// vector of slots hold the same rows. The other rows keep their weights and their optimizer state, as with PyTorch's
// SparseAdam. Bias corrections depend on the step, and not on how often a row was updated.
//
// The optimizer must have one window, which describes the whole table. Its spec must be an [SGD], [Adagrad], [Adam] or
// [AdamW], and it must not clip. Rows have no moving average, so slots omits that of [EMA].
func (o Optimizer) UpdateRows(rate float64, params, grads []float32, slots [][]float32, step uint64) {
	switch o.rule.(type) {
	case *sgd, *adagrad, *adam:
	default:
		panic("optim: UpdateRows called on an optimizer that cannot update single rows")
	}
	if len(o.windows) != 1 || len(o.learned) != 1 || !o.ByPieces() {
		panic("optim: UpdateRows needs one learned window, and no clipping")
	}
	rows := span{hi: len(params), noDecay: o.learned[0].noDecay, share: o.share}
	o.rule.update(rows, params, grads, slots, rate, step)
}

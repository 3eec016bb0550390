package nn

// A synchronized batch normalization has one exchange in each direction (see exchange.go):
//
//	forward    m, Σ x, Σ x²     give the mean and the variance of the global batch
//	backward   Σ dy, Σ dy·x̂    give dx, which depends on the gradients of all rows
//
// The gradients of gamma and beta are the microbatch's own sums, which the step adds up like all others. Each
// microbatch reports the global statistics, so their weighted mean, which updates the moving averages, equals them.

// planExchanges announces the exchanges of the operation.
func (b *batchNorm) planExchanges(plan *exchangePlan) {
	plan.forward = append(plan.forward, 1+2*b.c)
	if b.inner {
		plan.backward = append(plan.backward, 2*b.c)
	}
}

// synchronizeStats replaces the mean and the variance of the microbatch by those of the global batch. It reports false
// if the pass was cancelled.
//
// The variance is a difference of two sums, and cancels if the mean is large. But the sums have 29 bits more than the
// input, so the error stays below that of the input's own rounding.
func (b *batchNorm) synchronizeStats(w *Workspace) (isComplete bool) {
	mean, variance := b.sum[:b.c], b.sum[b.c:]
	sums, squares := b.global[1:1+b.c], b.global[1+b.c:]
	if !w.consumed { // otherwise Backward is recomputing the operation, and the sums are those of Forward
		rows := float64(b.rows)
		b.global[0] = rows
		for j, m := range mean {
			sums[j], squares[j] = rows*m, rows*(variance[j]+float64(m*m))
		}
		if !w.exchange(b.global) {
			return false
		}
	}
	for j := range mean {
		mean[j] = sums[j] / b.global[0]
		variance[j] = max(0, squares[j]/b.global[0]-float64(mean[j]*mean[j]))
	}
	return true
}

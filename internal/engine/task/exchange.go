package task

// UsualRowElements estimates the number of weights of sparse tables that a step uses. It assumes that a third of the
// lookups are distinct, as in logs of clicks.
func (t *Task) UsualRowElements() (n int) {
	for _, table := range t.Trained.SparseTables() {
		n += min(table.Shape[0], t.Plan.Global*table.Lookups/3) * table.Shape[1]
	}
	return n
}

// ExchangedParams estimates the size of the dense model whose step sends as many bytes as a step of this task. Without
// sparse tables, that is the number of trained parameters.
func (t *Task) ExchangedParams() int {
	// A row is sent once, with about a third of the bytes that its weights would take in the two phases of an all-reduce.
	return t.DenseLen() + t.UsualRowElements()/3
}

package step

// Memory is the memory that training needs on a node, in bytes, excluding the dataset and the program itself. For P parameters and an
// optimizer with k state vectors:
//
//	State   4·P·(1+k)   parameters and optimizer state, plus 4·P for the best weights if the job restores them
//	Start   4·P         initial parameters; the initial optimizer state is zero and uses no memory, except in a fork. With a frozen
//	                    backbone, also its parameters and up to 1 GiB of cached features
//	Copy    as State    for writing checkpoints, allocated at the first one
//	Sum     8·P         the fixed-point gradient sum
//	Mean    4·P         the mean gradient, which arrives while workers still compute
//	Worker  4·P         per thread that gets microbatches: a gradient, plus the activations of one microbatch and the samples of two. With
//	                    sync 8·P, and with local steps 12·P, or 16·P if a virtual worker has several microbatches in a step
//
// While a node joins, the donor keeps one more Copy, and up to eight members keep log entries: at most three times State or 64 MiB,
// whichever is more. Links between processes on one machine use 1 MiB of shared memory in each direction. Fit needs no Mean.
//
// Next is always 0; it remains for compatibility.
type Memory struct{ State, Start, Copy, Sum, Next, Mean, Worker int64 }

// Memory returns the memory that training needs on a node.
func (t *Task) Memory() Memory {
	p := int64(t.Trained.NumParams())
	m := Memory{State: 4 * p * int64(1+len(t.scheme.slots(t))), Start: 4*p + t.Backbone.Memory(t.Model.TargetLen()) + t.HeldBytes(), Sum: 8 * int64(SumLen(t)), Mean: 4 * int64(SumLen(t))}
	if es := t.Job.EarlyStopping; es != nil && es.RestoreBest {
		m.State += 4 * p
	}
	m.Copy = m.State
	result, gradient, second := t.virtualLengths()
	m.Worker = 4*p + 4*int64(result+gradient+second) + 2*newSamples(t).bytes() + int64(t.Trained.NewLossWorkspace(t.Plan.Micro).Bytes())
	return m
}

// Total returns the total for a node with the given number of threads.
func (m Memory) Total(threads int) int64 {
	return m.State + m.Start + m.Copy + m.Sum + m.Mean + int64(threads)*m.Worker
}

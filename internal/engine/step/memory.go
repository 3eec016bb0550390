package step

// Memory is the memory that training takes on a node, in bytes, without the data set and the
// program itself. For P parameters and an optimizer with k slots:
//
//	State   4·P·(1+k)   parameters and slots, and 4·P for the best weights if the job restores them
//	Start   4·P         parameters of the starting state; its slots are zeros that take no memory, except in a fork. With frozen
//	                    first layers, also their parameters, and what they make of the samples, up to 1 GiB
//	Copy    as State    for writing checkpoints, from the first one on
//	Sum     8·P         integers of the gradient's sum
//	Mean    4·P         mean gradient, which arrives while workers still compute
//	Worker  4·P         for each thread that gets microbatches: a gradient, the activations of a microbatch, and the samples of two. With sync
//	                    8·P, and with local steps 12·P, or 16·P if a virtual worker has several microbatches in a step
//
// While a node joins, the donor keeps one more Copy, and up to eight members keep log entries: at
// most three times State or 64 MiB, whichever is more. Links between processes of one machine take
// 1 MiB of shared memory for each direction. Fit needs no Mean.
//
// Next is always 0; it stays for programs that read it.
type Memory struct{ State, Start, Copy, Sum, Next, Mean, Worker int64 }

// Memory returns the memory that training takes on a node.
func (t *Task) Memory() Memory {
	p := int64(t.Trained.NumParams())
	m := Memory{State: 4 * p * int64(1+len(t.scheme.slots(t))), Start: 4*p + t.Backbone.Memory(t.Model.TargetLen()) + t.HeldBytes(), Sum: 8 * int64(SumLen(t)), Mean: 4 * int64(SumLen(t))}
	if es := t.Job.EarlyStopping; es != nil && es.RestoreBest {
		m.State += 4 * p
	}
	m.Copy = m.State
	result, gradient, second := t.virtualLengths()
	m.Worker = 4*p + 4*int64(result+gradient+second) + 2*newSamples(t).bytes() + int64(t.Trained.NewWorkspace(t.Plan.Micro).Bytes())
	return m
}

// Total returns the sum for a node with so many threads.
func (m Memory) Total(threads int) int64 {
	return m.State + m.Start + m.Copy + m.Sum + m.Mean + int64(threads)*m.Worker
}

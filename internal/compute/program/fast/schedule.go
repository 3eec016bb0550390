package fast

import "slices"

// A task is what a step does in a run. It returns early, without an error, if the run is stopped.
type task interface {
	run(w *Workspace) error
}

// A step is a task with the tensors that it reads and writes.
type step struct {
	task     task
	reads    []*tensor // each once
	writes   []*tensor
	reuses   []reuse
	once     bool
	position int // in the order of the function
}

func (s *step) read(t *tensor) {
	if !slices.Contains(s.reads, t) {
		s.reads = append(s.reads, t)
	}
}

// stepOf returns the step of a node that has a task.
func stepOf(n *node, position int) *step {
	s := &step{task: n.task, writes: n.results, once: n.once, position: position}
	count := map[*tensor]int{}
	for _, arg := range n.args {
		if count[arg.of]++; count[arg.of] == 1 {
			s.reads = append(s.reads, arg.of)
		}
	}
	for _, r := range n.reuses {
		if count[r.operand] == 1 {
			s.reuses = append(s.reuses, r)
		}
	}
	return s
}

// needed returns the nodes on which the outputs depend, and those that can fail.
func needed(nodes []*node, outputs []*tensor) []*node {
	isNeeded := map[*node]bool{}
	for _, t := range outputs {
		isNeeded[t.node] = true
	}
	for _, n := range slices.Backward(nodes) {
		if isNeeded[n] = isNeeded[n] || n.canFail; isNeeded[n] {
			for _, arg := range n.args {
				isNeeded[arg.of.node] = true
			}
		}
	}
	return slices.DeleteFunc(nodes, func(n *node) bool { return !isNeeded[n] })
}

// steps returns the steps that compute the outputs, roughly in the order of the function.
func (g *graph) steps(outputs []*tensor) []*step {
	nodes := delayStatistics(delayFinalTasks(needed(g.nodes, outputs)))
	for _, t := range outputs {
		t.stored = true
	}
	var steps []*step
	for _, group := range fuse(nodes) {
		if s := compileGroup(group, g.compiler); s != nil {
			steps = append(steps, s)
		}
	}
	for position, n := range nodes {
		if n.task != nil {
			steps = append(steps, stepOf(n, position))
		}
	}
	slices.SortFunc(steps, func(a, b *step) int { return a.position - b.position })
	return steps
}

// A scheduler orders steps so that few tensors are alive at a time. It keeps the order of the function, except that a
// step runs as soon as it can if that frees memory, or if its results are much smaller than its operands. So the
// gradient of a layer's weights follows the gradient of its output, which is then still in the cache.
type scheduler struct {
	order   []*step
	done    map[*step]bool
	waiting map[*step]int // for how many tensors
	readers map[*tensor][]*step
	unread  map[*tensor]int // by how many steps; only for tensors that can be freed
	queue   []*step         // to run before the next step of the function
}

// schedule returns the steps in the order in which they run. Those that a loop runs only once come first.
func schedule(steps []*step) []*step {
	s := scheduler{
		done: map[*step]bool{}, waiting: map[*step]int{},
		readers: map[*tensor][]*step{}, unread: map[*tensor]int{},
	}
	for _, st := range steps {
		for _, t := range st.reads {
			if t.node != nil {
				s.waiting[st]++
				s.readers[t] = append(s.readers[t], st)
			}
			if !t.placed {
				s.unread[t]++
			}
		}
	}
	for _, st := range steps {
		for s.queue = append(s.queue, st); len(s.queue) > 0; {
			next := s.queue[0]
			s.queue = s.queue[1:]
			s.take(next)
		}
	}
	once := slices.DeleteFunc(slices.Clone(s.order), func(st *step) bool { return !st.once })
	return append(once, slices.DeleteFunc(s.order, func(st *step) bool { return st.once })...)
}

func (s *scheduler) take(st *step) {
	if s.done[st] {
		return
	}
	s.done[st] = true
	s.order = append(s.order, st)
	for _, t := range st.reads {
		if s.unread[t]--; s.unread[t] == 1 {
			s.consider(s.readers[t])
		}
	}
	for _, t := range st.writes {
		for _, reader := range s.readers[t] {
			s.waiting[reader]--
		}
		s.consider(s.readers[t])
	}
}

// consider queues those of the steps that can run and should run early.
func (s *scheduler) consider(steps []*step) {
	for _, st := range steps {
		if !s.done[st] && s.waiting[st] == 0 && s.shouldHurry(st) {
			s.queue = append(s.queue, st)
		}
	}
}

func (s *scheduler) shouldHurry(st *step) bool {
	const muchSmaller = 8
	if len(st.reads)+len(st.writes) > maxMembers*maxOperands { // it would take quadratic time to ask again and again
		return false
	}
	read, freed, allocated := 0, 0, 0
	for _, t := range st.reads {
		if !t.placed {
			read += t.bytes()
		}
		if s.unread[t] == 1 {
			freed += t.bytes()
		}
	}
	for _, t := range st.writes {
		if !t.placed {
			allocated += t.bytes()
		}
	}
	return freed > allocated || muchSmaller*allocated < read
}

package team

import "github.com/dlnode/dlnode/internal/compute/kernel"

// Submitter is the handle through which a task submits its parallel loops, one at a time. It implements [kernel.Team].
type Submitter struct {
	team    *Team
	loop    *loop
	spinner spinner // for the end of a loop
	large   int     // counts down the loops after the last large one
}

// Threads implements [kernel.Team].
//
// Small loops run in parallel only between large ones, whose operands are spread over the threads' caches anyway. A network
// without any large loop stays on one thread: moving its weights between caches would take longer than a second thread saves.
func (s *Submitter) Threads(cost kernel.Cost) int {
	const remembered = 1024 // loops
	t := s.team
	switch {
	case cost < 2*t.least:
		return 1
	case cost >= largeLoop*t.least:
		s.large = remembered
		update(&t.spread, true)
	case s.large == 0 || !t.polls() && !t.helps():
		return 1
	default:
		s.large--
	}
	return int(min(finerShares*cost/t.least, kernel.Cost(s.Free())))
}

// Free returns how many threads a loop may have now, the caller included. The tasks that run get equal shares of the CPUs.
func (s *Submitter) Free() int {
	busy := s.team.busyThreads()
	return (s.team.cpus + busy - 1) / busy
}

// helps reports whether a thread without a task is awake.
func (t *Team) helps() bool { return t.awake() > t.busyThreads() }

// busyThreads returns how many threads may post loops.
func (t *Team) busyThreads() int { return max(1, int(t.busy.Load())) }

// Run implements [kernel.Team]. threads is at most what Free can return.
//
// The caller begins with the last parts. So if it has to finish a sum over all parts afterwards, their operands are in
// its cache.
func (s *Submitter) Run(own *kernel.Scratch, threads, parts int, do func(s *kernel.Scratch, part int)) {
	t := s.team
	s.loop.open(threads, parts, do)
	t.post(min(t.cpus, threads*t.busyThreads()))
	s.loop.work(own, threads-1)
	s.loop.close(&s.spinner, t.mayPoll)
}

// ParallelFor calls do(0) to do(n-1), each once, on the caller's thread and on idle threads. It returns when all calls have
// returned. Each call should take tens of microseconds or more.
func (s *Submitter) ParallelFor(n int, do func(i int)) {
	const few = 8 // calls, which are shared only by threads that are awake and have a part of the network in their caches
	t, threads := s.team, min(n, s.Free())
	if threads < 2 || n <= few && !(t.spread.Load() && t.helps()) {
		for i := range n {
			do(i)
		}
		return
	}
	s.Run(nil, threads, n, func(_ *kernel.Scratch, i int) { do(i) })
}

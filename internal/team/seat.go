package team

import "github.com/dlnode/dlnode/internal/kernel"

// Seat is where a task posts its loops, one at a time. It implements [kernel.Team].
type Seat struct {
	team    *Team
	loop    *loop
	lookout lookout // for the end of a loop
}

// Threads implements [kernel.Team]. The tasks that run get equal shares of the CPUs.
func (s *Seat) Threads(cost kernel.Cost) int {
	t := s.team
	if cost < 2*t.least {
		return 1
	}
	busy := t.busyThreads()
	if cost < worthWaking*t.least && t.awake() <= busy && !t.polls() { // a thread that polls is there for the next loop
		return 1
	}
	return int(min(cost/t.least, kernel.Cost((t.cpus+busy-1)/busy)))
}

// busyThreads returns how many threads may post loops.
func (t *Team) busyThreads() int { return max(1, int(t.busy.Load())) }

// Run implements [kernel.Team].
func (s *Seat) Run(own *kernel.Scratch, threads, parts int, do func(s *kernel.Scratch, part int)) {
	t := s.team
	s.loop.open(threads, parts, do)
	t.post(min(t.cpus, threads*t.busyThreads()))
	s.loop.work(own, 0)
	s.loop.close(&s.lookout, t.mayPoll)
}

// ParallelFor calls do(0) to do(n-1), each once, on the caller's thread and those that are free to help. It returns when all calls
// have returned. A call should take some ten microseconds or more.
func (s *Seat) ParallelFor(n int, do func(i int)) {
	t := s.team
	threads := min(n, s.Threads(kernel.Cost(n)*callCost*t.least))
	if threads < 2 || n*callCost <= worthWaking && t.awake() <= t.busyThreads() { // a few calls may be far shorter
		for i := range n {
			do(i)
		}
		return
	}
	s.Run(nil, threads, n, func(_ *kernel.Scratch, i int) { do(i) })
}

// Package team is a work-stealing thread pool. It runs tasks on a fixed number of threads, and idle threads join the parallel
// loops of the running tasks.
//
// A task is long: it computes microbatches. A loop is short: a matrix product, or a pass over a vector. Each task submits its
// loops one at a time through a [Submitter]:
//
//	thread 0   task 0 ──┬─ loop ─┬──┬─ loop ─┬──────┬─ loop ─┬──┤
//	thread 1   task 1 ──────────────────┤           ├─ part ─┤
//	thread 2            └─ part ─┘  └─ part ─┘      └─ part ─┘
//
// The thread that submits a loop works on it too, and takes all unclaimed parts. So it never waits for a thread to wake up or be
// scheduled, only for parts that are in progress. A loop is not split if no thread is idle, or if it is too short.
//
// An idle thread polls briefly before it sleeps: see spinner.
package team

import (
	"cmp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/sys/cores"
)

// Config describes a team.
type Config struct {
	Threads   int         // at least 1, including the caller's
	CPUs      int         // how many threads can run at the same time; 0: as many as this process has, by affinity and cgroup quota
	LeastCost kernel.Cost // minimum cost of each share of a loop on two threads; 0: the default
	NoSpin    bool        // threads never poll, as if there were too few CPUs
}

const (
	// defaultMinCost is about 6 µs. Handing over a part, and moving its operands to another cache, takes 1 to 2 µs.
	defaultMinCost = 1 << 18
	// finerShares divides that cost once a loop is worth sharing. Further threads take their parts at the same time as
	// the second thread, so they add no delay.
	finerShares = defaultMinCost / kernel.LeastPart
	// largeLoop is the number of shares of defaultMinCost above which a loop lasts long enough for a sleeping thread to wake up.
	largeLoop = 16
)

// Team is a set of threads. The first one is the goroutine that calls Tasks.
type Team struct {
	threads []*thread
	cpus    int  // at most len(threads)
	spare   bool // see HasSpareCPU
	mayPoll bool // each thread has a CPU
	least   kernel.Cost

	tasks      *loop        // its parts are the tasks
	submitters []*Submitter // of the tasks, and last that of ParallelFor
	guest      sync.Mutex
	wg         sync.WaitGroup
	linger     atomic.Bool // see Linger
	spread     atomic.Bool // the last call of Tasks had several tasks, or a large loop
	closed     atomic.Bool
	used       atomic.Int32 // submitters that were handed out, counted from the first; idle threads look only at these

	_       linePad
	posted  atomic.Uint64 // counts the events that idle threads wait for
	_       linePad
	missing atomic.Int32 // threads that are still to be woken for them
	asleep  atomic.Int32 // threads
	busy    atomic.Int32 // tasks that have not ended
}

// linePad keeps what different threads write in different cache lines.
type linePad [64]byte

// thread is a member of a team.
type thread struct {
	index   int
	scratch kernel.Scratch
	spinner spinner
	asleep  atomic.Bool   // whoever resets it sends to wake
	wake    chan struct{} // has capacity 1
}

// New starts a team. The caller closes it.
func New(c Config) *Team {
	cpus := cmp.Or(c.CPUs, min(runtime.GOMAXPROCS(0), cores.CPUs()))
	t := &Team{
		cpus: min(cpus, c.Threads), spare: cpus > c.Threads, mayPoll: cpus >= c.Threads && !c.NoSpin,
		least: cmp.Or(c.LeastCost, defaultMinCost), tasks: newLoop(c.Threads),
	}
	shared := &income{awake: t.awake}
	for i := range c.Threads {
		t.threads = append(t.threads, &thread{index: i, spinner: spinner{income: shared}, wake: make(chan struct{}, 1)})
	}
	for range c.Threads + 1 {
		t.submitters = append(t.submitters, &Submitter{team: t, spinner: spinner{income: shared}, loop: newLoop(t.cpus)})
	}
	for _, h := range t.threads[1:] {
		t.wg.Go(func() { t.serve(h, t.closed.Load) })
	}
	return t
}

// Close ends the threads. Loops that are posted later run on their callers alone.
func (t *Team) Close() {
	t.closed.Store(true)
	t.posted.Add(1)
	for _, h := range t.threads { // not by post, whose count misses a thread that is just falling asleep
		t.wakeUp(h)
	}
	t.wg.Wait()
}

// HasSpareCPU reports whether a CPU is left if all threads run.
func (t *Team) HasSpareCPU() bool { return t.spare }

// Linger sets whether threads keep polling while no task runs. This suits a caller that computes continuously. A caller that waits
// for other goroutines between tasks needs the CPUs for those.
func (t *Team) Linger(on bool) { update(&t.linger, on) }

// update sets a flag that seldom changes. An unconditional store would invalidate its cache line for the readers.
func update(flag *atomic.Bool, to bool) {
	if flag.Load() != to {
		flag.Store(to)
	}
}

// Submitter returns the submitter of task i.
func (t *Team) Submitter(i int) *Submitter {
	for used := t.used.Load(); int(used) <= i && !t.used.CompareAndSwap(used, int32(i+1)); {
		used = t.used.Load()
	}
	return t.submitters[i]
}

// Tasks calls do(0) to do(n-1), each on a thread of its own, and returns when all have returned. n is at most the number of threads.
// A task must not wait for another one to begin: a thread that is done takes over from one that is late. Only one goroutine may call
// Tasks at a time.
func (t *Team) Tasks(n int, do func(i int)) {
	caller := t.threads[0]
	update(&t.spread, n > 1)
	t.busy.Store(int32(n))
	if n == 1 {
		do(0)
		t.busy.Store(0)
		return
	}
	t.tasks.open(n, n, func(_ *kernel.Scratch, i int) {
		do(i)
		if t.busy.Add(-1) == 0 {
			t.posted.Add(1)
			t.wakeUp(caller)
		}
	})
	t.post(n)
	t.serve(caller, func() bool { return t.busy.Load() == 0 })
	t.tasks.close(&caller.spinner, t.mayPoll)
}

// ParallelFor is [Submitter.ParallelFor] for goroutines without a submitter. While one of them runs a loop, the others work alone.
func (t *Team) ParallelFor(n int, do func(i int)) {
	if !t.guest.TryLock() {
		for i := range n {
			do(i)
		}
		return
	}
	defer t.guest.Unlock()
	t.submitters[len(t.threads)].ParallelFor(n, do)
}

// serve runs a thread's work loop until done.
func (t *Team) serve(h *thread, done func() bool) {
	for {
		seen := t.posted.Load()
		if done() {
			return
		}
		if t.work(h) {
			h.spinner.found()
		} else if !t.polls() || !h.spinner.poll(func() bool { return t.posted.Load() != seen || !t.polls() }) {
			t.sleep(h, seen)
		}
	}
}

// work takes a task, or else parts of loops. It reports whether there were any.
func (t *Team) work(h *thread) (found bool) {
	if t.tasks.work(&h.scratch, h.index) {
		return true
	}
	lane := (h.index + len(t.threads) - 1) % len(t.threads) // see Submitter.Run
	used := int(t.used.Load())
	for i := range used { // each thread begins with another submitter
		found = t.submitters[(h.index+i)%used].loop.work(&h.scratch, lane) || found
	}
	return t.submitters[len(t.threads)].loop.work(&h.scratch, lane) || found
}

// polls reports whether threads without work may poll for it.
func (t *Team) polls() bool { return t.mayPoll && (t.busy.Load() > 0 || t.linger.Load()) }

// awake returns the number of threads that don't sleep.
func (t *Team) awake() int { return len(t.threads) - int(t.asleep.Load()) }

// sleep returns when the thread is woken, or at once if something was posted since seen.
func (t *Team) sleep(h *thread, seen uint64) {
	t.asleep.Add(1) // first, so that the count is never too low
	h.asleep.Store(true)
	if t.posted.Load() != seen && !t.wakeUp(h) {
		t.missing.Add(1) // the post may have counted this thread as awake while it needed another thread
	}
	h.spinner.sleep(h.wake)
	t.wakeMissing()
}

// post announces work for the given number of threads.
func (t *Team) post(threads int) {
	t.posted.Add(1)
	missing := int32(threads - t.awake())
	if missing <= 0 {
		return
	}
	for was := t.missing.Load(); was < missing && !t.missing.CompareAndSwap(was, missing); { // an earlier post may still need more
		was = t.missing.Load()
	}
	t.wakeMissing()
}

// wakeMissing wakes a few of the threads that a post needs. These wake others in turn, so that the thread with the work
// does not make a system call for each. The threads with the lowest indices come first, and surplus threads stay
// asleep.
func (t *Team) wakeMissing() {
	const few = 2
	for range few {
		if !t.takeMissing() || !slices.ContainsFunc(t.threads, t.wakeUp) {
			return
		}
	}
}

// takeMissing takes the duty to wake one thread, and reports whether any was left.
func (t *Team) takeMissing() bool {
	for n := t.missing.Load(); n > 0; n = t.missing.Load() {
		if t.missing.CompareAndSwap(n, n-1) {
			return true
		}
	}
	return false
}

// wakeUp wakes a thread, and reports whether it was asleep.
func (t *Team) wakeUp(h *thread) bool {
	if !h.asleep.CompareAndSwap(true, false) {
		return false
	}
	t.asleep.Add(-1)
	h.wake <- struct{}{}
	return true
}

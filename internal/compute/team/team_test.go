package team

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// configs have threads that poll, and threads that sleep at once.
var configs = []Config{{Threads: 1}, {Threads: 2, CPUs: 2}, {Threads: 3, CPUs: 2}, {Threads: 8, CPUs: 8}}

// checkLoops runs loops of many lengths, and checks that each has made every call once when it returns.
func checkLoops(t *testing.T, parallelFor func(n int, do func(i int))) {
	for n := range 100 {
		times := make([]int, n)
		parallelFor(n, func(i int) { times[i]++ })
		for i, got := range times {
			if got != 1 {
				t.Errorf("a loop of %d has returned after %d calls for %d", n, got, i)
			}
		}
	}
}

func TestEveryPartIsComputedOnce(t *testing.T) {
	for _, c := range configs {
		team := New(c)
		var guests sync.WaitGroup
		for range 2 {
			guests.Go(func() { checkLoops(t, team.ParallelFor) })
		}
		for tasks := 1; tasks <= c.Threads; tasks++ {
			var ran atomic.Int32
			team.Linger(tasks%2 == 0)
			team.Tasks(tasks, func(i int) {
				checkLoops(t, team.Submitter(i).ParallelFor)
				ran.Add(1)
			})
			if int(ran.Load()) != tasks {
				t.Errorf("%+v: %d of %d tasks have run", c, ran.Load(), tasks)
			}
		}
		guests.Wait()
		team.Close()
		checkLoops(t, team.ParallelFor)
	}
}

// meet returns a function whose calls return when n of them have started.
func meet(n int) func() {
	var all sync.WaitGroup
	all.Add(n)
	return func() {
		all.Done()
		all.Wait()
	}
}

// Tasks may wait for files, so they run at the same time even without CPUs.
func TestEachTaskGetsAThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tasks = 5
		team := New(Config{Threads: tasks, CPUs: 1})
		defer team.Close()
		for round := range 100 {
			var started atomic.Int32
			release := make(chan struct{})
			go team.Tasks(tasks, func(int) {
				started.Add(1)
				<-release
			})
			synctest.Wait()
			if got := started.Load(); got != tasks {
				t.Errorf("round %d: %d of %d tasks run at the same time", round, got, tasks)
			}
			close(release)
			synctest.Wait()
		}
	})
}

func TestThreadsWhoseTasksHaveEndedHelp(t *testing.T) {
	const threads, large = 4, 1 << 40
	team := New(Config{Threads: threads, CPUs: threads})
	defer team.Close()
	for last := range threads {
		asked := meet(threads)
		team.Tasks(threads, func(i int) {
			submitter := team.Submitter(i)
			if got := submitter.Threads(large); got != 1 {
				t.Errorf("%d threads for a loop while all have tasks", got)
			}
			asked()
			if i != last {
				return
			}
			for submitter.Threads(large) < threads {
				runtime.Gosched()
			}
			var scratches sync.Map
			arrive := meet(threads)
			submitter.Run(new(kernel.Scratch), threads, threads, func(s *kernel.Scratch, _ int) {
				if _, used := scratches.LoadOrStore(s, true); used {
					t.Error("two threads have the same scratch memory")
				}
				arrive()
			})
		})
	}
}

func TestALoopGetsNoMoreThreadsThanCPUsOrWork(t *testing.T) {
	team := New(Config{Threads: 32, CPUs: 32})
	defer team.Close()
	team.Linger(true)
	for i, c := range []struct{ shares, want int }{{largeLoop - 1, 1}, {largeLoop, 32}, {1000, 32}, {3, 12}, {1, 1}} {
		if got := team.Submitter(0).Threads(kernel.Cost(c.shares) * defaultMinCost); got != c.want {
			t.Errorf("loop %d, of %d shares, gets %d threads, want %d", i, c.shares, got, c.want)
		}
	}
	crowded := New(Config{Threads: 64, CPUs: 2})
	defer crowded.Close()
	if got := crowded.Submitter(0).Threads(1000 * defaultMinCost); got != 2 {
		t.Errorf("a loop gets %d threads on 2 CPUs", got)
	}
}

func TestThreadsWithoutWorkFallAsleep(t *testing.T) {
	team := New(Config{Threads: 4, CPUs: 4})
	defer team.Close()
	team.Linger(true)
	checkLoops(t, team.ParallelFor)
	for giveUp := time.Now().Add(time.Minute); team.awake() > 1; runtime.Gosched() { // a thread polls for some milliseconds
		if time.Now().After(giveUp) {
			t.Fatalf("%d threads still poll for work", team.awake()-1)
		}
	}
}

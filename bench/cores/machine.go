package cores

import (
	"cmp"
	"errors"
	"maps"
	"path"
	"regexp"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/team"
)

// machine is a step.Helpers that divides loops as a real team does, and times their parts one after another.
type machine struct {
	policy  *team.Team // only decides how many threads a loop gets
	scratch kernel.Scratch
	trace   trace
	best    trace     // see repeat
	last    time.Time // the end of the last time in trace
}

func newMachine(cores int) *machine {
	m := &machine{policy: team.New(team.Config{Threads: cores, CPUs: cores})}
	m.policy.Linger(true)
	return m
}

func (m *machine) close() { m.policy.Close() }

// lap returns the time since the last call.
func (m *machine) lap() time.Duration {
	before := m.last
	m.last = time.Now()
	return m.last.Sub(before)
}

// name returns the name of the next loop. Looking it up evicts the code from the caches, so a repetition reuses the
// name from an earlier repetition.
func (m *machine) name(prefix string) string {
	if m.best != nil {
		return m.best[min(len(m.trace), len(m.best)-1)].name
	}
	return prefix + caller()
}

// endSerial records the time since the last loop, or since the last call of Threads.
func (m *machine) endSerial() {
	took := m.lap()
	m.trace = append(m.trace, loop{m.name("one thread, before "), 1, []time.Duration{took}})
}

// Threads implements kernel.Team.
func (m *machine) Threads(cost kernel.Cost) int {
	m.endSerial()
	defer m.lap()
	return m.policy.Submitter(0).Threads(cost)
}

// Run implements kernel.Team.
func (m *machine) Run(_ *kernel.Scratch, threads, parts int, do func(s *kernel.Scratch, part int)) {
	m.endSerial()
	l := loop{m.name(""), threads, make([]time.Duration, parts)}
	m.trace = append(m.trace, l)
	m.lap()
	for i := range l.parts {
		do(&m.scratch, i)
		l.parts[i] = m.lap()
	}
}

var dividers = regexp.MustCompile(
	`bench/cores\.|\.([Ss]hare\w*|Dynamic|[Tt]hreads|splitsInHalves|division|divide|pass|apply2?|inPieces)(\[|$)`,
)

// caller returns the name of the function that has begun the current loop.
func caller() string {
	var stack [12]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack[:])])
	for {
		if f, more := frames.Next(); !more || !dividers.MatchString(f.Function) {
			return path.Base(f.Function)
		}
	}
}

// ParallelFor implements step.Helpers.
func (m *machine) ParallelFor(n int, do func(i int)) {
	if threads := min(n, m.policy.Submitter(0).Free()); threads > 1 {
		m.Run(nil, threads, n, func(_ *kernel.Scratch, i int) { do(i) })
		return
	}
	for i := range n {
		do(i)
	}
}

// repeat calls f on the machine, and keeps the shortest time of each piece in all calls that count. A loop lasts as
// long as its slowest part, so single interruptions by the operating system would decide the result otherwise.
func (m *machine) repeat(f func() error, counts bool) error {
	m.trace = make(trace, 0, len(m.best))
	m.lap()
	if err := f(); err != nil {
		return err
	}
	m.endSerial()
	switch {
	case !counts:
	case m.best == nil:
		m.best = m.trace
	case !m.best.keepShorter(m.trace):
		return errors.New("two repetitions have different loops")
	}
	return nil
}

// trace holds the times of a computation.
type trace []loop

// loop is a parallel loop or, if it has one thread, the serial code between two loops.
type loop struct {
	name    string
	threads int
	parts   []time.Duration
}

// keepShorter reduces each time to that in another trace, and reports whether both have the same pieces.
func (t trace) keepShorter(other trace) bool {
	return slices.EqualFunc(t, other, func(a, b loop) bool {
		for i := range min(len(a.parts), len(b.parts)) {
			a.parts[i] = min(a.parts[i], b.parts[i])
		}
		return len(a.parts) == len(b.parts)
	})
}

// phase returns the sums of the trace, if handing over a part takes the given time.
func (t trace) phase(handover time.Duration) Phase {
	p, byName := Phase{}, map[string]Loop{}
	for _, l := range t {
		took, work, s := makespan(l.parts, l.threads, handover), sum(l.parts), byName[l.name]
		if l.threads == 1 {
			took, p.Serial = work, p.Serial+work
		}
		byName[l.name] = Loop{l.name, s.Count + 1, s.Parts + len(l.parts), s.Work + work, s.OnCores + took}
		p.OnCores, p.Work = p.OnCores+took, p.Work+work
	}
	p.Loops = slices.SortedFunc(maps.Values(byName), func(a, b Loop) int { return cmp.Compare(b.OnCores, a.OnCores) })
	return p
}

func sum(times []time.Duration) (all time.Duration) {
	for _, t := range times {
		all += t
	}
	return all
}

// makespan returns the time of a loop's parts on some threads. As in package team, each thread has a range of parts,
// and then steals the last parts of other threads. Its own range costs one handover, and so does each part that it
// steals.
func makespan(parts []time.Duration, threads int, handover time.Duration) time.Duration {
	lanes, busyUntil := make([][]time.Duration, threads), slices.Repeat([]time.Duration{handover}, threads)
	for i := range lanes {
		lanes[i] = parts[len(parts)*i/threads : len(parts)*(i+1)/threads]
	}
	for range parts {
		free := slices.Index(busyUntil, slices.Min(busyUntil))
		from := free
		for len(lanes[from]) == 0 {
			from = (from + 1) % threads
		}
		if lane := lanes[from]; from == free {
			busyUntil[free], lanes[from] = busyUntil[free]+lane[0], lane[1:]
		} else {
			busyUntil[free], lanes[from] = busyUntil[free]+handover+lane[len(lane)-1], lane[:len(lane)-1]
		}
	}
	return slices.Max(busyUntil)
}

// measureHandover returns the median time of a loop in which a second thread takes a part without work: from posting the loop until the
// first thread has seen it end.
func measureHandover() time.Duration {
	two := team.New(team.Config{Threads: 2})
	defer two.Close()
	two.Linger(true)
	times := make([]time.Duration, 20000)
	var arrived atomic.Int32
	meet := func(*kernel.Scratch, int) {
		for arrived.Add(1); arrived.Load() < 2; {
		}
	}
	for i := range times {
		arrived.Store(0)
		began := time.Now()
		two.Submitter(0).Run(nil, 2, 2, meet)
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

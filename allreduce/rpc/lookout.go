package rpc

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

// While an op waits for peers that share memory with this member, the group looks at their mailboxes for a short time before it
// sleeps: waking a process takes as long as the all-reduce of a small network. Between two ops that follow each other closely it
// looks at nothing, but its peers may use the mailboxes all the same, since it will read them soon.
const (
	// lookFor is how long a group looks in vain.
	lookFor = 200 * time.Microsecond
	// shortStep is the greatest time from op to op in which messages may lie in a mailbox.
	shortStep = 3 * time.Millisecond
	// disturbance is a time for which another thread has had the CPU. It shows that there are more busy threads than CPUs: then
	// a group that looks keeps others from their work.
	disturbance = 100 * time.Microsecond
	// After a disturbance, the group sleeps at once in the next leastSkipped ops, and in twice as many each time, up to mostSkipped.
	leastSkipped, mostSkipped = 16, 1024
)

// lookout reads the mailboxes of a group, on a goroutine of its own.
type lookout struct {
	g       *Group
	links   []*link       // with shared memory; guarded by the group's lock
	waiting atomic.Bool   // for peers: the op in progress has all of this member's part, or a link is being measured
	due     chan struct{} // holds a token if the mailboxes should be read
	single  bool          // only one goroutine of this process runs at a time

	// The rest belongs to the goroutine.
	since   int64 // when it last ended to wait for an op
	skip    int   // ops in which the group sleeps at once
	skipped int   // skip after the last disturbance
}

func newLookout(g *Group) *lookout {
	return &lookout{g: g, due: make(chan struct{}, 1), single: runtime.GOMAXPROCS(0) == 1}
}

// add adds a link with shared memory. The group's lock is held.
func (o *lookout) add(l *link) {
	l.memory.attend(called)
	if o.links = append(o.links, l); len(o.links) == 1 {
		o.g.tasks.Add(1)
		go o.run()
	}
}

// update is called after each change of the group's machine, with the group's lock held.
func (o *lookout) update() {
	if len(o.links) == 0 {
		return
	}
	waits := o.g.machine.Waiting() || slices.ContainsFunc(o.links, func(l *link) bool { return l.measurement.started != 0 })
	if o.waiting.Swap(waits) != waits && waits {
		o.wake()
	}
}

// check makes the goroutine read messages that have been left in a mailbox. The group's lock is held.
func (o *lookout) check() {
	for _, l := range o.links {
		if l.memory.hasMail() {
			o.wake()
		}
	}
}

// end is called before the memory is freed, with the group's lock held.
func (o *lookout) end() { o.links = nil }

func (o *lookout) wake() {
	select {
	case o.due <- struct{}{}:
	default:
	}
}

func (o *lookout) run() {
	defer o.g.tasks.Done()
	var links []*link
	for {
		select {
		case <-o.due:
		case <-o.g.ending:
			return
		}
		o.g.locked(func() { links = append(links[:0], o.links...) })
		if o.skip > 0 {
			o.skip--
		} else if o.watch(links) {
			continue
		}
		attend(links, called)
		readMail(links) // what a peer has posted before it could see that
	}
}

// watch reads the mailboxes until the op is complete. It returns false if peers should wake this member from now on.
func (o *lookout) watch(links []*link) bool {
	attend(links, soon)
	readMail(links)
	for last := o.g.activity.now(); o.waiting.Load() && !isClosed(o.g.ending); {
		if readMail(links) {
			last = o.g.activity.now()
			continue
		}
		if o.single {
			runtime.Gosched()
		}
		begun := o.g.activity.now()
		yieldCPU()
		switch now := o.g.activity.now(); {
		case now-begun > int64(disturbance):
			o.skipped = min(max(2*o.skipped, leastSkipped), mostSkipped)
			o.skip = o.skipped
			return false
		case now-last > int64(lookFor):
			return false
		}
	}
	before := o.since
	o.since = o.g.activity.now()
	o.skipped /= 2
	return o.since-before < int64(shortStep)
}

// attend tells the peers how this member reads their mailboxes.
func attend(links []*link, a attention) {
	for _, l := range links {
		l.memory.attend(a)
	}
}

// readMail processes the messages in all mailboxes, and reports whether there were any.
func readMail(links []*link) (some bool) {
	for _, l := range links {
		if l.memory.hasMail() {
			some = l.readMail() || some
		}
	}
	return some
}

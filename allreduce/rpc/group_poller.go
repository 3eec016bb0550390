package rpc

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/samehost"
)

// While an op waits for peers that share memory with this member, the group polls their mailboxes briefly before it sleeps:
// waking a process takes as long as the all-reduce of a small model. The group does not poll between two closely spaced ops,
// but its peers may still post without waking it, since it will read the mailboxes soon.
const (
	// pollTimeout is how long a group polls without receiving anything.
	pollTimeout = 200 * time.Microsecond
	// shortStep is the maximum interval between ops during which messages may stay unread.
	shortStep = 3 * time.Millisecond
	// preemption is how long another thread must have held the CPU to indicate oversubscription. Polling would then delay other work.
	preemption = 100 * time.Microsecond
	// After a preemption, the group skips polling for minSkipped ops, and for twice as many each time, up to maxSkipped.
	minSkipped, maxSkipped = 16, 1024
)

// poller reads the mailboxes of a group, on a goroutine of its own.
type poller struct {
	g       *Group
	links   []*link       // with shared memory; guarded by the group's lock
	waiting atomic.Bool   // for peers: this member has contributed all its input to the current op, or a link is being measured
	due     notify.Signal // the mailboxes should be read
	single  bool          // only one goroutine of this process runs at a time

	// The rest belongs to the goroutine.
	since   int64 // when it last stopped waiting for an op
	skip    int   // remaining ops without polling
	skipped int   // skip after the last preemption
}

func newPoller(g *Group) *poller {
	return &poller{g: g, due: notify.NewSignal(), single: runtime.GOMAXPROCS(0) == 1}
}

// add adds a link with shared memory. The group's lock is held.
func (p *poller) add(l *link) {
	l.memory.SetMode(samehost.OnWake)
	if p.links = append(p.links, l); len(p.links) == 1 {
		p.g.tasks.Add(1)
		go p.run()
	}
}

// update is called after each change of the group's machine, with the group's lock held.
func (p *poller) update() {
	if len(p.links) == 0 {
		return
	}
	waits := p.g.machine.Waiting() || slices.ContainsFunc(p.links, func(l *link) bool { return !l.measurement.started.IsZero() })
	if p.waiting.Swap(waits) != waits && waits {
		p.due.Send()
	}
}

// check makes the goroutine read messages that have been left in a mailbox. The group's lock is held.
func (p *poller) check() {
	for _, l := range p.links {
		if l.memory.HasMail() {
			p.due.Send()
		}
	}
}

// end is called before the memory is freed, with the group's lock held.
func (p *poller) end() { p.links = nil }

func (p *poller) run() {
	defer p.g.tasks.Done()
	var links []*link
	for {
		select {
		case <-p.due:
		case <-p.g.ending:
			return
		}
		p.g.locked(func() { links = append(links[:0], p.links...) })
		if p.skip > 0 {
			p.skip--
		} else if p.poll(links) {
			continue
		}
		setReadMode(links, samehost.OnWake)
		readMail(links) // messages posted before the peer saw the new mode
	}
}

// poll reads the mailboxes until the op is complete. It returns false if peers should wake this member from now on.
func (p *poller) poll(links []*link) bool {
	setReadMode(links, samehost.Polling)
	readMail(links)
	for last := p.g.activity.now(); p.waiting.Load() && !notify.Closed(p.g.ending); {
		if readMail(links) {
			last = p.g.activity.now()
			continue
		}
		if p.single {
			runtime.Gosched()
		}
		start := p.g.activity.now()
		samehost.Yield()
		switch now := p.g.activity.now(); {
		case now-start > int64(preemption):
			p.skipped = min(max(2*p.skipped, minSkipped), maxSkipped)
			p.skip = p.skipped
			return false
		case now-last > int64(pollTimeout):
			return false
		}
	}
	before := p.since
	p.since = p.g.activity.now()
	p.skipped /= 2
	return p.since-before < int64(shortStep)
}

// setReadMode tells the peers how this member reads their mailboxes.
func setReadMode(links []*link, a samehost.ReadMode) {
	for _, l := range links {
		l.memory.SetMode(a)
	}
}

// readMail processes the messages in all mailboxes, and reports whether there were any.
func readMail(links []*link) (some bool) {
	for _, l := range links {
		some = l.readMail() || some
	}
	return some
}

package view

import "time"

type phase int

const (
	idle     phase = iota // no group; the state is consistent
	running               // a group is installed
	stopping              // a group is installed and was asked to end
)

func (p phase) String() string { return [...]string{"idle", "running", "stopping"}[p] }

// local is what all roles of a machine share: this node, its clock, its group, and the effects so far.
type local struct {
	cfg     Config   // constant
	me      Node     // constant
	self    Fact     // goes with every message; gossip has it as of the last announce
	effects []Effect // since the last Take

	now        time.Time // the machine's own clock; only Machine.advance moves it, and never back
	callerTime time.Time // the time that came with the last event

	phase   phase // see the package comment; last is not nil unless it is idle
	last    *View // the newest view that was installed; nil before the first, on standby, and when others continued without this node
	stoodBy bool  // this node has left a view for standby; never cleared
	final   bool  // no step follows the state of this node; whether all members have confirmed it is another question: see Machine.End

	admitted bool // see Machine.Admitted; never cleared

	generation     uint64 // of the newest proposal that was accepted or heard of; never decreases
	generationName Name   // its view, if this node accepted it; else zero

	waitingFor    string    // why no view is proposed; "" if nothing is missing
	waitingSince  time.Time // when waitFor last changed it from or to ""
	waitingLogged bool      // a Note has reported the reason since then

	unannounced  int   // calls of Measured since it last announced
	toldOverload uint8 // the Fact.Overload that was announced early; at most self.Overload
}

func (l *local) emit(e Effect) { l.effects = append(l.effects, e) }

func (l *local) announce() { l.emit(Announce{l.self}) }

func (l *local) send(to Node, addr string, msg Msg) {
	msg.From = l.self
	l.emit(Send{to, addr, msg})
}

func (l *local) since(t time.Time) time.Duration { return l.now.Sub(t) }

// runningView returns the view whose group is installed, or nil.
func (l *local) runningView() *View {
	if l.phase == idle {
		return nil
	}
	return l.last
}

// inGroup reports whether n is a member of the running view.
func (l *local) inGroup(n Node) bool { return l.phase != idle && l.last.Rank(n) >= 0 }

// hasTrained reports whether this node is or was a member, and so waits for no other node before a view.
func (l *local) hasTrained() bool { return l.last != nil || l.stoodBy }

// endGroup asks training to end the running group after the current step.
func (l *local) endGroup(reason string) {
	if l.phase == running {
		l.phase = stopping
		l.emit(Boundary{reason})
	}
}

// halt ends the running group at once.
func (l *local) halt(cause Cause) {
	l.phase = stopping
	l.emit(Halt{cause})
}

func (l *local) hearGeneration(g uint64) {
	if g > l.generation {
		l.generation, l.generationName = g, Name{}
	}
}

// shortWait is a reason to wait that is not worth a log line.
const shortWait = "a moment"

// ForOthers is the reason to wait until Ready. Gossip knows more about it, so the caller logs it.
const ForOthers = "another node to answer"

// waitFor notes what a view is waiting for, "" for nothing, and logs it once if that lasts.
func (l *local) waitFor(reason string) {
	if (reason == "") != (l.waitingFor == "") || l.waitingSince.IsZero() {
		l.waitingSince, l.waitingLogged = l.now, false
	}
	l.waitingFor = reason
	notable := reason != "" && reason != shortWait && reason != ForOthers
	if notable && !l.waitingLogged && l.since(l.waitingSince) >= 2*time.Second {
		l.waitingLogged = true
		l.emit(Note{"waiting", l.me, "waiting for " + reason})
	}
}

// A node that exchanges messages with n others repeats its own so slowly that it need not hear more than 5000 of them a
// second, nor send more than half of what a link of 1 Gbit/s carries. Up to 1000 nodes Retry is longer than that.
const (
	timePerAnswer   = 200 * time.Microsecond
	repeatPerSecond = 60_000_000 // bytes
)

// pace is the time between two repetitions of a message to n nodes, or of n nodes to one.
func (l *local) pace(n int) time.Duration { return max(l.cfg.Retry, time.Duration(n)*timePerAnswer) }

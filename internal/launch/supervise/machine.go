package supervise

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

// Policy says which nodes are restarted, and how long they may take to leave.
type Policy struct {
	// MaxRestarts is as for [Deaths.Add].
	MaxRestarts int
	// LeaveGrace is the time between SIGTERM and SIGKILL. Default: 30 s for Leave, and 10 minutes for Interrupt,
	// after which the last node may have to write and upload a checkpoint of gigabytes.
	LeaveGrace time.Duration
	// Permanent lists the exit statuses after which a restart would fail in the same way.
	Permanent []int
}

// The restart policy of all processes that dlnode supervises.
const (
	DefaultRestarts = 5                      // unless the user can choose
	firstBackoff    = 250 * time.Millisecond // doubles with each death
	maxBackoff      = 10 * time.Second
	forgetAfter     = time.Hour // a process that has run for so long has saved its progress, and is in no crash loop
)

// Deaths counts the recent deaths of a process that is restarted.
type Deaths int

// Add counts the death of a process that has run for some time, and returns the wait before its restart. again is false
// if it was restarted maxRestarts times already since it last ran for forgetAfter.
func (d *Deaths) Add(ran time.Duration, maxRestarts int) (wait time.Duration, again bool) {
	if ran >= forgetAfter {
		*d = 0
	}
	*d++
	return min(firstBackoff<<min(*d-1, 16), maxBackoff), int(*d) <= maxRestarts
}

// Exit is how a process ended.
type Exit struct {
	Status int    // exit status, if it was not ended by a signal
	Signal string // signal that ended it, such as "killed"; "" for none
	Err    error  // why it could not be started; nil if it was

	OutOfMemory bool // the signal came from the system, which had run out of memory
}

// Killed reports whether the process ended by SIGKILL.
func (e Exit) Killed() bool { return e.Signal == "killed" }

// Crashed reports whether the process ended as the Go runtime does after a panic or a failed allocation. Its log has the cause.
func (e Exit) Crashed() bool { return e.Signal == "aborted" }

// OK reports whether the process ended with status 0.
func (e Exit) OK() bool { return e == Exit{} }

func (e Exit) String() string {
	switch {
	case e.Err != nil:
		return "could not be started: " + e.Err.Error()
	case e.OutOfMemory:
		return "was killed by the system: out of memory ('dlnode job show --summary JOB' shows what a node needs)"
	case e.Crashed():
		return "crashed"
	case e.Signal != "":
		return "ended by signal: " + e.Signal
	}
	return fmt.Sprintf("exited with status %d", e.Status)
}

// Kind is the kind of an event.
type Kind int

// Kinds of events.
const (
	Started Kind = iota
	Exited       // the process has ended
	Leaving      // the node was asked to leave
	Killing      // the node is killed, because it did not leave in time or Interrupt was called again
	Failed       // something could not be done, see Err
)

// Outcome is the state of a node.
type Outcome int

// States of a node.
const (
	Running  Outcome = iota // or waiting for its restart
	Finished                // exited with status 0: the job is finished
	Left                    // ended after it was asked to leave
	Lost                    // died, and is not restarted
)

func (o Outcome) String() string {
	return [...]string{"running", "finished", "left", "lost"}[o]
}

// Event is an event of a node. Fields that don't apply to its Kind are zero.
type Event struct {
	Kind    Kind
	ID      string
	PID     int           // of its process
	Attempt int           // which start this is, from 1
	Exit    Exit          // of Exited
	Cause   string        // of Exited: what the node said about its end, if its owner knows
	Outcome Outcome       // of Exited
	Wait    time.Duration // of Exited with Running: until the restart
	Reason  string        // of Exited with Lost: why there is no restart
	Err     error         // of Failed
}

// String describes the event in a line.
func (e Event) String() string {
	switch e.Kind {
	case Started:
		if e.Attempt > 1 {
			return fmt.Sprintf("%s restarted as process %d (start %d)", e.ID, e.PID, e.Attempt)
		}
		return fmt.Sprintf("%s started as process %d", e.ID, e.PID)
	case Leaving:
		return e.ID + " was asked to leave"
	case Killing:
		return "killing " + e.ID
	case Failed:
		return fmt.Sprintf("%s: %v", e.ID, e.Err)
	}
	exit := e.Exit.String()
	if e.Cause != "" {
		exit += " (" + e.Cause + ")"
	}
	switch e.Outcome {
	case Running:
		return fmt.Sprintf("%s %s; restarting it in %v", e.ID, exit, e.Wait)
	case Lost:
		return fmt.Sprintf("%s %s; not restarting it: %s", e.ID, exit, e.Reason)
	}
	return fmt.Sprintf("%s %v: %s", e.ID, e.Exit, e.Outcome)
}

// machine decides what to do with the nodes. It is pure: the time is an argument, and take returns the
// effects to carry out.
type machine struct {
	policy   Policy
	nodes    []*node // in the order they were added
	effects  []effect
	finished bool // a node has finished the job
	asked    int  // calls of interrupt
}

// node is a node with all its processes.
type node struct {
	id       string
	outcome  Outcome
	starts   int // number of processes so far
	pid      int // of the newest process
	alive    bool
	since    time.Time // when the newest process was started
	deaths   Deaths
	again    time.Time // when to restart it, if it is Running and not alive
	leaving  bool      // it was asked to leave or killed, and is not restarted
	deadline time.Time // when to kill it, if it is leaving; zero for never
	spared   bool      // the default LeaveGrace does not apply to the newest process
	last     Exit      // of the newest process that ended
}

type verb int

const (
	start verb = iota
	terminate
	kill
	report
)

// effect is something for the Supervisor to do.
type effect struct {
	verb    verb
	id      string
	attempt int   // of start
	event   Event // of report
}

func newMachine(p Policy) *machine { return &machine{policy: p} }

// take returns the effects since its last call.
func (m *machine) take() []effect {
	e := m.effects
	m.effects = nil
	return e
}

func (m *machine) do(v verb, n *node) {
	m.effects = append(m.effects, effect{verb: v, id: n.id, attempt: n.starts})
}

func (m *machine) report(e Event) {
	m.effects = append(m.effects, effect{verb: report, id: e.ID, event: e})
}

func (m *machine) node(id string) *node {
	i := slices.IndexFunc(m.nodes, func(n *node) bool { return n.id == id })
	if i < 0 {
		panic("supervise: no node " + id)
	}
	return m.nodes[i]
}

// add adds a node and starts it, unless all others were asked to leave or have ended.
func (m *machine) add(now time.Time, id string) {
	n := &node{id: id}
	late := m.asked > 0 || len(m.nodes) > 0 && m.over()
	m.nodes = append(m.nodes, n)
	if late {
		n.outcome = Left
		return
	}
	m.start(now, n)
}

func (m *machine) start(now time.Time, n *node) {
	n.starts++
	n.spared = false
	n.alive, n.since, n.again = true, now, time.Time{}
	m.do(start, n)
}

// started is called when the process of a node runs.
func (m *machine) started(id string, pid int) {
	n := m.node(id)
	n.pid = pid
	m.report(Event{Kind: Started, ID: id, PID: pid, Attempt: n.starts})
}

// failed is called when something could not be done.
func (m *machine) failed(id string, err error) {
	m.report(Event{Kind: Failed, ID: id, PID: m.node(id).pid, Err: err})
}

// exited is called when a process has ended. It decides whether to restart the node.
func (m *machine) exited(now time.Time, id string, exit Exit) {
	n := m.node(id)
	n.alive, n.last, n.deadline = false, exit, time.Time{}
	e := Event{Kind: Exited, ID: id, PID: n.pid, Attempt: n.starts, Exit: exit}
	wait, again := n.deaths.Add(now.Sub(n.since), m.policy.MaxRestarts)
	switch reason := m.whyNot(exit, again); {
	case n.leaving:
		n.outcome = Left
	case exit.OK():
		n.outcome = Finished
	case reason != "":
		n.outcome, e.Reason = Lost, reason
	default:
		e.Wait, n.again = wait, now.Add(wait)
	}
	e.Outcome = n.outcome
	m.report(e)
	if n.outcome == Finished {
		m.finish()
	}
}

// whyNot returns why a node is not restarted, "" if it is.
func (m *machine) whyNot(exit Exit, again bool) string {
	switch {
	case m.finished:
		return "the job is finished"
	case exit.Err == nil && exit.Signal == "" && slices.Contains(m.policy.Permanent, exit.Status):
		return "it would fail again in the same way"
	case m.policy.MaxRestarts == 0:
		return "restarts are disabled"
	case !again:
		return fmt.Sprintf("it was restarted %d times already", m.policy.MaxRestarts)
	}
	return ""
}

// finish cancels the restarts that are due later.
func (m *machine) finish() {
	m.finished = true
	for _, n := range m.nodes {
		if n.outcome == Running && !n.alive {
			n.outcome = Lost
			m.report(Event{Kind: Exited, ID: n.id, PID: n.pid, Attempt: n.starts, Exit: n.last, Outcome: Lost, Reason: "the job is finished"})
		}
	}
}

// leave asks a node to leave.
func (m *machine) leave(now time.Time, id string) { m.terminate(now, id, 30*time.Second) }

// terminate asks a node to leave within Policy.LeaveGrace, whose default is grace.
func (m *machine) terminate(now time.Time, id string, grace time.Duration) {
	n := m.node(id)
	if n.outcome != Running || n.leaving {
		return
	}
	n.leaving = true
	if !n.alive {
		n.outcome = Left
		return
	}
	n.deadline = now.Add(cmp.Or(m.policy.LeaveGrace, grace))
	m.do(terminate, n)
	m.report(Event{Kind: Leaving, ID: id, PID: n.pid})
}

// spare lets the process of a node take any time to leave, unless the policy has a LeaveGrace.
func (m *machine) spare(id string) { m.node(id).spared = m.policy.LeaveGrace == 0 }

// interrupt asks all nodes to leave, and kills them when it is called again.
func (m *machine) interrupt(now time.Time) {
	if m.asked++; m.asked > 1 {
		m.killAll()
		return
	}
	for _, n := range m.nodes {
		m.terminate(now, n.id, 10*time.Minute)
	}
}

// killAll kills all nodes.
func (m *machine) killAll() {
	m.asked = max(m.asked, 1)
	for _, n := range m.nodes {
		switch {
		case n.alive:
			m.kill(n)
		case n.outcome == Running:
			n.outcome = Left
		}
	}
}

func (m *machine) kill(n *node) {
	n.leaving, n.deadline = true, time.Time{}
	m.do(kill, n)
	m.report(Event{Kind: Killing, ID: n.id, PID: n.pid})
}

// tick does what is due: restarts, and kills of nodes that did not leave in time.
func (m *machine) tick(now time.Time) {
	for _, n := range m.nodes {
		switch at, ok := n.due(); {
		case !ok || now.Before(at):
		case n.alive:
			m.kill(n)
		default:
			m.start(now, n)
		}
	}
}

// due returns when tick has something to do for a node.
func (n *node) due() (time.Time, bool) {
	if n.alive {
		return n.deadline, !n.deadline.IsZero() && !n.spared
	}
	return n.again, n.outcome == Running
}

// next returns when tick has something to do; ok is false if it never has.
func (m *machine) next() (at time.Time, ok bool) {
	for _, n := range m.nodes {
		if t, due := n.due(); due && (!ok || t.Before(at)) {
			at, ok = t, true
		}
	}
	return at, ok
}

// over reports whether all nodes have ended for good.
func (m *machine) over() bool {
	return !slices.ContainsFunc(m.nodes, func(n *node) bool { return n.outcome == Running })
}

// Report says how a node ended.
type Report struct {
	ID      string
	Outcome Outcome
	Starts  int    // how many processes it had
	Last    Exit   // how the last of them ended
	Log     string // path of its log
}

// reports returns the reports of all nodes, in the order in which they were added.
func (m *machine) reports(logDir string) (all []Report) {
	for _, n := range m.nodes {
		all = append(all, Report{n.id, n.outcome, n.starts, n.last, filepath.Join(logDir, n.id+".log")})
	}
	return all
}

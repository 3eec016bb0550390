package fleet

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// idle matches the shares of a view in which a node has no work.
var idle = regexp.MustCompile(` 0(,|$)`)

// hidden lists the events that are a normal part of every run.
var hidden = []report.EventKind{report.EventViewRejected, report.EventStandbySync, report.EventCheckpoint}

// Output merges what all nodes report into one sequence of lines:
//
//   - The end of an epoch is shown once, by the first report.
//   - Progress comes from one node, the reporter. Another node takes over when the reporter dies, is
//     silent, or leaves the view.
//   - An event that several nodes report is shown once. An event that concerns a single node gets
//     its name.
//   - A generation starts with the event that says why. A vague one ("generation 4: 4 nodes start
//     with step 812") is held back for a moment, in case another node reports a better one.
//
// Output is pure: the time is an argument, and Take returns what to show.
type Output struct {
	nodes    map[string]*nodeOutput
	reporter string
	epoch    int    // the last whose end was shown
	batch    uint64 // the state version after the last batch whose log was shown
	seen     map[eventKey]bool
	opened   map[uint64]bool // generations whose first line was shown
	held     *train.Event    // a vague opening that is held back
	heldAt   time.Time
	leaving  bool // the shutdown message was shown
	out      []Shown
}

// Shown is one item of output: a line of text, a progress report, the end of an epoch, or the logs of batches.
type Shown struct {
	Text     string
	Progress *train.Progress
	Epoch    *train.EpochEnd
	Batches  *report.BatchLogs

	event train.Event // from which Text comes, if any
}

// SendTo passes the item to a stream.
func (s Shown) SendTo(stream Stream) {
	if s.Text == "" {
		stream.Line(train.Line{Progress: s.Progress, Epoch: s.Epoch, Batches: s.Batches})
		return
	}
	s.event.Text = s.Text
	stream.Event(s.event)
}

// nodeOutput is what the newest process of a node has reported.
type nodeOutput struct {
	alive  bool
	killed bool      // by Kill, which has shown it
	heard  time.Time // of its last line
	world  int       // nodes in its view
	result *train.Result

	reports bool // its last progress is before the last step, so more is due
	named   bool // Unheard has returned it since its last line
}

// eventKey is equal for the reports that several nodes make of one event.
type eventKey struct {
	kind       string
	generation uint64
	node       string
	step       uint64
	text       string
}

const (
	// reporterTimeout is how long the reporter may be silent before another node takes over.
	reporterTimeout = 1500 * time.Millisecond
	// holdFor is how long a vague opening is held back.
	holdFor = 300 * time.Millisecond
)

// NewOutput returns an Output that knows no node.
func NewOutput() *Output {
	return &Output{nodes: map[string]*nodeOutput{}, seen: map[eventKey]bool{}, opened: map[uint64]bool{}}
}

// Take returns what has to be shown since the last call.
func (o *Output) Take() []Shown {
	out := o.out
	o.out = nil
	return out
}

// Print shows a line.
func (o *Output) Print(format string, args ...any) {
	o.out = append(o.out, Shown{Text: fmt.Sprintf(format, args...)})
}

func (o *Output) printEvent(e train.Event) { o.out = append(o.out, Shown{Text: e.Text, event: e}) }

// Result returns the result that a node's newest process has reported, or nil.
func (o *Output) Result(id string) *train.Result {
	if n := o.nodes[id]; n != nil {
		return n.result
	}
	return nil
}

// Killed notes that a node is being killed on purpose. Its end is not shown.
func (o *Output) Killed(id string) { o.node(id).killed = true }

func (o *Output) node(id string) *nodeOutput {
	if o.nodes[id] == nil {
		o.nodes[id] = &nodeOutput{}
	}
	return o.nodes[id]
}

// Line handles a line of a node's standard output, and returns it decoded.
func (o *Output) Line(now time.Time, id string, line []byte) (l train.Line) {
	if err := json.Unmarshal(line, &l); err != nil {
		o.Print("%s: %s", id, line)
		return train.Line{}
	}
	o.Report(now, id, l)
	return l
}

// Silent notes that a node's lines no longer arrive, although it may be running.
func (o *Output) Silent(id string) { o.node(id).alive = false }

// silenceLimit is how long a node may report nothing before it is named. Nodes also report during a long step.
const silenceLimit = 30 * time.Second

// Unheard returns a warning for each running node that has fallen silent since the last call.
func (o *Output) Unheard(now time.Time) (warnings []string) {
	for _, id := range slices.Sorted(maps.Keys(o.nodes)) {
		n := o.nodes[id]
		if due := n.alive && n.reports && n.result == nil; due && !n.named && now.Sub(n.heard) >= silenceLimit {
			n.named = true
			warnings = append(warnings, fmt.Sprintf("%s has not reported for %s", id, silenceLimit))
		}
	}
	return warnings
}

// Report handles a decoded line.
func (o *Output) Report(now time.Time, id string, l train.Line) {
	n := o.node(id)
	n.heard, n.named = now, false
	switch {
	case l.Progress != nil:
		n.world = l.Progress.World
		n.reports = l.Progress.Step < l.Progress.Steps
		o.progress(now, id, l.Progress)
	case l.Epoch != nil: // from each node
		if l.Epoch.Epoch > o.epoch {
			o.epoch = l.Epoch.Epoch
			o.out = append(o.out, Shown{Epoch: l.Epoch})
		}
	case l.Batches != nil: // likewise
		o.batches(l.Batches.Logs)
	case l.Event != nil:
		o.event(now, id, *l.Event)
	case l.Result != nil:
		n.result = l.Result
	}
}

// batches shows the logs of the batches that follow those that were shown.
func (o *Output) batches(logs []report.BatchLog) {
	logs = slices.DeleteFunc(logs, func(l report.BatchLog) bool { return l.Transition <= o.batch })
	if len(logs) > 0 {
		o.batch = logs[len(logs)-1].Transition
		o.out = append(o.out, Shown{Batches: &report.BatchLogs{Logs: logs}})
	}
}

// progress shows the progress of the reporter, or of the node that takes over from it.
func (o *Output) progress(now time.Time, id string, p *train.Progress) {
	r := o.nodes[o.reporter]
	reporting := r != nil && r.alive && now.Sub(r.heard) < reporterTimeout
	if id != o.reporter && reporting && (r.world > 0 || p.World == 0) {
		return
	}
	o.reporter = id
	o.out = append(o.out, Shown{Progress: p})
}

func (o *Output) event(now time.Time, id string, e train.Event) {
	if !journal.Shared(e.EventKind()) {
		e.Node, e.Text = id, id+": "+e.Text
	}
	key := keyOf(e)
	if o.seen[key] || slices.Contains(hidden, e.EventKind()) {
		return
	}
	o.seen[key] = true
	if e.EventKind() == report.EventPace { // shown once, although the shares can keep changing
		why := "faster nodes get more"
		if !strings.Contains(e.Text, "by speed") {
			why = "a node gets no more shards than its cache holds"
		} else if idle.MatchString(e.Text) {
			why = "steps are faster without the nodes that get 0, as on a machine with fewer free CPUs than nodes"
		}
		e.Text += " (for now: " + why + "; the result is the same)"
	}
	opening, vague := journal.Opening(e.EventKind(), e.Node)
	switch {
	case !opening:
		o.printEvent(e)
	case vague && len(o.opened) > 0:
		o.hold(now, e)
	default:
		o.open(e)
	}
}

func keyOf(e train.Event) eventKey {
	key := eventKey{kind: e.Kind, generation: e.Generation, node: e.Node}
	switch {
	case !journal.Shared(e.EventKind()):
		key.text = e.Text
	case e.EventKind() == report.EventWaiting: // each node reports itself as Node
		key.node, key.step, key.text = "", e.Step, e.Text
	case e.EventKind() == report.EventStandbyLost: // its text names the incarnation
		key.generation, key.text = 0, e.Text
	case e.Generation == 0:
		key.step, key.text = e.Step, e.Text
	}
	return key
}

// open shows the event that begins a generation. There are several if several nodes were lost.
func (o *Output) open(e train.Event) {
	o.opened[e.Generation] = true
	if o.held != nil && o.held.Generation == e.Generation {
		o.held = nil
	}
	o.printEvent(e)
}

// hold holds a vague opening back, unless the generation already has one.
func (o *Output) hold(now time.Time, e train.Event) {
	if o.opened[e.Generation] || o.held != nil && o.held.Generation == e.Generation {
		return
	}
	o.release()
	o.held, o.heldAt = &e, now
}

// release shows the opening that is held back.
func (o *Output) release() {
	if o.held != nil {
		o.open(*o.held)
	}
}

// Tick is to be called regularly. It shows what was held back for long enough.
func (o *Output) Tick(now time.Time) {
	if o.held != nil && now.Sub(o.heldAt) >= holdFor {
		o.release()
	}
}

// Process handles an event of a node's process. Only unexpected ends are shown.
func (o *Output) Process(now time.Time, e supervise.Event) {
	switch e.Kind {
	case supervise.Started:
		o.nodes[e.ID] = &nodeOutput{alive: true, heard: now}
		if e.Attempt > 1 {
			o.Print("%v", e)
		}
	case supervise.Exited:
		n := o.node(e.ID)
		n.alive, n.world = false, 0
		if died := e.Outcome == supervise.Running || e.Outcome == supervise.Lost; died && !n.killed {
			o.Print("%v", e)
		}
		o.forget()
	case supervise.Leaving:
		if !o.leaving {
			o.leaving = true
			o.Print("stopping after the current step, or without it if it takes long; press Ctrl-C again to kill the nodes")
		}
	default:
		o.Print("%v", e)
	}
}

// forget discards the past events if no node is left, since restarted nodes count their generations from 1.
func (o *Output) forget() {
	for _, n := range o.nodes {
		if n.alive {
			return
		}
	}
	o.release()
	clear(o.seen)
	clear(o.opened)
	o.epoch = 0
}

// Unfinished returns the nodes that still run after the job has ended for others.
func (o *Output) Unfinished() (ids []string) {
	for _, id := range slices.Sorted(maps.Keys(o.nodes)) {
		if n := o.nodes[id]; n.alive && n.result == nil {
			ids = append(ids, id)
		}
	}
	if len(ids) > 0 && !o.leaving {
		o.leaving = true
		o.Print("the job has ended; stopping %s", strings.Join(ids, ", "))
	}
	return ids
}

package runlog

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train/report"
)

// Summary describes what happened in a run, and what its failures cost.
type Summary struct {
	Fingerprint string
	Begin, End  time.Time     // of the first and the last record
	Events      []Event       // by time
	Changes     []Change      // by time
	Interval    time.Duration // median time between two state changes
	Updates     int           // number of distinct ones; likewise the next two
	Checkpoints int
	Shares      int  // how often the nodes' shares of a step changed
	Virtual     bool // the nodes computed virtual workers, which Node.Microbatches counts
	Rounds      bool // of several steps
	Retries     Retries
	Nodes       []Node
}

// Event is a line of the list of events.
type Event struct {
	At   time.Time
	Text string
}

// Change is a membership change. It lies between two state changes.
type Change struct {
	At         time.Time // of the state change before
	What       string
	Failure    bool
	Noticed    time.Duration // from At until the other nodes noticed the loss; 0 if no node was lost
	Pause      time.Duration // from At until the next state change
	Idle       time.Duration // part of Pause in which no node ran, or fewer than min_nodes
	Recomputed int           // state changes that had to be recomputed
}

// Retries counts the repeated attempts of all state changes, by reason.
type Retries struct{ Exponents, Nonfinite, Doubted int }

// Node summarizes the work of one node.
type Node struct {
	Name         string
	Starts       int // processes that started training
	Deaths       int // processes that did not exit cleanly
	Updates      int
	Microbatches int
	InSteps      time.Duration // time of its steps
	Waited       time.Duration // part of InSteps that it waited for data
	Last         time.Time     // of its last record
}

// Explain summarizes a run. It reads the journals again, and its memory use depends only on the number of events.
func Explain(l *Log) (*Summary, error) {
	s := &Summary{Fingerprint: l.Fingerprint}
	if len(l.Records) == 0 {
		return s, nil
	}
	s.Begin, s.End = l.Records[0].Time, l.Records[len(l.Records)-1].Time
	processes := processesOf(l)
	sessions := sessionsOf(processes)
	s.Events = eventsOf(l, processes, sessions)
	for _, name := range l.Nodes {
		s.Nodes = append(s.Nodes, Node{Name: name})
	}
	counts := &counter{Summary: s, retries: map[uint64]Retries{}, checkpoints: map[uint64]bool{}}
	changes := &changeFinder{Summary: s, sessions: sessions, why: openingsOf(l, sessions), seen: map[generation]bool{}, intervals: durations{}}
	err := l.merger.Interleave(func(from *journal.Source, r *journal.Record) {
		counts.add(&s.Nodes[slices.Index(l.Nodes, from.Node)], r)
		changes.add(r)
	})
	for _, p := range processes {
		counts.addProcess(&s.Nodes[slices.Index(l.Nodes, p.node)], p)
	}
	s.Interval = changes.intervals.median()
	return s, err
}

// process is one process of a node.
type process struct {
	node        string
	first, last time.Time // of its records
	step        uint64    // the last one
	started     bool      // started training; false if it was rejected or failed to start
	ended       bool      // cleanly
}

// processesOf lists the processes that have written to the journals, by the time of their first
// record.
func processesOf(l *Log) (all []*process) {
	current := map[string]*process{}
	for _, r := range l.Records {
		p := current[r.Node]
		// Journals of old versions have no open record.
		if p == nil || r.T == "open" || r.T == "start" && p.started {
			p = &process{node: r.Node, first: r.Time}
			current[r.Node] = p
			all = append(all, p)
		}
		p.started = p.started || r.T == "start"
		p.last, p.ended, p.step = r.Time, p.ended || r.T == "end", max(p.step, r.Step)
	}
	return all
}

// silentFor is how long before the end of the journals a process must have stopped writing to count
// as dead. A node that trains writes every few milliseconds.
const silentFor = 2 * time.Second

// died reports whether a process ended without an end record, before the end of the journals.
func (p *process) died(end time.Time) bool { return !p.ended && end.Sub(p.last) > silentFor }

// howItEnded describes the end of a process that has no end record.
func (p *process) howItEnded() string {
	if !p.started {
		return p.node + " did not start training: see its log"
	}
	return fmt.Sprintf("last record of %s, after step %d: the process died", p.node, p.step)
}

// session is an interval in which at least one node was training. Each session counts its generations from 1.
type session struct {
	begin   time.Time
	resumes bool // the last process before it exited cleanly
}

func sessionsOf(processes []*process) (all []session) {
	last := &process{} // the one with the last record so far
	for _, p := range processes {
		if !p.started {
			continue
		}
		if len(all) == 0 || p.first.After(last.last) {
			all = append(all, session{p.first, last.ended})
		}
		if p.last.After(last.last) {
			last = p
		}
	}
	return all
}

// sessionAt returns the index, from 1, of the session at a time.
func sessionAt(sessions []session, at time.Time) int {
	n, found := slices.BinarySearchFunc(sessions, at, func(s session, at time.Time) int { return s.begin.Compare(at) })
	if found {
		n++
	}
	return n
}

// generation identifies a generation in a run with several sessions.
type generation struct {
	session int
	number  uint64
}

// openingsOf returns, for each generation, the event that best explains why it started.
func openingsOf(l *Log, sessions []session) map[generation]Record {
	why := map[generation]Record{}
	for _, r := range l.Records {
		if opening, vague := journal.Opening(r.EventKind(), r.About); opening {
			g := generation{sessionAt(sessions, r.Time), r.Generation}
			if old := why[g]; old.T == "" || isVague(old) && !vague {
				why[g] = r
			}
		}
	}
	return why
}

// isVague reports whether the opening of a generation doesn't say why it began.
func isVague(r Record) bool {
	_, vague := journal.Opening(r.EventKind(), r.About)
	return vague
}

// eventKey is equal for the records that several nodes have of one event.
type eventKey struct {
	kind, about, node string
	generation        generation
	step              uint64
}

func keyOf(r Record, g generation) eventKey {
	k := eventKey{r.Kind, r.About, r.Node, g, r.Step}
	if journal.Shared(r.EventKind()) || r.EventKind() == report.EventCheckpoint {
		k.node = ""
	}
	if r.EventKind() == report.EventCheckpoint {
		k.generation.number = 0
	}
	if r.EventKind() == report.EventStandby && r.Generation > 0 { // the members learn of it in different steps
		k.step = 0
	}
	return k
}

// eventList writes events. It collects frequent ones until another event comes, and writes them as
// one line.
type eventList struct {
	lines       []Event
	checkpoints []Record
	ends        []Record
}

func eventsOf(l *Log, processes []*process, sessions []session) []Event {
	t := &eventList{}
	seen := map[eventKey]bool{}
	why := openingsOf(l, sessions)
	starts := map[string]int{}
	for _, r := range l.Records {
		switch r.T {
		case "start":
			again := ""
			if starts[r.Node]++; starts[r.Node] > 1 {
				again = fmt.Sprintf(" again (start %d)", starts[r.Node])
			}
			t.add(r.Time, "%s starts%s with the state of step %d", r.Node, again, r.Step)
		case "end":
			t.ends = append(t.ends, r)
		case "event":
			g := generation{sessionAt(sessions, r.Time), r.Generation}
			k := keyOf(r, g)
			if seen[k] || journal.Routine(r.EventKind()) || isVague(r) && !isVague(why[g]) {
				continue
			}
			seen[k] = true
			t.addEvent(r)
		}
	}
	t.flush()
	end := l.Records[len(l.Records)-1].Time
	for i, p := range processes {
		if restarted := slices.ContainsFunc(processes[i+1:], func(q *process) bool { return q.node == p.node }); !p.ended && (restarted || p.died(end)) {
			t.lines = append(t.lines, Event{p.last, p.howItEnded()})
		}
	}
	slices.SortStableFunc(t.lines, func(a, b Event) int { return a.At.Compare(b.At) })
	return t.lines
}

func (t *eventList) addEvent(r Record) {
	switch {
	case r.EventKind() == report.EventCheckpoint:
		t.checkpoints = append(t.checkpoints, r)
	case journal.Shared(r.EventKind()):
		t.add(r.Time, "%s", r.Text)
	default:
		t.add(r.Time, "%s: %s", r.Node, r.Text)
	}
}

func (t *eventList) add(at time.Time, format string, args ...any) {
	t.flush()
	t.lines = append(t.lines, Event{at, fmt.Sprintf(format, args...)})
}

// flush writes what was collected.
func (t *eventList) flush() {
	if n := len(t.checkpoints); n > 0 {
		first, last := t.checkpoints[0], t.checkpoints[n-1]
		text := fmt.Sprintf("checkpoint of step %d", last.Step)
		if n > 1 {
			text = fmt.Sprintf("%d checkpoints, of steps %d to %d", n, first.Step, last.Step)
		}
		t.lines = append(t.lines, Event{last.Time, text})
	}
	for len(t.ends) > 0 {
		first := t.ends[0]
		var nodes []string
		t.ends = slices.DeleteFunc(t.ends, func(r Record) bool {
			same := r.Text == first.Text && r.Step == first.Step
			if same {
				nodes = append(nodes, r.Node)
			}
			return same
		})
		t.lines = append(t.lines, Event{first.Time, fmt.Sprintf("%s ended at step %d: %s", strings.Join(nodes, ", "), first.Step, first.Text)})
	}
	t.checkpoints = nil
}

// counter fills in the counters of the run and of its nodes.
type counter struct {
	*Summary
	updates     spans[bool]        // the steps so far
	retries     map[uint64]Retries // by state version, if there were any
	checkpoints map[uint64]bool    // by step
	pace        string             // text of the last such event
}

// add counts a record of a node.
func (c *counter) add(n *Node, r *journal.Record) {
	if r.Time.After(n.Last) {
		n.Last = r.Time
	}
	switch {
	case r.EventKind() == report.EventCheckpoint:
		c.checkpoints[r.Step] = true
		c.Checkpoints = len(c.checkpoints)
	case r.EventKind() == report.EventPace && r.Text != c.pace:
		c.Shares, c.pace = c.Shares+1, r.Text
	case r.T == "step":
		c.addRetries(r)
		n.InSteps += time.Duration(r.Millis * float64(time.Millisecond))
		n.Waited += time.Duration(r.Waited * float64(time.Millisecond))
	}
	if !IsUpdate(*r) {
		return
	}
	for i := range r.UpdateSteps() {
		if _, known := c.updates.put(r.Step-r.UpdateSteps()+1+i, true); !known {
			c.Updates++
		}
		n.Updates++
	}
	c.Virtual, c.Rounds = c.Virtual || r.Round > 0, c.Rounds || r.Round > 1
	n.Microbatches += r.Hi - r.Lo
}

// addRetries counts, for each state version, the most retries that any node has recorded.
func (c *counter) addRetries(r *journal.Record) {
	old := c.retries[r.Transition]
	most := Retries{max(old.Exponents, r.Repeat-r.Nonfinite-r.Doubted), max(old.Nonfinite, r.Nonfinite), max(old.Doubted, r.Doubted)}
	if most != old {
		c.retries[r.Transition] = most
		c.Retries.Exponents += most.Exponents - old.Exponents
		c.Retries.Nonfinite += most.Nonfinite - old.Nonfinite
		c.Retries.Doubted += most.Doubted - old.Doubted
	}
}

// addProcess counts a process of a node, after all records.
func (c *counter) addProcess(n *Node, p *process) {
	if !p.started {
		return
	}
	n.Starts++
	if !p.ended && (n.Last.After(p.last) || p.died(c.End)) {
		n.Deaths++
	}
}

// changeFinder finds where the generation changes between two state changes.
type changeFinder struct {
	*Summary
	sessions  []session
	why       map[generation]Record
	seen      map[generation]bool
	done      spans[generation] // the last one that made a state version
	intervals durations         // between two state changes of a generation
	last      time.Time         // of the last state change; zero before the first
	idle      time.Time         // since when too few nodes have been running; zero while they train
}

// add takes the records of all nodes, by time.
func (f *changeFinder) add(r *journal.Record) {
	if f.idle.IsZero() && r.EventKind() == report.EventWaiting && strings.Contains(r.Text, "min_nodes") {
		f.idle = r.Time
	}
	if r.T != "step" {
		return
	}
	g := generation{sessionAt(f.sessions, r.Time), r.Generation}
	before, known := f.done.put(r.Transition, g)
	switch {
	case f.last.IsZero():
	case !f.seen[g]:
		f.Changes = append(f.Changes, f.change(g, r.Time))
	case !known:
		f.intervals.add(r.Time.Sub(f.last))
	}
	if known && before != g && len(f.Changes) > 0 {
		f.Changes[len(f.Changes)-1].Recomputed++
	}
	if f.seen[g] = true; !known || before != g {
		f.last = r.Time
	}
	f.idle = time.Time{}
}

// change returns the change that led to a generation, whose first state change was at the given time.
func (f *changeFinder) change(g generation, at time.Time) Change {
	c, idle := Change{At: f.last, Pause: at.Sub(f.last)}, f.idle
	if g.session == sessionAt(f.sessions, f.last) {
		c.describe(f.why[g], g)
	} else {
		idle = f.last // until somebody started nodes again
		if c.What = "all nodes had left; resumed"; g.session == 0 || !f.sessions[g.session-1].resumes {
			c.What, c.Failure = "all nodes were lost; restarted", true
		}
	}
	if !idle.IsZero() {
		c.Idle = at.Sub(idle)
	}
	return c
}

// describe says why a generation began, by the event that opened it.
func (c *Change) describe(why Record, g generation) {
	switch {
	case why.EventKind() == report.EventLost, why.EventKind() == report.EventLink:
		c.What, c.Failure = why.About+" lost", true
		if why.EventKind() == report.EventLink {
			c.What = "a link broke"
		}
		c.Noticed = max(0, why.Time.Add(-time.Duration(why.Millis*float64(time.Millisecond))).Sub(c.At))
	case why.EventKind() == report.EventView && why.About != "":
		c.What = why.About + " on standby"
	case why.About != "":
		c.What = why.About + " " + why.Kind
	default:
		c.What = fmt.Sprintf("generation %d", g.number)
	}
}

// Cost returns the number of failures, the delay that they caused beyond the usual time between state changes, and the number of recomputed
// state changes. It excludes pauses.
func (s *Summary) Cost() (failures int, delay time.Duration, recomputed int) {
	for _, c := range s.Changes {
		if recomputed += c.Recomputed; c.Failure {
			failures++
			delay += max(0, c.Pause-c.Idle-s.Interval)
		}
	}
	return failures, delay, recomputed
}

// Pauses returns how often, and for how long, the run waited for nodes to be started.
func (s *Summary) Pauses() (n int, total time.Duration) {
	for _, c := range s.Changes {
		if c.Idle > 0 {
			n, total = n+1, total+c.Idle
		}
	}
	return n, total
}

// Write writes the summary as text.
func (s *Summary) Write(w io.Writer, name string) error {
	var names []string
	for _, n := range s.Nodes {
		names = append(names, n.Name)
	}
	fmt.Fprintf(w, "%s: run fingerprint %.16s, %s (%s)\n", name, s.Fingerprint, ui.Plural(len(names), "node"), strings.Join(names, ", "))
	fmt.Fprintf(w, "from %s to %s, %s\n\n", s.Begin.Format("2006-01-02 15:04:05"), s.End.Format("2006-01-02 15:04:05"), seconds(s.End.Sub(s.Begin)))
	for _, e := range s.Events {
		fmt.Fprintf(w, "%s  %s\n", s.clock(e.At), e.Text)
	}
	s.writeChanges(w)
	s.writeTotals(w)
	return s.writeNodes(w)
}

func (s *Summary) writeChanges(w io.Writer) {
	if len(s.Changes) == 0 {
		return
	}
	fmt.Fprintln(w, "\nmembership changes")
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "AT\tCHANGE\tNOTICED AFTER\tNEXT STEP AFTER\tRECOMPUTED")
	for _, c := range s.Changes {
		noticed, again := "-", "-"
		if c.Noticed > 0 {
			noticed = seconds(c.Noticed)
		}
		if c.Recomputed > 0 {
			again = ui.Plural(c.Recomputed, "state change")
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", s.clock(c.At), c.What, noticed, seconds(c.Pause), again)
	}
	t.Flush() // the last Flush reports any error of w
}

func (s *Summary) writeTotals(w io.Writer) {
	failures, delay, recomputed := s.Cost()
	share := 0.0
	if took := s.End.Sub(s.Begin); took > 0 {
		share = 100 * delay.Seconds() / took.Seconds()
	}
	if failures == 0 {
		fmt.Fprintf(w, "\nfailures     0\n")
	} else {
		fmt.Fprintf(w, "\nfailures     %d, which delayed the run by %s (%.1f %% of its time)\n", failures, seconds(delay), share)
	}
	if n, total := s.Pauses(); n > 0 {
		fmt.Fprintf(w, "pauses       %d, %s in total, with no nodes or fewer than min_nodes running\n", n, seconds(total))
	}
	grouped := ""
	if s.Rounds {
		grouped = " in rounds"
	}
	fmt.Fprintf(w, "steps        %d%s, usually %s apart; %s recomputed after failures\n", s.Updates, grouped, seconds(s.Interval), ui.Plural(recomputed, "state change"))
	fmt.Fprintf(w, "retries      %d with larger exponents, %d for results that were not finite, %d for sums that did not match\n", s.Retries.Exponents, s.Retries.Nonfinite, s.Retries.Doubted)
	if s.Shares > 0 {
		fmt.Fprintf(w, "shares       changed %s; computed in total: %s\n", ui.Plural(s.Shares, "time"), s.computedShares())
	}
	fmt.Fprintf(w, "checkpoints  %d\n\n", s.Checkpoints)
}

// computedShares returns each node's part of all the work that was computed: "a 62 %, b 38 %".
func (s *Summary) computedShares() string {
	total := 0
	for _, n := range s.Nodes {
		total += n.Microbatches
	}
	var shares []string
	for _, n := range s.Nodes {
		shares = append(shares, fmt.Sprintf("%s %.0f %%", n.Name, 100*float64(n.Microbatches)/float64(max(total, 1))))
	}
	return strings.Join(shares, ", ")
}

func (s *Summary) writeNodes(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	units := "MICROBATCHES"
	if s.Virtual {
		units = "VIRTUAL WORKERS"
	}
	fmt.Fprintf(t, "NODE\tSTARTS\tDEATHS\tSTEPS\t%s\tTIME IN STEPS\tWAITED FOR DATA\tLAST RECORD\n", units)
	for _, n := range s.Nodes {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%s\t%s\t%s\n", n.Name, n.Starts, n.Deaths, n.Updates, n.Microbatches, seconds(n.InSteps), seconds(n.Waited), s.clock(n.Last))
	}
	return t.Flush()
}

// clock formats a time since the start of the run: "0:01:05.250".
func (s *Summary) clock(at time.Time) string {
	d := at.Sub(s.Begin).Truncate(time.Millisecond)
	return fmt.Sprintf("%d:%02d:%06.3f", int(d.Hours()), int(d.Minutes())%60, (d % time.Minute).Seconds())
}

// seconds formats a duration with three significant digits.
func seconds(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%.3g ms", float64(d.Microseconds())/1000)
	case d < time.Minute:
		return fmt.Sprintf("%.2f s", d.Seconds())
	}
	return d.Round(time.Second).String()
}

package runlog

import (
	"cmp"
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
	Begin, End  time.Time // of the first and the last record
	Events      []Event   // by time
	journal.Progress
	Checkpoints int  // number of distinct ones
	Shares      int  // how often the nodes' shares of a step changed
	Virtual     bool // the nodes computed virtual workers, which Node.Microbatches counts
	Rounds      bool // some updates have several steps
	Retries     Retries
	Nodes       []Node
}

// Event is a line of the list of events.
type Event struct {
	At   time.Time
	Text string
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
func Explain(l *Log) (s *Summary, err error) {
	t := l.timeline
	s = &Summary{Fingerprint: l.Fingerprint, Begin: t.Begin, End: t.End, Events: eventsOf(t)}
	for _, source := range t.Sources {
		s.Nodes = append(s.Nodes, Node{Name: source.Node})
	}
	nodeOf := func(source *journal.Source) *Node { return &s.Nodes[slices.Index(t.Sources, source)] }
	for _, p := range t.Processes {
		n := nodeOf(p.Source)
		n.Last = p.Last
		if p.Started.IsZero() {
			continue
		}
		n.Starts++
		if t.Died(p) {
			n.Deaths++
		}
	}
	counts := &counter{Summary: s, retries: map[uint64]Retries{}, checkpoints: map[uint64]bool{}}
	s.Progress, err = t.Progress(func(from *journal.Source, r *journal.Record) { counts.add(nodeOf(from), r) })
	return s, err
}

// eventList writes events. It collects frequent ones until another event comes, and writes them as
// one line.
type eventList struct {
	lines       []Event
	checkpoints []*journal.Record
	ends        []*journal.Record
}

func eventsOf(timeline *journal.Timeline) []Event {
	t := &eventList{}
	starts := map[string]int{}
	for _, r := range timeline.Distinct() {
		switch kind := r.EventKind(); {
		case r.T == "start":
			again := ""
			if starts[r.Node]++; starts[r.Node] > 1 {
				again = fmt.Sprintf(" again (start %d)", starts[r.Node])
			}
			t.add(r.Time, "%s starts%s with the state of step %d", r.Node, again, r.Step)
		case r.T == "end":
			t.ends = append(t.ends, r)
		case r.T != "event", journal.Routine(kind):
		case kind == report.EventCheckpoint:
			t.checkpoints = append(t.checkpoints, r)
		case journal.Shared(kind):
			t.add(r.Time, "%s", r.Text)
		default:
			t.add(r.Time, "%s: %s", r.Node, r.Text)
		}
	}
	t.flush()
	for _, p := range timeline.Processes {
		switch {
		case !timeline.Died(p):
		case p.Started.IsZero():
			t.add(p.Last, "%s did not start training: see its log", p.Node)
		default:
			t.add(p.Last, "last record of %s, after step %d: the process died", p.Node, p.Step)
		}
	}
	slices.SortStableFunc(t.lines, func(a, b Event) int { return a.At.Compare(b.At) })
	return t.lines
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
		t.ends = slices.DeleteFunc(t.ends, func(r *journal.Record) bool {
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
	retries     map[uint64]Retries // by state version, if there were any
	checkpoints map[uint64]bool    // by step
	pace        string             // text of the last such event
}

// add counts a record of a node.
func (c *counter) add(n *Node, r *journal.Record) {
	switch {
	case r.EventKind() == report.EventCheckpoint:
		c.checkpoints[r.Step] = true
		c.Checkpoints = len(c.checkpoints)
	case r.EventKind() == report.EventPace && r.Text != c.pace:
		c.Shares, c.pace = c.Shares+1, r.Text
	case r.T == "step":
		c.addRetries(r)
		n.InSteps += r.Took()
		n.Waited += time.Duration(r.Waited * float64(time.Millisecond))
	}
	if r.IsUpdate() {
		c.Virtual, c.Rounds = c.Virtual || r.Round > 0, c.Rounds || r.Round > 1
		n.Updates += int(r.UpdateSteps())
		n.Microbatches += r.Hi - r.Lo
	}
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

// describeChange says why the membership changed.
func describeChange(c journal.Change) string {
	switch why := cmp.Or(c.Cause, &journal.Record{}); {
	case c.Restart && c.Failure:
		return "all nodes were lost; restarted"
	case c.Restart:
		return "all nodes had left; resumed"
	case why.EventKind() == report.EventLink:
		return "a link broke"
	case why.EventKind() == report.EventView && why.About != "":
		return why.About + " on standby"
	case why.About != "" || c.Failure:
		return why.About + " " + why.Kind
	}
	return fmt.Sprintf("generation %d", c.Generation)
}

// Cost returns the number of failures, the delay that they caused beyond the usual time between state changes, and the number of recomputed
// state changes. It excludes pauses.
func (s *Summary) Cost() (failures int, delay time.Duration, recomputed int) {
	for _, c := range s.Changes {
		recomputed += c.Recomputed
		if c.Failure {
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
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", s.clock(c.At), describeChange(c), noticed, seconds(c.Pause), again)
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
		grouped = " in rounds or pooled updates"
	}
	fmt.Fprintf(w, "steps        %d%s, usually %s apart; %s recomputed after failures\n", s.Steps, grouped, seconds(s.Interval), ui.Plural(recomputed, "state change"))
	fmt.Fprintf(w, "retries      %d with other exponents, %d for results that were not finite, "+
		"%d for sums that did not match\n",
		s.Retries.Exponents, s.Retries.Nonfinite, s.Retries.Doubted)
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

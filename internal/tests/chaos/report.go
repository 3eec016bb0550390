package chaos

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// NodeOutcome is the result that a process reported.
type NodeOutcome struct {
	Node string `json:"node"`
	rig.Outcome
}

// Usage is what a process uses.
type Usage struct {
	Node       string `json:"node"`
	RSS        int64  `json:"rss_bytes"`
	Files      int    `json:"files"`
	Threads    int    `json:"threads"`
	Goroutines int    `json:"goroutines"`
}

// Report is the result of a run.
type Report struct {
	Options
	Job         Job           `json:"job"`
	Began       time.Time     `json:"began"`
	Took        time.Duration `json:"took_ns"`    // of the script
	Settled     time.Duration `json:"settled_ns"` // from the script's end until all nodes were in one view
	Played      []*Played     `json:"played"`
	Before      []Usage       `json:"usage_before"`
	After       []Usage       `json:"usage_after"` // empty if the job ended before it was measured
	Want        rig.Outcome   `json:"want"`
	Outcomes    []NodeOutcome `json:"verdicts"`
	Checkpoints int           `json:"checkpoints"` // valid ones on the nodes' disks
	Starts      int           `json:"starts"`      // of processes
	Usual       time.Duration `json:"usual_step_ns"`
	Costs       []Cost        `json:"costs"`
	Joins       []Join        `json:"joins"`
	Problems    []string      `json:"problems"` // empty if the run was correct
}

// goal is an upper bound for a quantile of times.
type goal struct {
	what  string
	q     float64
	most  time.Duration
	times []time.Duration
}

// goals returns the bounds for faults that didn't overlap with others.
func (r *Report) goals() []goal {
	next := func(of ...Kind) (times []time.Duration) {
		for _, c := range r.Costs {
			if c.Alone && c.Lost && slices.Contains(of, c.Kind) {
				times = append(times, c.Next)
			}
		}
		return times
	}
	return []goal{
		{"kill to the next step, p50", 0.5, 500 * time.Millisecond, next(Kill, Clock, OutOfMem)},
		{"kill to the next step, p99", 0.99, 1500 * time.Millisecond, next(Kill, Clock, OutOfMem)},
		{"freeze to the next step, p99", 0.99, 5 * time.Second, next(Freeze)},
		{"cut to the next step, p99", 0.99, 5 * time.Second, next(Partition, OneWay, LinkDown)},
		{"pause when a node joins, p99", 0.99, time.Second, r.joinPauses(true)},
	}
}

func (r *Report) joinPauses(alone bool) (all []time.Duration) {
	for _, j := range r.Joins {
		if j.Alone || !alone {
			all = append(all, j.Pause)
		}
	}
	return all
}

// Write writes the report as text.
func (r *Report) Write(w io.Writer) error {
	pace := r.Took / time.Duration(max(1, len(r.Played)))
	fmt.Fprintf(w, "%d faults in %s, one per %.1f s, on %d nodes\n", len(r.Played), r.Took.Round(time.Second), pace.Seconds(), r.Nodes)
	fmt.Fprintf(w, "%d steps of %.1f ms in the median, %d processes, %d valid checkpoints; all nodes in one view %.1f s after the last fault\n",
		r.Want.Step, rig.Millis(r.Usual), r.Starts, r.Checkpoints, r.Settled.Seconds())
	r.writeTable(w, "faults that don't overlap", func(c Cost) bool { return c.Alone })
	r.writeTable(w, "all faults", func(Cost) bool { return true })
	fmt.Fprintf(w, "\npause when a node joined, beyond a usual step: %s; with overlapping faults: %s\n", rig.Summary(r.joinPauses(true)), rig.Summary(r.joinPauses(false)))
	writeUsage(w, r.Before, "at the start")
	writeUsage(w, r.After, "at the end")
	fmt.Fprintln(w)
	for _, g := range r.goals() {
		got, met := rig.Quantile(g.times, g.q), "met"
		switch {
		case len(g.times) == 0:
			met = "not measured"
		case got > g.most:
			met = "MISSED"
		}
		fmt.Fprintf(w, "goal  %-30s %6.0f ms, limit %6.0f ms, n = %d: %s\n", g.what, rig.Millis(got), rig.Millis(g.most), len(g.times), met)
	}
	fmt.Fprintf(w, "\nmodel SHA-256  %s  one process, no fault\n", r.Want.Model)
	for _, v := range r.Outcomes {
		fmt.Fprintf(w, "model SHA-256  %s  %s\n", v.Model, v.Node)
	}
	for _, t := range r.Problems {
		fmt.Fprintf(w, "PROBLEM: %s\n", t)
	}
	if len(r.Problems) > 0 {
		_, err := fmt.Fprintf(w, "%d problems\n", len(r.Problems))
		return err
	}
	_, err := fmt.Fprintln(w, "equal")
	return err
}

// rowOf returns the name of a fault's row in the table.
func rowOf(c Cost) string {
	if slices.Contains([]Kind{Kill, Freeze, LinkDown}, c.Kind) {
		return string(c.Kind) + ", " + c.Role
	}
	return string(c.Kind)
}

func (r *Report) writeTable(w io.Writer, title string, in func(Cost) bool) {
	rows := map[string][]Cost{}
	for _, c := range r.Costs {
		if in(c) {
			rows[rowOf(c)] = append(rows[rowOf(c)], c)
		}
	}
	order := func(name string) int {
		kind, _, _ := strings.Cut(name, ",")
		return slices.Index(Kinds(), Kind(kind))
	}
	names := slices.SortedFunc(maps.Keys(rows), func(a, b string) int { return cmp.Or(order(a)-order(b), -strings.Compare(a, b)) })
	fmt.Fprintf(w, "\n%s; milliseconds\n", title)
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "FAULT\tN\tLOST\tKNOWN p50\tp99\tMAX\tNEXT STEP p50\tp99\tMAX\tNO STEP FOR p50\tp99\tMAX\tBACK p50\tp99\tMAX\t")
	for _, name := range names {
		var known, next, gap, back []time.Duration
		for _, c := range rows[name] {
			gap = append(gap, c.Gap)
			if c.Lost {
				known, next = append(known, c.Known), append(next, c.Next)
			}
			if c.Whole {
				back = append(back, c.Back)
			}
		}
		fmt.Fprintf(t, "%s\t%d\t%d\t%s\t%s\t%s\t%s\t\n", name, len(rows[name]), len(known), cells(known), cells(next), cells(gap), cells(back))
	}
	t.Flush() // to w, whose error the last write of a report returns
}

// cells returns three cells of the table.
func cells(times []time.Duration) string {
	if len(times) == 0 {
		return "-\t-\t-"
	}
	return fmt.Sprintf("%.0f\t%.0f\t%.0f", rig.Millis(rig.Quantile(times, 0.5)), rig.Millis(rig.Quantile(times, 0.99)), rig.Millis(slices.Max(times)))
}

func writeUsage(w io.Writer, all []Usage, when string) {
	if m := largest(all); len(all) > 0 {
		fmt.Fprintf(w, "a process used at most %.0f MB, %d files, %d threads, %d goroutines %s\n", float64(m.RSS)/1e6, m.Files, m.Threads, m.Goroutines, when)
	}
}

// largest returns the largest value of each kind.
func largest(all []Usage) (m Usage) {
	for _, u := range all {
		m.RSS, m.Files = max(m.RSS, u.RSS), max(m.Files, u.Files)
		m.Threads, m.Goroutines = max(m.Threads, u.Threads), max(m.Goroutines, u.Goroutines)
	}
	return m
}

// donated bounds the memory in bytes that a member keeps for joining nodes, with garbage that is not collected yet.
const donated = 2 * 64 << 20

// grown returns what a node uses at the end beyond what may grow within minutes.
func grown(before, after []Usage) (bad []string) {
	if len(before) == 0 || len(after) == 0 {
		return nil
	}
	b, a := largest(before), largest(after)
	// Connections for calls are opened on demand and then pooled: two to each peer, and two from it. gRPC runs five goroutines at the
	// client's end and three at the server's. Nodes that have taken turns on standby have all of them.
	pooled := 2 * (len(after) - 1)
	for _, g := range []struct {
		what                  string
		before, after, growth int
	}{
		{"MB of memory", int(b.RSS / 1e6), int(a.RSS / 1e6), int(b.RSS/2e6) + donated>>20},
		{"files", b.Files, a.Files, max(8, 2*pooled)},
		{"goroutines", b.Goroutines, a.Goroutines, max(b.Goroutines/2, (5+3)*pooled)},
		{"threads", b.Threads, a.Threads, 8},
	} {
		if g.after > g.before+g.growth {
			bad = append(bad, fmt.Sprintf("a node uses %d %s at the end, %d at the start", g.after, g.what, g.before))
		}
	}
	return bad
}

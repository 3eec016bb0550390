package journal

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// Timeline is the history of a run according to the journals of all its nodes: which processes ran, what they recorded, and how the
// membership changed. It leaves out flawed records, and the steps that a later run has superseded.
type Timeline struct {
	*Merger            // its Processes are ordered by First
	Records  []*Record // of all processes, by time; Node is the node that wrote the record
	Begin    time.Time // of the first record
	End      time.Time // of the last record
	advanced time.Time // of the last record of a step or of an end
	sessions []session
	openings map[generation]*Record // for each generation, the event that best explains why it started
}

// session is an interval in which at least one node was training. Each session counts its generations from 1.
type session struct {
	begin   time.Time
	resumes bool // the last process before it exited cleanly
}

// generation identifies a generation in a run with several sessions.
type generation struct {
	session int // from 1
	number  uint64
}

// ReadTimeline reads the journals in the run directory of a node, or of a launch with a subdirectory for each node. The error wraps
// fs.ErrNotExist if there is none.
func ReadTimeline(dir string) (*Timeline, error) { return ReadTimelineOf(dir, "") }

// ReadTimelineOf is like ReadTimeline. If the directory has journals of the night with the fingerprint run, it reads
// these instead of those of the latest night.
func ReadTimelineOf(dir, run string) (*Timeline, error) {
	return readTimeline(&Merger{dir: dir, night: run}, func(*Record) bool { return true })
}

// ReadOutline is like ReadTimeline, but keeps only starts, ends and events that are not Routine, so it needs no memory for steps.
func ReadOutline(dir string) (*Timeline, error) {
	return readTimeline(NewMerger(dir), func(r *Record) bool {
		return r.T == "start" || r.T == "end" || r.T == "event" && !Routine(r.EventKind())
	})
}

func readTimeline(m *Merger, keep func(*Record) bool) (*Timeline, error) {
	t := &Timeline{Merger: m, openings: map[generation]*Record{}}
	runs := map[*Process]string{}
	if err := t.ReadAll(func(s *Source, r *Record) {
		if (r.T == "step" || r.T == "end") && r.Time.After(t.advanced) {
			t.advanced = r.Time
		}
		runs[s.Process] = s.Run
		if keep(r) {
			s.Process.Records = append(s.Process.Records, new(*r))
		}
	}); err != nil {
		return nil, err
	}
	for _, p := range t.Processes {
		p.Records = slices.DeleteFunc(p.Records, func(r *Record) bool { return r.T == "step" && t.Superseded(runs[p], r) })
		for _, r := range p.Records {
			r.Node = p.Node
		}
		t.Records = append(t.Records, p.Records...)
	}
	slices.SortStableFunc(t.Records, func(a, b *Record) int { return a.Time.Compare(b.Time) })
	slices.SortStableFunc(t.Processes, func(a, b *Process) int { return a.First.Compare(b.First) })
	t.findSessions()
	t.findOpenings()
	return t, nil
}

// findSessions sets sessions, Begin and End.
func (t *Timeline) findSessions() {
	last := &Process{} // of those that have trained, the one with the last record so far
	for i, p := range t.Processes {
		if i == 0 {
			t.Begin = p.First
		}
		if p.Last.After(t.End) {
			t.End = p.Last
		}
		if p.Started.IsZero() {
			continue
		}
		if p.First.After(last.Last) {
			t.sessions = append(t.sessions, session{p.First, last.Ended})
		}
		if p.Last.After(last.Last) {
			last = p
		}
	}
}

func (t *Timeline) findOpenings() {
	for _, r := range t.Records {
		opening, vague := Opening(r.EventKind(), r.About)
		if g := t.generationOf(r); opening && (t.openings[g] == nil || isVague(t.openings[g]) && !vague) {
			t.openings[g] = r
		}
	}
}

// isVague reports whether r opens a generation without saying why it began.
func isVague(r *Record) bool {
	_, vague := Opening(r.EventKind(), r.About)
	return vague
}

func (t *Timeline) generationOf(r *Record) generation {
	return generation{t.sessionAt(r.Time), r.Generation}
}

// sessionAt returns the number of sessions that have begun at a time.
func (t *Timeline) sessionAt(at time.Time) int {
	n, found := slices.BinarySearchFunc(t.sessions, at, func(s session, at time.Time) int { return s.begin.Compare(at) })
	if found {
		n++
	}
	return n
}

// silentFor is how long before the last step or exit of any node a process must have stopped writing to count as dead. All
// members record a step at about the same time, however long it took.
const silentFor = 2 * time.Second

// Died reports whether a process ended without an end record: its node was restarted, or the journals continue without it.
func (t *Timeline) Died(p *Process) bool {
	silence := silentFor
	if p.standby {
		silence += 2 * ProgressInterval // a busy computer delays its records
	}
	return !p.Ended && (p != p.Source.Process || t.advanced.Sub(p.Last) > silence)
}

// eventKey is equal for the records that several nodes have of one event.
type eventKey struct {
	kind, about, node string
	generation        generation
	step              uint64
}

func (t *Timeline) keyOf(r *Record) eventKey {
	k := eventKey{r.Kind, r.About, r.Node, t.generationOf(r), r.Step}
	switch kind := r.EventKind(); {
	case kind == report.EventCheckpoint:
		k.node, k.generation.number = "", 0
	case kind == report.EventStandby && r.Generation > 0: // the members learn of it in different steps
		k.node, k.step = "", 0
	case kind == report.EventStandbyLost: // its text names the incarnation
		k = eventKey{kind: r.Kind, about: r.Text}
	case Shared(kind):
		k.node = ""
	}
	return k
}

// Distinct returns Records with only the first report of each event. It also leaves out the vague openings of a generation whose cause
// another node has named.
func (t *Timeline) Distinct() []*Record {
	seen := map[eventKey]bool{}
	return slices.DeleteFunc(slices.Clone(t.Records), func(r *Record) bool {
		if r.T != "event" {
			return false
		}
		k := t.keyOf(r)
		if seen[k] || isVague(r) && !isVague(t.openings[k.generation]) {
			return true
		}
		seen[k] = true
		return false
	})
}

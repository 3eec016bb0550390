package steer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// collection is the part of State for the goals Collect and Copy.
type collection struct {
	stoppedAt time.Time // when the last machine was ordered to stop; zero before the first order
	failed    int       // the number of fetches that were given up
	mayResume bool      // a Spread run has finished by itself, so its machines can recompute a missing result
	resumed   bool      // they have been ordered to do so
}

const (
	stopLimit   = 5 * time.Minute  // for a node to write its checkpoint
	reachLimit  = 30 * time.Second // for a machine to answer again, or to start
	noticeAfter = 3 * time.Second  // how long a wait may take without a message
	maxLosses   = 5                // limits memory.losses and memory.cutVersions
)

// unknown reports whether a machine that does not answer may have a later state than the client. What the machine
// reported earlier proves nothing, unless its node had stopped.
func (s *State) unknown(m *machine) bool {
	return !m.up() && m.Link != Gone && m.Used && !m.Settled && s.cfg.Seeded && !s.local.Final
}

// involved reports whether a connected machine has files of the run, or may be about to create them.
func (m *machine) involved() bool { return m.up() && (m.Used || !m.Absent) }

// dirs returns the run's directories on the disk of a machine.
func (m *machine) dirs() []Dir { return append([]Dir{m.Own}, m.Siblings...) }

// mayAdvance reports whether a state on the disk of a connected machine may still change.
func (m *machine) mayAdvance() bool {
	ended := m.Obeys == Stop && (m.Absent || m.Phase.Ended())
	return m.involved() && (!ended || m.Own.Active)
}

// collect stops the run unless it is finished, fetches the latest state and then the rest, and ends the command.
func (s *State) collect() {
	if s.any(func(m *machine) bool { return m.task.Verb == Fetch }) {
		return
	}
	if from, d := s.latest(); from != nil && from.Phase == Finished && !from.busy() {
		s.start(Fetch, from, d)
		return
	}
	if !s.local.Final {
		s.orderStop()
		if s.awaitNodes() {
			return
		}
	}
	if s.any(func(m *machine) bool { return m.busy() && !s.seedIsObsolete(m) }) {
		return
	}
	if from, d := s.latest(); from != nil {
		s.start(Fetch, from, d)
		return
	}
	if s.mayResume && !s.local.Final && s.any((*machine).hasRun) {
		if !s.awaitMissing() {
			s.resume()
		}
		return
	}
	for _, m := range s.machines {
		if m.involved() && !m.mayAdvance() && !m.Own.Ahead && !m.Settled {
			s.do(Action{Verb: Settle, Machine: m.Name})
		}
	}
	if s.fetchLogs(FetchRest) || s.awaitMissing() {
		return
	}
	s.removeOrLeave()
}

// removeOrLeave ends a command that has fetched all that it can.
func (s *State) removeOrLeave() {
	if risks := s.risks(); risks != nil {
		s.do(Action{Verb: Leave, Text: strings.Join(risks, "\n")})
		return
	}
	var kept []string
	for _, m := range s.filter(s.mayHaveRest) {
		text := m.Name + " does not answer, so the copy of its journal may be incomplete"
		switch {
		case m.Unlisted && m.Settled: // it was fetched when it left the run
		case m.Unlisted || !s.cfg.RemovesUnseen: // the user has given it up, or its files stay
			s.once(Warn, text)
		default:
			kept = append(kept, text)
		}
	}
	if kept != nil {
		s.do(Action{Verb: Leave, Text: strings.Join(kept, "\n"), Success: s.local.Final})
		return
	}
	s.do(Action{Verb: Remove})
}

// awaitNodes reports whether the command should wait for a node to stop.
func (s *State) awaitNodes() bool {
	awaited := s.filter(func(m *machine) bool { return m.mayAdvance() && !m.isStuckWith(Stop) })
	waited := s.now.Sub(s.stoppedAt)
	if len(awaited) > 0 && waited >= noticeAfter {
		s.once(Say, "waiting for "+names(awaited)+" to stop")
	}
	return len(awaited) > 0 && waited < stopLimit
}

// resume returns to the goal Train, since a result of the finished run was lost with its machine or is corrupt.
func (s *State) resume() {
	s.cfg.Goal, s.usableAt, s.collection = Train, s.now, collection{resumed: true}
	for _, m := range s.machines {
		m.order = 0
		clear(m.logs)
		clear(m.unfetchable)
	}
	s.once(Say, "a result can't be fetched, so the machines that answer compute it again")
	s.do(Action{Verb: Resume})
}

// mayHaveRest reports whether a machine that does not answer may have logs or checkpoints that are not fetched.
func (s *State) mayHaveRest(m *machine) bool {
	failure, ended := m.logs[m.Node]
	fetched := ended && failure == ""
	return !m.up() && m.Link != Gone && m.Used && s.cfg.Seeded && !fetched
}

// lacksLogs is like mayHaveRest, but false once the copy has been given up.
func (s *State) lacksLogs(m *machine) bool { return s.mayHaveRest(m) && m.logs[m.Node] == "" }

// seedIsObsolete reports whether a machine is still being seeded although the result is fetched. Remove ends the task.
func (s *State) seedIsObsolete(m *machine) bool { return m.task.Verb == Seed && s.local.Final }

// copy fetches the latest state and the logs of a run that continues.
func (s *State) copy() {
	if s.any(func(m *machine) bool { return m.busy() || (m.Used && m.Link == Untried) }) {
		return
	}
	from, d := s.latest()
	hasReplica := s.oneCopySuffices() && s.any(func(m *machine) bool { return m.copied })
	if from != nil && !hasReplica && s.failed < len(s.machines) { // the states keep changing, so failures are counted
		s.start(Fetch, from, d)
		return
	}
	if s.fetchLogs(FetchLogs) || s.awaitMissing() {
		return
	}
	leave := Action{Verb: Leave}
	if !s.any((*machine).up) {
		leave.Text = "no machine answers"
	} else if !hasReplica && s.failed > 0 {
		leave.Text = "the newest checkpoint can't be fetched"
	}
	s.do(leave)
}

// signal orders the stop. It ends the command only if a node does not follow, since the other command
// may then never end.
func (s *State) signal() {
	s.orderStop()
	if m := s.find(func(m *machine) bool { return m.isStuckWith(Stop) }); m != nil {
		s.do(Action{Verb: Leave, Text: m.Name + " has not stopped: " + m.Stuck})
	}
}

func (s *State) orderStop() {
	for _, m := range s.filter(func(m *machine) bool { return m.involved() && !m.unidentified && m.order != Stop }) {
		s.stoppedAt = s.now
		s.give(Stop, m)
	}
}

// latest returns the latest state that the client lacks and can fetch, and the machine that has it. The machine is nil
// if there is no such state.
func (s *State) latest() (*machine, Dir) { return s.latestOf(func(Dir) bool { return true }) }

// latestOf is like latest, for the directories that satisfy a condition.
func (s *State) latestOf(is func(Dir) bool) (from *machine, latest Dir) {
	if s.local.Final {
		return nil, Dir{}
	}
	for _, m := range s.machines {
		if s.cfg.Goal == Copy && m.copied { // a running node is soon ahead again, so one copy has to suffice
			continue
		}
		for _, d := range m.dirs() {
			// Among equal states, that of a finished node is preferred, since collect can fetch it without a stop.
			finished := d.Newest == latest.Newest && d == m.Own && m.Phase == Finished
			better := from == nil || d.Newest > latest.Newest || finished
			if better && d.Ahead && !m.unfetchable[d] && is(d) {
				from, latest = m, d
			}
		}
	}
	return from, latest
}

// fetchLogs starts FetchLogs or FetchRest for the next directory, and reports whether there was such a directory.
func (s *State) fetchLogs(verb Verb) bool {
	for _, m := range s.filter(func(m *machine) bool { return m.up() && !m.busy() }) {
		for _, d := range s.dirsReachedThrough(m) {
			_, ended := m.logs[d.Node]
			if mayHaveGrown := m.early[d.Node] && !d.Active; !ended || mayHaveGrown {
				s.start(verb, m, d)
				return true
			}
		}
	}
	return false
}

// dirsReachedThrough returns the directory of a machine, and the other directories on its disk whose own machine does
// not offer them.
func (s *State) dirsReachedThrough(m *machine) []Dir {
	all := slices.DeleteFunc(slices.Clone(m.Siblings), func(d Dir) bool {
		return s.any(func(owner *machine) bool { return owner.Node == d.Node && owner.up() && !owner.Absent })
	})
	if m.Absent {
		return all
	}
	return append([]Dir{m.Own}, all...)
}

// fetched handles the end of a copy. An interrupted copy is repeated for as long as it makes progress. That
// progress is lost when a running node replaces its checkpoint.
func (s *State) fetched(m *machine, task Action, o Outcome) {
	m.source = true
	if o.Lost && task.Verb == Fetch {
		m.cutVersions[task.Dir.Newest] = true
	}
	outrun := task.Verb == Fetch && len(m.cutVersions) >= maxLosses
	m.losses++
	if o.Advanced || !o.Lost {
		m.losses = 0
	}
	switch {
	case o.Lost && m.losses < maxLosses && !outrun:
		s.once(Say, "the copy from "+m.Name+" is interrupted, and resumes when it answers")
	case task.Verb != Fetch:
		m.logs[task.Dir.Node] = o.Error
		m.early[task.Dir.Node] = task.Dir.Active
		if o.Error != "" {
			s.once(Warn, "cannot fetch all files of "+m.Name+": "+o.Error)
		}
	case o.Error != "":
		m.unfetchable[task.Dir] = true
		s.failed++
		s.once(Warn, "cannot fetch the checkpoint from "+m.Name+": "+o.Error)
	default:
		m.copied = true
	}
}

// awaitMissing reports whether the command should wait for a machine that is not connected.
func (s *State) awaitMissing() bool {
	lacking := s.any(s.unknown) // any new name may lead to the machine that is lacking
	awaited := s.filter(func(m *machine) bool {
		if m.Link == Untried {
			return m.Used || lacking
		}
		mayReturn := m.Link == Pending || (m.Link == Down && !m.upAt.IsZero())
		logsDue := s.lacksLogs(m) && (m.source || m.Link == Pending)
		return mayReturn && (logsDue || s.unknown(m)) && s.now.Sub(cmp.Or(m.upAt, s.began)) < reachLimit
	})
	for _, m := range awaited {
		if s.now.Sub(cmp.Or(m.upAt, s.began)) >= noticeAfter {
			s.once(Say, "waiting for "+m.Name+" to answer")
		}
	}
	return len(awaited) > 0
}

// risks lists the reasons why removing the run could lose something.
func (s *State) risks() (all []string) {
	for _, m := range s.machines {
		if risk := cmp.Or(s.riskOfSteps(m), s.riskOfFiles(m)); risk != "" {
			all = append(all, m.Name+" "+risk)
		}
	}
	return all
}

// riskOfSteps says why a machine may have a later state than the client, or returns "".
func (s *State) riskOfSteps(m *machine) string {
	switch {
	case s.local.Final:
	case s.unknown(m):
		return fmt.Sprintf("does not answer, and may have a later checkpoint (%s)", m.Trouble)
	case m.mayAdvance() && m.Stuck != "":
		return "has not stopped: " + m.Stuck
	case m.mayAdvance():
		return fmt.Sprint("has not stopped within ", stopLimit)
	case slices.ContainsFunc(m.dirs(), func(d Dir) bool { return d.Ahead }):
		return "has a later checkpoint, which can't be fetched"
	}
	return ""
}

// riskOfFiles says why the logs or the older checkpoints of a connected machine have not arrived, or returns "".
func (s *State) riskOfFiles(m *machine) string {
	for _, d := range m.dirs() {
		if failure := m.logs[d.Node]; failure != "" && m.up() {
			return "has files that can't be fetched: " + failure
		}
	}
	return ""
}

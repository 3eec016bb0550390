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

// collect stops the run unless it is finished, fetches the latest state and then the logs, and ends the command.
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
	if s.mayResume && !s.local.Final && s.any((*machine).holds) {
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
	if s.fetchLogs() || s.awaitMissing() {
		return
	}
	if risks := s.risks(); risks != nil {
		s.do(Action{Verb: Leave, Text: strings.Join(risks, "\n")})
		return
	}
	for _, m := range s.filter(func(m *machine) bool { return s.lacksLogs(m) && !m.Unlisted }) {
		s.once(Warn, m.Name+" does not answer, so the copy of its journal may be incomplete")
	}
	s.do(Action{Verb: Remove})
}

// awaitNodes reports whether the command should wait for a node to stop.
func (s *State) awaitNodes() bool {
	awaited, waited := s.filter((*machine).mayAdvance), s.now.Sub(s.stoppedAt)
	if len(awaited) > 0 && waited >= noticeAfter {
		s.once(Say, "waiting for "+names(awaited)+" to stop")
	}
	return len(awaited) > 0 && waited < stopLimit
}

// resume returns to the goal Train, since a result of the finished run was lost with its machine or is corrupt.
func (s *State) resume() {
	s.cfg.Goal, s.usableAt, s.collection = Train, s.now, collection{resumed: true}
	for _, m := range s.machines {
		m.order, m.logsDone = 0, false
		clear(m.unfetchable)
	}
	s.once(Say, "a result can't be fetched, so the machines that answer compute it again")
	s.do(Action{Verb: Resume})
}

// lacksLogs reports whether a machine that does not answer may have logs that are not fetched.
func (s *State) lacksLogs(m *machine) bool {
	return !m.up() && m.Link != Gone && m.Used && s.cfg.Seeded && !m.logsDone
}

// seedIsObsolete reports whether a machine is still being seeded although the result is fetched. Remove ends the task.
func (s *State) seedIsObsolete(m *machine) bool { return m.task.Verb == Seed && s.local.Final }

// copy fetches the latest state and the logs of a run that continues.
func (s *State) copy() {
	if s.any(func(m *machine) bool { return m.busy() || (m.Used && m.Link == Untried) }) {
		return
	}
	from, d := s.latest()
	hasReplica := !s.cfg.Spread && s.any(func(m *machine) bool { return m.copied }) // one has the whole state
	if from != nil && !hasReplica && s.failed < len(s.machines) {                   // the states keep changing, so failures are counted
		s.start(Fetch, from, d)
		return
	}
	if s.fetchLogs() || s.awaitMissing() {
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

func (s *State) orderStop() {
	for _, m := range s.filter(func(m *machine) bool { return m.involved() && !m.unidentified && m.order != Stop }) {
		s.stoppedAt = s.now
		s.give(Stop, m)
	}
}

// latest returns the latest state that the client lacks and can fetch, and the machine that has it. The machine is nil
// if there is no such state.
func (s *State) latest() (from *machine, latest Dir) {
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
			if better := from == nil || d.Newest > latest.Newest || finished; better && d.Ahead && !m.unfetchable[d] {
				from, latest = m, d
			}
		}
	}
	return from, latest
}

// fetchLogs starts to copy the logs of the next machine, and reports whether there was such a machine.
func (s *State) fetchLogs() bool {
	m := s.find(func(m *machine) bool { return m.up() && !m.Absent && !m.logsDone && !m.busy() })
	if m != nil {
		s.start(FetchLogs, m, m.Own)
	}
	return m != nil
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
	case task.Verb == FetchLogs:
		m.logsDone = true
		if o.Error != "" {
			s.once(Warn, "cannot fetch the journal of "+m.Name+": "+o.Error)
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

// risks lists the reasons why removing the run could lose steps.
func (s *State) risks() (all []string) {
	if s.local.Final {
		return nil
	}
	for _, m := range s.machines {
		switch dirs := m.dirs(); {
		case s.unknown(m):
			all = append(all, fmt.Sprintf("%s does not answer, and may have a later checkpoint (%s)", m.Name, m.Trouble))
		case m.mayAdvance():
			all = append(all, fmt.Sprintf("%s has not stopped within %s", m.Name, stopLimit))
		case slices.ContainsFunc(dirs, func(d Dir) bool { return d.Ahead }):
			all = append(all, m.Name+" has a later checkpoint, which can't be fetched")
		}
	}
	return all
}

package steer

import (
	"fmt"
	"slices"
)

// This file has all decisions that depend on Config.Spread. The machines of a search are no replicas: each has the
// checkpoints of its own trials, and only the client can carry them from one machine to another.
//
// When a machine leaves a search, any other may continue its trials. So the client performs a *handover*:
//
//	hold all machines ─► fetch from each ─► seed each that stays, and run it again ─► release the one that leaves
//
// A command that dies in between has not released the machine, so the next command repeats the handover.

// copiesFromPeers reports whether a machine gets the run from the other machines. If not, the client seeds each one.
func (s *State) copiesFromPeers() bool { return !s.cfg.Spread }

// oneCopySuffices reports whether the state of any one machine is the whole state of the run.
func (s *State) oneCopySuffices() bool { return !s.cfg.Spread }

// mayLackResults reports whether a finished run can have lost a result together with one of its machines.
func (s *State) mayLackResults() bool { return s.cfg.Spread }

// addsTo reports whether a state that the client lacks has something that a machine lacks too.
func (s *State) addsTo(d Dir, m *machine) bool {
	return d.Newest > m.Own.Newest || s.cfg.Spread
}

// localText names the client's state, for a message.
func (s *State) localText(to *machine) string {
	if s.cfg.Spread {
		return "the fetched trials"
	}
	return fmt.Sprint("step ", max(s.local.Step, to.Own.Step))
}

// isReplaced reports whether the run can do without a machine that the user no longer lists.
func (s *State) isReplaced(old *machine) bool {
	if s.cfg.Spread { // a handover follows, unless an earlier command has completed it
		return old.Settled || s.any(func(m *machine) bool { return !m.Unlisted && m.usable() })
	}
	return s.any(func(m *machine) bool {
		return !m.Unlisted && m.usable() && m.Independent && m.Step >= old.Own.Step
	})
}

// awaitsSeed reports whether a machine would stay without work if the client left now.
func (s *State) awaitsSeed(m *machine) bool {
	if !s.cfg.Spread || !m.mayJoin() {
		return false
	}
	if m.Unlisted {
		return m.Link == Untried
	}
	return m.outdated || !m.worksAlone()
}

// beginHandover begins a handover if a machine with trials has left the search.
func (s *State) beginHandover() {
	if !s.cfg.Spread {
		return
	}
	for _, old := range s.filter((*machine).hasTrialsToPass) {
		old.passesTrials, old.missed = true, false
		s.handoverAt = s.now
		for _, m := range s.machines {
			m.outdated, m.getsTrials = m != old, false
		}
		s.once(Say, "the machines pause, so that the others can continue the trials of "+old.Name)
	}
}

// hasTrialsToPass reports whether a machine that has left the search needs a handover that has not begun.
func (m *machine) hasTrialsToPass() bool {
	repeats := m.missed && m.up() && !m.Own.Active
	if m.dropped == "" || (m.passesTrials && !repeats) || m.Settled {
		return false
	}
	fetchedButNotPassed := m.retired && m.Own.Newest > 0
	return m.Own.Active || m.Own.Ahead || fetchedButNotPassed
}

// outdatedMachine returns the next machine that the handover has to seed, or nil if no handover is in progress.
func (s *State) outdatedMachine() *machine {
	return s.find(func(m *machine) bool { return m.outdated && m.usable() })
}

// continueHandover starts the next task of the handover, which leads to the seeding of a machine. No machine is busy.
func (s *State) continueHandover(to *machine) {
	mayStillSave := func(m *machine) bool {
		pauses := m.outdated || m.dropped != ""
		return m.Link == Untried || (pauses && m.Own.Active && !m.isStuckWith(Hold))
	}
	if slices.ContainsFunc(s.machines, mayStillSave) && s.now.Sub(s.handoverAt) < stopLimit {
		return
	}
	if from, d := s.latestOf(func(d Dir) bool { return !d.Active }); from != nil {
		s.start(Fetch, from, d)
		return
	}
	for _, old := range s.filter(func(m *machine) bool { return m.passesTrials && (!m.up() || m.Own.Active) }) {
		old.missed = true
	}
	to.getsTrials = true
	s.seed(to)
}

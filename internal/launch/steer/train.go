package steer

import (
	"cmp"
	"slices"
	"time"
)

// training is the part of State for the goal Train.
type training struct {
	heldAt   time.Time // when a machine was last seen to have the run
	usableAt time.Time // when a machine was last usable; zero if none has been
	lastStep uint64    // the highest step that a node has reported
	needed   *bool     // whether the last message said that the client is needed; nil before the first message
	untrueAt time.Time // since when that message has been false; zero while it is true
	moved    bool      // the run was moved away from a machine that no other machine could reach
	failure  string

	checkedAt  time.Time // when the first machine has said whether it can read the bucket
	handoverAt time.Time // when the last handover began
}

const (
	preferFirstFor = 2 * time.Second  // how long to wait for a machine earlier in the list before seeding a later one
	reseedAfter    = 10 * time.Second // how long no machine may hold the run before a machine is seeded again
	cutOffAfter    = 15 * time.Second // how long a node may seek the others before it counts as cut off
	pendingLimit   = 15 * time.Minute // how long to wait without a usable machine
	retractAfter   = 3 * time.Second  // delay before saying that the client is needed again; outlasts a view change
)

// Failure says why no machine could train. It is "" if training has ended for another reason.
func (s *State) Failure() string { return s.failure }

// Released reports whether the last message has said that the run continues without the client.
func (s *State) Released() bool { return s.needed != nil && !*s.needed }

// usable reports whether a machine can take part in the run now.
func (m *machine) usable() bool {
	unwanted := m.Unlisted && m.Absent
	return m.up() && m.dropped == "" && !m.unidentified && !unwanted
}

// hasRun reports whether a machine could continue the run alone, without repeating steps that the client has. Its node
// need not be running.
func (m *machine) hasRun() bool { return m.usable() && !m.stale && (m.Independent || m.Seeded) }

// worksAlone reports whether the node of a machine would keep working without the client and the other machines.
func (m *machine) worksAlone() bool {
	return m.usable() && m.wasIndependent && m.Obeys == Run && !m.Mortal
}

// isHeld reports whether a machine has ended its node on the order Hold.
func (m *machine) isHeld() bool { return m.order == Hold && m.Obeys == Hold && !m.Own.Active }

// mayJoin reports whether a machine takes part in the run, or is expected to.
func (m *machine) mayJoin() bool { return m.dropped == "" && m.Link != Down && m.Link != Gone }

// Expected returns the number of machines for which the first step should wait.
func (s *State) Expected() int { return len(s.filter((*machine).mayJoin)) }

// train keeps the run going, and changes the goal once the run has ended.
func (s *State) train() {
	aborted := s.any(func(m *machine) bool { return m.Phase == Stopped || m.Fatal })
	if aborted || s.any(func(m *machine) bool { return m.Phase == Finished }) {
		s.Interrupt()
		s.mayResume = s.mayLackResults() && !aborted && !s.resumed
		return
	}
	for _, m := range s.filter((*machine).usable) {
		s.usableAt, s.lastStep = s.now, max(s.lastStep, m.Step)
		if m.Phase == Failed && m.Obeys != 0 { // the orders of a new command retry an earlier failure
			s.drop(m, m.Error)
		}
	}
	switch {
	case s.any(func(m *machine) bool { return m.Phase == Scoring }):
		s.once(Say, "scoring the saved model; Ctrl-C skips this")
	case s.checksAccess():
	case s.worthWaiting():
		s.retireUnlisted()
		s.beginHandover()
		s.settleRetired()
		s.handleCutOff()
		s.distribute()
		s.sayIfNeeded()
		s.giveOrders()
	default:
		s.giveUp()
	}
}

// drop lets the run continue without a machine. Its files stay, since they may include the newest checkpoint.
func (s *State) drop(m *machine, why string) {
	m.dropped, m.retired = why, false
	s.do(Action{Verb: Warn, Text: m.Name + " is left out: " + why})
}

// worthWaiting reports whether a machine takes part, or may do so soon. If a seeded run has had a usable machine during
// this command, the client itself may have lost its network.
func (s *State) worthWaiting() bool {
	offline := s.cfg.Seeded && s.any(func(m *machine) bool { return m.dropped == "" && m.Link != Gone && !m.upAt.IsZero() })
	return (offline || s.any((*machine).mayJoin)) && s.now.Sub(cmp.Or(s.usableAt, s.began)) < pendingLimit
}

// giveUp ends the training for lack of machines. It stops the run, unless an unreachable machine may still train.
func (s *State) giveUp() {
	s.failure = "no machine can take part in the run:"
	for _, m := range s.machines {
		s.failure += "\n  " + m.Name + ": " + cmp.Or(m.dropped, m.Trouble, "no answer")
	}
	if s.any(s.unknown) {
		s.do(Action{Verb: Leave})
	} else {
		s.Interrupt()
	}
}

// retireUnlisted ends the nodes of the machines that the user no longer lists, once the run can do without them.
func (s *State) retireUnlisted() {
	for _, m := range s.filter(func(m *machine) bool { return !m.Unlisted && m.retired }) {
		// A StatefulSet was scaled up again, or the machine has answered to a listed name.
		m.dropped, m.retired = "", false
		m.passesTrials = false
	}
	if s.any(func(m *machine) bool { return !m.Used && m.Link == Untried }) { // a new name may be an alias
		return
	}
	for _, old := range s.filter(func(m *machine) bool { return m.Unlisted && m.usable() }) {
		if s.isReplaced(old) {
			old.dropped, old.retired = "it is no longer listed", true
			s.once(Say, old.Name+" leaves the run, since "+old.dropped)
		}
	}
}

// settleRetired fetches all that each retired machine has, so that no later command needs that machine.
func (s *State) settleRetired() {
	for _, m := range s.filter(func(m *machine) bool { return m.retired && !m.Settled && m.isHeld() }) {
		switch failure, ended := m.logs[m.Node]; {
		case s.any((*machine).busy) || m.unfetchable[m.Own] || failure != "":
		case m.Own.Ahead:
			s.start(Fetch, m, m.Own)
		case !ended:
			s.start(FetchRest, m, m.Own)
		case s.outdatedMachine() == nil:
			s.do(Action{Verb: Settle, Machine: m.Name})
			s.once(Say, m.Name+" may now be turned off")
		}
	}
}

// distribute sends the run to a machine that cannot get it from the others.
func (s *State) distribute() {
	usable := s.filter((*machine).usable)
	held := s.any((*machine).hasRun)
	if held || len(usable) == 0 || s.any(func(m *machine) bool { return m.task.Verb == Seed }) {
		s.heldAt = s.now // without a usable machine, the client itself may have lost its network
	}
	if len(usable) == 0 || s.any((*machine).busy) {
		return
	}
	switch outdated := s.outdatedMachine(); {
	case outdated != nil:
		s.continueHandover(outdated)
	case !s.cfg.Seeded:
		earlier := s.machines[:slices.Index(s.machines, usable[0])]
		awaited := slices.ContainsFunc(earlier, func(m *machine) bool { return m.Link == Untried })
		if !awaited || s.now.Sub(s.began) >= preferFirstFor {
			s.seed(usable[0])
		}
	case !held:
		s.reseed(slices.MaxFunc(usable, func(a, b *machine) int { return cmp.Compare(a.Own.Newest, b.Own.Newest) }))
	case !s.copiesFromPeers():
		if m := s.find(func(m *machine) bool { return m.usable() && !m.hasRun() }); m != nil {
			s.seed(m)
		}
	}
}

func (s *State) seed(m *machine) {
	s.do(Action{Verb: Say, Text: "sending the run to " + m.Name})
	m.order = Hold
	s.start(Seed, m, Dir{})
}

// reseed sends a run that has trained before to a machine, with the latest state that the client can get.
func (s *State) reseed(to *machine) {
	waited := s.now.Sub(cmp.Or(s.heldAt, s.began))
	mayHaveMore := func(m *machine) bool {
		saving := m.dropped != "" && m.Own.Active && waited < stopLimit
		return m.Link == Untried || m.unidentified || saving
	}
	if waited < reseedAfter || s.any(mayHaveMore) {
		return
	}
	if from, d := s.latest(); from != nil && s.addsTo(d, to) {
		s.start(Fetch, from, d)
		return
	}
	text := "no machine that takes part has all of the run, so it continues from " + s.localText(to)
	if unknown := s.filter(s.unknown); len(unknown) > 0 {
		s.once(Warn, text+". Any later steps of "+names(unknown)+" are computed again, unless the run reaches them")
	} else {
		s.once(Say, text)
	}
	s.seed(to)
}

// handleCutOff warns of machines that cannot reach the others. If several cannot reach the only machine that holds the
// run, and less than half of the run is trained, it moves the run to them once, since they may reach each other.
func (s *State) handleCutOff() {
	seekingFor := func(limit time.Duration) []*machine {
		return s.filter(func(m *machine) bool {
			return m.usable() && !m.hasRun() && m.Seeking && s.now.Sub(m.seeking) >= limit
		})
	}
	holders := s.filter(func(m *machine) bool { return m.usable() && m.Independent })
	if len(holders) == 0 { // there is no node to find yet
		for _, m := range s.machines {
			m.seeking = time.Time{}
		}
		return
	}
	if len(seekingFor(cutOffAfter)) == 0 {
		return
	}
	cutOff := seekingFor(cutOffAfter / 2)
	s.once(Warn, names(cutOff)+" can't reach "+names(holders)+"; "+s.cfg.Firewall)
	alone := len(s.filter(func(m *machine) bool { return m.usable() && !m.Seeking })) == 1
	if len(cutOff) >= 2 && alone && s.lastStep < s.cfg.Steps/2 && !s.moved {
		s.moved, s.heldAt, holders[0].dropped = true, s.now.Add(-reseedAfter), names(cutOff)+" can't reach it"
		s.once(Say, "moving the run with all steps of "+holders[0].Name+" to "+names(cutOff)+", which may reach each other")
	}
}

// giveOrders starts and ends nodes. No node starts before the record says that the run is seeded.
func (s *State) giveOrders() {
	joinable := s.any(func(m *machine) bool { return m.Phase == Running && !m.Seeking })
	for _, m := range s.filter(func(m *machine) bool { return m.up() && !m.busy() }) {
		lacksSeed := !s.cfg.Seeded || (!s.copiesFromPeers() && !m.hasRun())
		switch {
		case (m.dropped != "" || m.outdated) && !m.Absent:
			s.give(Hold, m)
		case !m.usable() || m.outdated || lacksSeed:
		case !m.Absent || joinable:
			s.give(Run, m)
		}
	}
}

// sayIfNeeded says when the run depends on the client's computer, and when it no longer does.
func (s *State) sayIfNeeded() {
	for _, m := range s.filter(func(m *machine) bool { return m.Mortal }) {
		s.once(Warn, "systemd may end the node of "+m.Name+" when this command logs out; "+
			"run 'loginctl enable-linger' there, and repeat the command")
	}
	holders := s.filter((*machine).worksAlone)
	listed := s.filter(func(m *machine) bool { return !m.Unlisted })
	upToDate := slices.ContainsFunc(holders, func(m *machine) bool { return !m.stale })
	needed := len(holders) < min(2, len(listed)) || !upToDate || s.any(s.awaitsSeed)
	if said := s.needed != nil && *s.needed == needed; said || s.usableAt.IsZero() {
		s.untrueAt = time.Time{}
		return
	}
	s.untrueAt = cmp.Or(s.untrueAt, s.now)
	if needed && s.cfg.Seeded && s.now.Sub(s.untrueAt) < retractAfter { // connections may just be reopening
		return
	}
	s.needed, s.untrueAt = &needed, time.Time{}
	text := "this computer is needed until two machines have the run"
	switch {
	case !needed && s.cfg.Waits:
		text = "the run has been copied to " + names(holders) + ", but waits for this computer to read each epoch"
	case !needed:
		text = "the run now continues without this computer, since it has been copied to " + names(holders) +
			"; the same command attaches to it again, and Ctrl-C stops it"
	case s.any(func(m *machine) bool { return m.Mortal }):
		text = "this computer is needed to keep its logins open"
	case len(listed) == 1:
		text = "this computer is needed until " + listed[0].Name + " has the run"
	case !s.copiesFromPeers():
		text = "this computer is needed until all machines have the run"
	}
	s.do(Action{Verb: Say, Text: text})
}

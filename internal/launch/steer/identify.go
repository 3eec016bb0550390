package steer

import (
	"cmp"
	"slices"
)

// A name says little about a machine: addresses change, and one host has several aliases. A disk says little too, since
// hosts share home directories and are cloned from images. So each name has its own directory, and a machine that lacks
// its directory takes over a sibling directory that no other machine accounts for.

// identify matches the machines with the directories that they see, and forgets the names that are obsolete.
func (s *State) identify() {
	for _, m := range slices.Clone(s.machines) {
		switch {
		case m.busy():
			m.unidentified = m.task.Verb == TakeOver
		case m.Unlisted && !m.Used:
			s.forget(m)
		case m.Unlisted && m.Link == Down:
			s.forgetIfMoved(m)
		case m.Absent && m.order == 0 && m.dropped == "":
			s.findDir(m)
		}
	}
}

func (s *State) forget(m *machine) {
	s.machines = s.filter(func(other *machine) bool { return other != m })
	s.do(Action{Verb: Forget, Machine: m.Name})
}

// forgetIfMoved forgets a name that the user no longer lists, if another machine has taken over its directory. A name
// that is still listed stays, since the other machine may only have a copy of its disk.
func (s *State) forgetIfMoved(old *machine) {
	heir := s.find(func(m *machine) bool {
		hasNewDir := slices.ContainsFunc(m.Siblings, func(d Dir) bool { return d.Node == old.Node })
		return slices.Contains(m.Former, old.Node) && !hasNewDir
	})
	if heir != nil {
		s.once(Say, heir.Name+" has the files of "+old.Name+", and takes its place")
		s.forget(old)
	}
}

// findDir decides whether a machine without a directory is a second name of another machine, has returned under a new
// name, or is new.
func (s *State) findDir(m *machine) {
	if twin := s.twinOf(m); twin != nil {
		if why := "it is the same machine as " + twin.Name; twin.Unlisted && !m.Unlisted {
			m.dropped, twin.aliased, twin.Unlisted = why, true, false
			s.once(Say, m.Name+" takes part under its earlier name, "+twin.Name)
		} else {
			s.drop(m, why)
		}
		if !m.Used {
			s.forget(m)
		}
		return
	}
	var strays []Dir
	for _, d := range m.Siblings {
		owner := s.find(func(other *machine) bool { return other.Node == d.Node })
		moving := s.any(func(other *machine) bool { return other.task.Verb == TakeOver && other.task.Dir.Node == d.Node })
		if awaited := owner != nil && owner.Link == Untried; awaited || moving {
			m.unidentified = true
			return
		}
		if isStray(d, owner) {
			strays = append(strays, d)
		}
	}
	if strays != nil {
		m.unidentified = true
		s.start(TakeOver, m, slices.MaxFunc(strays, func(a, b Dir) int { return cmp.Compare(a.Newest, b.Newest) }))
	} else if m.Used && !m.Settled && s.cfg.Seeded {
		s.once(Warn, m.Name+" answers, but has no files of the run"+s.cfg.Vanished)
	}
}

// twinOf returns the machine that stands for the same computer as m and has precedence over m, or nil.
func (s *State) twinOf(m *machine) *machine {
	return s.find(func(other *machine) bool {
		leftOut := other.dropped != "" && !other.retired
		if other == m || m.Instance == "" || other.Instance != m.Instance || leftOut {
			return false
		}
		earlier := slices.Index(s.machines, other) < slices.Index(s.machines, m)
		return !other.Absent || other.order != 0 || other.busy() || earlier
	})
}

// isStray reports whether no machine accounts for a directory. owner is the machine after which the directory is named,
// or nil.
func isStray(d Dir, owner *machine) bool {
	switch {
	case owner == nil:
		return !d.Active
	case owner.up(): // the owner's name may now lead to another computer
		return owner.Absent && owner.order == 0
	}
	return owner.Unlisted || !d.Active
}

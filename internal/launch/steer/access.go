package steer

import (
	"cmp"
	"time"
)

// checkLimit is how long a new run waits for the other machines to try its bucket, after the first one has.
const checkLimit = 20 * time.Second

// checksAccess reports whether a new run must not begin, since its machines are still trying its bucket, or since some
// are Denied. The latter ends the command. Once the run has begun, a new machine that is Denied is only left out. One
// that has the run keeps its node, which waits for the bucket or says why it fails.
func (s *State) checksAccess() bool {
	if s.cfg.Access == "" || !s.any((*machine).up) {
		return false
	}
	denied := s.filter(func(m *machine) bool { return m.usable() && m.Absent && m.Denied != "" })
	if s.cfg.Seeded || s.any((*machine).busy) {
		for _, m := range denied {
			s.drop(m, "it cannot read the data: "+m.Denied+"\n"+s.cfg.Access)
		}
		return false
	}
	s.checkedAt = cmp.Or(s.checkedAt, s.now)
	awaited := s.filter(func(m *machine) bool { return m.Link == Untried || m.Link == Pending })
	if waited := s.now.Sub(s.checkedAt); len(awaited) > 0 && waited < checkLimit {
		if waited >= noticeAfter {
			s.once(Say, "waiting for "+names(awaited)+" to try the bucket")
		}
		return true
	}
	if len(denied) == 0 {
		return false
	}
	s.failure = "the run was not started, since " + names(denied) + " cannot read the data:"
	for _, m := range denied {
		s.failure += "\n  " + m.Name + ": " + m.Denied
	}
	s.failure += "\n" + s.cfg.Access
	s.Interrupt()
	return true
}

package journal

import (
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// Undone knows which state changes in the journals of a run are no longer part of it: those before a rollback, and those with
// which a run ended that went on later with another end. The zero value knows of none.
type Undone struct {
	rollbacks map[uint64]rollback // by generation
	shared    map[string]Start    // by run: the last state that a run has which continued it
	current   Start
	began     time.Time // of current
}

// rollback is a return to the state after a step.
type rollback struct {
	step uint64
	at   time.Time
}

// Add takes a record, and the start that it is or none. It reports whether that undoes state changes.
func (u *Undone) Add(r *Record, s Start, started bool) bool {
	if started {
		return u.start(s, r.Time)
	}
	if r.Flawed || r.EventKind() != report.EventRollback {
		return false
	}
	// The nodes may have recorded different steps; the highest is the one that they continued from.
	old, known := u.rollbacks[r.Generation]
	if known && r.Step <= old.step {
		return false
	}
	if u.rollbacks == nil {
		u.rollbacks = map[uint64]rollback{}
	}
	u.rollbacks[r.Generation] = rollback{r.Step, r.Time}
	return true
}

func (u *Undone) start(s Start, at time.Time) (news bool) {
	if at.After(u.began) {
		news = u.current.Run != "" && u.current.Run != s.Run
		u.current, u.began = s, at
	}
	if old, known := u.shared[s.Continues]; s.Continues != "" && (!known || s.Version > old.Version) {
		if u.shared == nil {
			u.shared = map[string]Start{}
		}
		u.shared[s.Continues] = s
		news = true
	}
	return news
}

// Current returns the fingerprint of the run that started last.
func (u *Undone) Current() string { return u.current.Run }

// Ended reports whether a step or epoch of a run came after the state from which the run went on later.
func (u *Undone) Ended(run string, r *Record) bool {
	if run == u.current.Run {
		return false
	}
	if r.T == "epoch" {
		return r.Step > u.shared[run].Step
	}
	return r.Transition > u.shared[run].Version
}

// RolledBack reports whether a step or epoch was undone by a rollback after it.
func (u *Undone) RolledBack(r *Record) bool {
	for generation, back := range u.rollbacks {
		if r.Generation <= generation && r.Step > back.step && r.Time.Before(back.at) {
			return true
		}
	}
	return false
}

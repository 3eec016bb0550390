package fleet

import (
	"slices"
	"sync"

	"github.com/dlnode/dlnode/train/report"
)

// EventUnsaved is the event of a node that has ended, but stays until the disk takes its last checkpoint.
const EventUnsaved report.EventKind = "unsaved"

// Unsaved lists the fleets that cannot end, because a node has reported EventUnsaved. The zero value is an empty list.
// Its methods may be called from any goroutine.
type Unsaved struct {
	mu     sync.Mutex
	fleets []unsavedFleet
}

type unsavedFleet struct {
	*Fleet
	reason string
}

// Reason says what one of the fleets waits for, or returns "" if there is none.
func (u *Unsaved) Reason() string {
	if all := u.list(); len(all) > 0 {
		return all[0].reason
	}
	return ""
}

// Discard kills the nodes of the fleets, and so gives up their unsaved steps.
func (u *Unsaved) Discard() {
	for _, f := range u.list() {
		f.sup.Close()
	}
}

func (u *Unsaved) list() []unsavedFleet {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.fleets)
}

func (u *Unsaved) add(f *Fleet, reason string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.fleets = append(u.fleets, unsavedFleet{f, reason})
}

func (u *Unsaved) remove(f *Fleet) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.fleets = slices.DeleteFunc(u.fleets, func(other unsavedFleet) bool { return other.Fleet == f })
}

// keepUnsaved handles the EventUnsaved of a node.
func (f *Fleet) keepUnsaved(id, reason string) {
	if f.sup.Spare(id) != nil { // all nodes have ended meanwhile
		return
	}
	f.cfg.Unsaved.add(f, reason)
	if f.cfg.Warn != nil { // otherwise Display shows the event
		f.cfg.Warn(reason)
	}
}

package fleet

import (
	"os"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/sys/interrupt"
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

// isUnsaved reports whether all nodes with the state of the newest result have ended with an error.
func isUnsaved(newest report.Result, results map[string]*report.Result) bool {
	for _, r := range results {
		if r.Transition == newest.Transition && r.Error == "" {
			return false
		}
	}
	return newest.Error != ""
}

// keepUnsaved handles the EventUnsaved of a node.
func (f *Fleet) keepUnsaved(id, reason string) {
	if f.sup.Spare(id) != nil { // all nodes have ended meanwhile
		return
	}
	switch {
	case f.endWait != nil: // another node already waits
	case f.cfg.Unsaved != nil:
		f.cfg.Unsaved.add(f, reason)
		f.endWait = func() { f.cfg.Unsaved.remove(f) }
	default:
		f.endWait = interrupt.Watch(func(os.Signal) { f.sup.Close() })
		f.out.Print("Ctrl-C or SIGTERM gives up the unsaved steps")
		reason += "; Ctrl-C or SIGTERM gives it up"
	}
	if f.cfg.Warn != nil { // otherwise Display shows the event
		f.cfg.Warn(reason)
	}
}

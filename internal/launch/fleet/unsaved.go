package fleet

import (
	"context"
	"os"
	"sync"

	"github.com/dlnode/dlnode/internal/sys/interrupt"
	"github.com/dlnode/dlnode/train/report"
)

// EventUnsaved is the event of a node that has ended, but stays until the disk takes its last checkpoint.
const EventUnsaved report.EventKind = "unsaved"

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
		ctx, cancel := context.WithCancel(context.Background())
		var waiting sync.WaitGroup
		waiting.Go(func() {
			f.cfg.Unsaved(ctx, reason)
			f.sup.Close()
		})
		f.endWait = func() { cancel(); waiting.Wait() }
	default:
		f.endWait = f.giveUpOnRequest()
		f.out.Print("warning: the nodes wait for disk space; Ctrl-C or SIGTERM gives up the unsaved steps")
		reason += "; Ctrl-C or SIGTERM gives it up"
	}
	if f.cfg.Warn != nil { // otherwise Display shows the event
		f.cfg.Warn(reason)
	}
}

// giveUpOnRequest kills the nodes at the next request to stop, unless end is called before.
func (f *Fleet) giveUpOnRequest() (end func()) {
	unwatch := interrupt.Watch(func(os.Signal) { f.sup.Close() })
	if f.cfg.UntilGivenUp == nil {
		return unwatch
	}
	forget := context.AfterFunc(f.cfg.UntilGivenUp(), f.sup.Close)
	return func() {
		forget()
		unwatch()
	}
}

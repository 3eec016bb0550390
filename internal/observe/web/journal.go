package web

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/observe"
)

// History is a run as recorded in its journals. *observe.History implements it.
type History interface {
	Poll() (observe.Run, error) // what has changed since the last call
	Run() observe.Run           // the whole run
}

// historyReader reads a History on demand, on a separate goroutine: the first read of a long run takes seconds.
type historyReader struct {
	open   func() (History, error) // the error wraps fs.ErrNotExist while there is no journal
	log    *slog.Logger
	wanted notify.Signal    // a caller is waiting
	read   notify.Broadcast // the journal has been read
	run    atomic.Pointer[observe.Run]

	// The goroutine alone uses these.
	history History
	failed  string // the last error in the log
}

func newHistoryReader(open func() (History, error), log *slog.Logger) *historyReader {
	return &historyReader{open: open, log: log, wanted: notify.NewSignal()}
}

// now returns the current run, or the last known one if ctx ends first.
func (f *historyReader) now(ctx context.Context) observe.Run {
	read := f.read.Next()
	f.wanted.Send()
	notify.Wait(ctx, read, 0)
	return *cmp.Or(f.run.Load(), &observe.Run{})
}

// follow reads the history on demand until ctx ends.
func (f *historyReader) follow(ctx context.Context) {
	for notify.Wait(ctx, f.wanted, 0) {
		news, err := f.poll()
		if err != nil && err.Error() != f.failed {
			f.failed = err.Error()
			f.log.Warn("cannot read the journal; the live page will not show learning curves", "error", err)
		}
		if news {
			f.run.Store(new(f.history.Run()))
		}
		f.read.Send()
	}
}

// poll reports whether something has changed.
func (f *historyReader) poll() (news bool, err error) {
	if f.history != nil {
		changes, err := f.history.Poll()
		return err == nil && isNews(changes), err
	}
	h, err := f.open()
	if err == nil {
		f.history = h
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return f.history != nil, err
}

// isNews reports whether what Poll has returned has any changes.
func isNews(r observe.Run) bool {
	hasResults := r.Steps != nil || r.Epochs != nil || r.Base != nil || r.Periods != nil
	return hasResults || r.Events != nil || r.Progress != nil || r.Nodes != nil || r.State != "" || r.Error != ""
}

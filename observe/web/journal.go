package web

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"sync"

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
	wanted chan struct{} // signals that a caller is waiting

	// The goroutine alone uses these.
	history History
	failed  string // the last error in the log

	mu   sync.Mutex
	run  observe.Run
	read chan struct{} // closed when run is next updated
}

func newHistoryReader(open func() (History, error), log *slog.Logger) *historyReader {
	return &historyReader{open: open, log: log, wanted: make(chan struct{}, 1), read: make(chan struct{})}
}

// now returns the current run, or the last known one if ctx ends first.
func (f *historyReader) now(ctx context.Context) observe.Run {
	f.mu.Lock()
	read := f.read
	f.mu.Unlock()
	signal(f.wanted)
	select {
	case <-read:
	case <-ctx.Done():
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.run
}

// follow reads the history on demand until ctx ends.
func (f *historyReader) follow(ctx context.Context) {
	for {
		select {
		case <-f.wanted:
		case <-ctx.Done():
			return
		}
		news, err := f.poll()
		if err != nil && err.Error() != f.failed {
			f.failed = err.Error()
			f.log.Warn("cannot read the journal; the live page will not show learning curves", "error", err)
		}
		run := f.run // only this goroutine changes it
		if news {
			run = f.history.Run()
		}
		f.mu.Lock()
		f.run = run
		close(f.read)
		f.read = make(chan struct{})
		f.mu.Unlock()
	}
}

// poll reports whether something has changed.
func (f *historyReader) poll() (news bool, err error) {
	if f.history != nil {
		changes, err := f.history.Poll()
		return err == nil && isNews(changes), err
	}
	h, err := f.open()
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	f.history = h
	return true, nil
}

// isNews reports whether what Poll has returned has any changes.
func isNews(r observe.Run) bool {
	return r.Steps != nil || r.Epochs != nil || r.Events != nil || r.Progress != nil || r.Nodes != nil || r.State != ""
}

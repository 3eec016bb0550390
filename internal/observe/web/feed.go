package web

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/observe"
)

// Source provides the data that a page shows.
type Source interface {
	// Read returns the current state, or as much as is available when ctx ends. A single goroutine calls it, at most twice a second, and
	// only while there are readers. Neither side may modify the result.
	Read(ctx context.Context) observe.Update

	// Knows reports whether a URL, such as http://127.0.0.1:7001, is or was that of the page of a node of this cluster. It must be safe for
	// concurrent use.
	Knows(page string) bool
}

const (
	interval  = time.Second / 2 // between two reads of the source
	heartbeat = 2 * time.Second // after which a line is sent although nothing has changed
	keptLines = 16              // for slow readers

	readTimeout = 50 * time.Millisecond // after that, the page is first drawn with partial data
	lastTimeout = time.Second           // for the final read
)

// feed has the lines of the stream. The goroutine of run writes them while there are readers.
type feed struct {
	source Source
	log    *slog.Logger
	wake   notify.Signal // there is a new reader
	failed sync.Once     // an encoding error was logged

	mu      sync.Mutex
	readers int
	current bool             // the fields below are up to date
	state   observe.Update   // the state that the lines describe
	whole   []byte           // state as a line; nil until a reader needs it
	lines   [][]byte         // the last ones
	next    uint64           // number of the line that comes next
	sent    time.Time        // when the last line was added
	news    notify.Broadcast // one of these fields has changed
	closed  bool
}

func newFeed(source Source, log *slog.Logger) *feed {
	return &feed{source: source, log: log, wake: notify.NewSignal()}
}

// run reads the source until ctx ends. It then reads it one last time, and ends the streams.
func (f *feed) run(ctx context.Context) {
	for f.awaitReader(ctx) {
		f.read(ctx, readTimeout)
		notify.Wait(ctx, nil, interval)
	}
	f.end()
}

// read reads the source.
func (f *feed) read(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	f.renew(f.source.Read(ctx), time.Now())
}

// awaitReader waits for a reader. It returns false when ctx ends.
func (f *feed) awaitReader(ctx context.Context) bool {
	for ctx.Err() == nil {
		f.mu.Lock()
		if f.readers > 0 {
			f.mu.Unlock()
			return true
		}
		f.current, f.lines, f.whole = false, nil, nil
		f.mu.Unlock()
		notify.Wait(ctx, f.wake, 0)
	}
	return false
}

// renew replaces the state and adds a line with the changes.
func (f *feed) renew(to observe.Update, now time.Time) {
	c := changes(f.state, to) // only this goroutine changes the state
	if f.current && c.empty() && now.Sub(f.sent) < heartbeat {
		return
	}
	b, err := encode(c)
	if err != nil {
		f.failed.Do(func() { f.log.Error("cannot update the live page", "error", err) })
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current {
		f.lines = append(f.lines[max(0, len(f.lines)+1-keptLines):], b)
		f.next++
	}
	f.state, f.current, f.sent = to, true, now
	if !c.empty() {
		f.whole = nil
	}
	f.news.Send()
}

// encode returns a line of the stream.
func encode(l line) ([]byte, error) {
	b, err := json.Marshal(l)
	return append(b, '\n'), err
}

func (f *feed) end() {
	f.mu.Lock()
	readers := f.readers
	f.mu.Unlock()
	if readers > 0 {
		f.read(context.Background(), lastTimeout)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	f.news.Send()
}

// reader is a position in a feed.
type reader struct {
	feed    *feed
	started bool
	at      uint64 // number of the next line
}

// open adds a reader. The caller closes it.
func (f *feed) open() *reader {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readers++
	f.wake.Send()
	return &reader{feed: f}
}

func (r *reader) close() {
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	r.feed.readers--
}

// next waits for the next line. The first line holds the full state, as does the line after a gap. The error is io.EOF after the last line.
func (r *reader) next(ctx context.Context) ([]byte, error) {
	for {
		b, news, err := r.take()
		if b != nil || err != nil {
			return b, err
		}
		if !notify.Wait(ctx, news, 0) {
			return nil, context.Cause(ctx)
		}
	}
}

// take returns the next line if there is one, or else a channel that is closed when there may be.
func (r *reader) take() ([]byte, <-chan struct{}, error) {
	f := r.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	late := f.next - r.at
	switch {
	case f.current && (!r.started || late > uint64(len(f.lines))):
		b, err := f.all()
		r.started, r.at = true, f.next
		return b, nil, err
	case f.current && late > 0:
		r.at++
		return f.lines[len(f.lines)-int(late)], nil, nil
	case f.closed:
		return nil, nil, io.EOF
	}
	return nil, f.news.Next(), nil
}

// all returns the whole state as a line. The caller holds the mutex.
func (f *feed) all() (b []byte, err error) {
	if f.whole == nil {
		l := changes(observe.Update{}, f.state)
		l.Reset = true
		f.whole, err = encode(l)
	}
	return f.whole, err
}

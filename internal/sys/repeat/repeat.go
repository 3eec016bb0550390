// Package repeat keeps a warning that repeats from flooding a log. The first occurrence is logged, and later
// occurrences are counted.
package repeat

import (
	"context"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"
)

// CountKey is the attribute that holds the number of omitted warnings that a record stands for.
const CountKey = "more_like_this"

// While a warning repeats, its count is logged after FirstInterval, and then after twice as long each time, up to maxInterval.
const (
	FirstInterval = time.Minute
	maxInterval   = time.Hour
)

// A Counter decides which warnings are logged. The zero value is ready, and is safe for concurrent use.
type Counter struct {
	// Limit is the number of new subjects that are logged per FirstInterval; 0 means no limit. Further subjects add to
	// the next count.
	Limit int

	mu       sync.Mutex
	subjects map[string]*subject
	began    time.Time // of the interval to which Limit applies
	added    int       // subjects since then
	overflow int       // warnings that Limit has excluded since the last line
}

// subject is a warning that was logged.
type subject struct {
	next     time.Time // the earliest time at which it is logged again
	interval time.Duration
	omitted  int
	log      func(omitted int) // logs its latest occurrence
}

// Add calls log unless the warning is only counted. omitted is the number of warnings that the line stands for besides itself.
func (c *Counter) Add(about string, log func(omitted int)) {
	if omitted, due := c.due(about, log, time.Now()); due {
		log(omitted)
	}
}

func (c *Counter) due(about string, log func(int), now time.Time) (omitted int, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.began) >= FirstInterval {
		c.began, c.added = now, 0
		c.forgetEnded(now)
	}
	s := c.subjects[about]
	switch {
	case s == nil && c.Limit > 0 && c.added >= c.Limit:
		c.overflow++
		return 0, false
	case s == nil:
		s = &subject{interval: FirstInterval}
		c.subjects[about] = s
		c.added++
	case now.Before(s.next):
		s.omitted, s.log = s.omitted+1, log
		return 0, false
	}
	omitted = s.omitted + c.overflow
	s.next, s.interval, s.omitted, c.overflow = now.Add(s.interval), min(2*s.interval, maxInterval), 0, 0
	return omitted, true
}

// forgetEnded deletes the subjects that no longer repeat. A subject with omitted warnings is kept for longer, so that
// their count can still be logged.
func (c *Counter) forgetEnded(now time.Time) {
	if c.subjects == nil {
		c.subjects = map[string]*subject{}
	}
	maps.DeleteFunc(c.subjects, func(_ string, s *subject) bool {
		return !now.Before(s.next) && (s.omitted == 0 || c.Limit > 0 && now.Sub(s.next) >= maxInterval)
	})
}

// Flush logs the warnings that were only counted so far.
func (c *Counter) Flush() {
	c.mu.Lock()
	subjects := c.subjects
	c.subjects = map[string]*subject{}
	c.mu.Unlock()
	for _, about := range slices.Sorted(maps.Keys(subjects)) {
		if s := subjects[about]; s.omitted > 0 {
			s.log(s.omitted - 1)
		}
	}
}

// number matches a number that is no part of a name such as node-2.
var number = regexp.MustCompile(`(^|[^\pL\pN.@-])\d[\d.]*`)

// WithoutNumbers removes the numbers from a text, so that texts that differ only in a step, a size or a port compare equal.
func WithoutNumbers(text string) string { return number.ReplaceAllString(text, "$1") }

// Logger returns a logger that counts repeated warnings and errors, and a function that logs the remaining counts. Records repeat if they
// have the same message and the same text attributes, apart from the numbers in these. An event's message is such a text too.
func Logger(to *slog.Logger) (_ *slog.Logger, flush func()) {
	if _, counts := to.Handler().(handler); counts {
		return to, func() {}
	}
	h := handler{to.Handler(), &Counter{}}
	return slog.New(h), h.counter.Flush
}

type handler struct {
	slog.Handler
	counter *Counter
}

func (h handler) WithAttrs(a []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(a), h.counter}
}
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.counter}
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return h.Handler.Handle(ctx, r)
	}
	message, details := r.Message, ""
	for a := range r.Attrs {
		switch a.Key {
		case CountKey: // another Counter has let it pass
			return h.Handler.Handle(ctx, r)
		case "event":
			message = WithoutNumbers(message)
		case "peer", "addr", "dir":
			details += " " + a.Value.String()
		default:
			details += " " + WithoutNumbers(a.Value.String())
		}
	}
	r = r.Clone()
	h.counter.Add(message+details, func(omitted int) {
		if omitted > 0 {
			r.AddAttrs(slog.Int(CountKey, omitted))
		}
		_ = h.Handler.Handle(ctx, r) // a logger ignores this error too
	})
	return nil
}

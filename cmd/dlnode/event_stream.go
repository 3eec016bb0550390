package main

import (
	"cmp"
	"encoding/hex"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train/report"
)

// An eventStream is the output of train and launch with --events. It is a runner.Reporter, and safe for concurrent use.
type eventStream struct {
	queue  lineQueue
	client *client // for whom the events are worded; may be nil

	mu          sync.Mutex
	fingerprint *[32]byte      // of the run, once a local node is ready
	result      *runner.Result // printed last; nil until training has ended
	nonfinite   int            // counts the events about results that are not finite
}

// newEventStream returns a stream that calls broken if its reader has gone.
func newEventStream(out *printer, broken func()) *eventStream {
	return &eventStream{queue: lineQueue{out: out, broken: broken}}
}

func (s *eventStream) Log() *slog.Logger { return slog.New(ui.Handler{Func: s.record}) }
func (s *eventStream) Interactive() bool { return true }
func (s *eventStream) Close() error      { return nil }

// Line prints progress, the ends and states of epochs, and the logs of batches. The events of a node arrive through its
// log.
func (s *eventStream) Line(l report.Line) {
	switch {
	case l.Progress != nil, l.Epoch != nil, l.EpochState != nil, l.Batches != nil:
		s.queue.add(l)
	case l.Ready != nil:
		s.mu.Lock()
		defer s.mu.Unlock()
		if run, err := hex.DecodeString(l.Ready.Trajectory); err == nil && len(run) == len(s.fingerprint) {
			s.fingerprint = (*[32]byte)(run)
		}
	}
}

// readyRun returns the run fingerprint, or nil if no local node is ready.
func (s *eventStream) readyRun() *[32]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fingerprint
}

func (s *eventStream) Result(r runner.Result) {
	if r.Finished && r.Speedup != nil && r.Speedup.Advice() != "" {
		s.Event(report.Event{Step: r.Step, Text: "advice: " + r.Speedup.Advice()})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.result = &r
}

// Write prints a message for a person as an event.
func (s *eventStream) Write(b []byte) (int, error) {
	if text := strings.TrimSpace(string(b)); text != "" {
		s.Event(report.Event{Text: strings.TrimPrefix(text, "dlnode: ")})
	}
	return len(b), nil
}

// record prints a log record as an event.
func (s *eventStream) record(r slog.Record) {
	text, kind := ui.RecordText(r)
	e := report.Event{Time: r.Time, Kind: string(kind), Text: text}
	for a := range r.Attrs {
		switch number, _ := a.Value.Any().(uint64); a.Key {
		case "generation":
			e.Generation = number
		case "step":
			e.Step = number
		}
	}
	s.Event(e)
}

// warningMark matches the start of a warning for a person. Its first group is the name of a node, if there is one.
var warningMark = regexp.MustCompile(`^(\S+: )?(?:warning|error): `)

// troubles are the events with the level warn, besides those that a node logs as warnings.
var troubles = []report.EventKind{
	report.EventLost, report.EventStuck, report.EventFault, report.EventExpelled, report.EventSkipped,
	report.EventStandbyLost,
}

// Event prints an event with its level, unless a person would not be shown it.
func (s *eventStream) Event(e report.Event) {
	kind := cmp.Or(e.EventKind(), report.EventMessage)
	if s.omits(kind) {
		return
	}
	e.Time, e.Kind, e.Level = cmp.Or(e.Time, time.Now()), string(kind), report.LevelInfo
	if warningMark.MatchString(e.Text) || journal.Warns(kind) || slices.Contains(troubles, kind) {
		e.Level, e.Text = report.LevelWarn, warningMark.ReplaceAllString(e.Text, "$1")
	}
	if e.Text = s.client.reword(e.Text); e.Text != "" || s.client == nil {
		s.queue.add(report.Line{Event: &e})
	}
}

func (s *eventStream) omits(kind report.EventKind) bool {
	if kind != report.EventNonfinite && kind != report.EventSkipped {
		return kind == report.EventViewRejected || kind == diag.Detail
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nonfinite++
	return s.nonfinite > nonfiniteShown
}

// end prints the result unless the command has failed, and returns when the reader has all lines.
func (s *eventStream) end(hasFailed bool) error {
	defer s.queue.close()
	if hasFailed {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	result, err := savedResult(*cmp.Or(s.result, &runner.Result{}), s.fingerprint)
	if err == nil {
		s.queue.add(report.Line{Result: &result})
	}
	return err
}

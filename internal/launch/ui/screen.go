package ui

import (
	"cmp"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/train/report"
)

// Config configures a Screen.
type Config struct {
	// Live redraws the last line, which needs a terminal.
	Live bool
	// ASCII draws the bar without box characters.
	ASCII bool
	// Color highlights warnings and errors, if Live is set.
	Color bool
	// RedrawEvery is the minimum time between two redraws; 0 means 100 ms.
	RedrawEvery time.Duration
	// LineEvery is the minimum time between two plain lines; 0 means 5 s.
	LineEvery time.Duration
}

// Screen decides what to write. It is pure: each method takes the time and returns the bytes to write.
// It must not be used by several goroutines at once.
type Screen struct {
	cfg      Config
	progress Progress
	measured time.Time        // when that progress was current
	began    time.Time        // when the first progress came
	from     uint64           // its step
	ended    *report.EpochEnd // the last epoch, if it has no plain line yet
	endStep  uint64           // at which the last epoch ended; 0 before the first
	complete bool             // the last epoch has ended
	started  bool             // Progress was called
	stale    bool             // progress has changed since it was written
	drawn    bool             // the cursor is on the live line
	last     time.Time        // when progress was last written
	closed   bool
	paused   bool // the live line is not drawn
}

// NewScreen returns an empty screen.
func NewScreen(cfg Config) *Screen {
	cfg.RedrawEvery, cfg.LineEvery = cmp.Or(cfg.RedrawEvery, 100*time.Millisecond), cmp.Or(cfg.LineEvery, 5*time.Second)
	return &Screen{cfg: cfg}
}

// Control sequences of ECMA-48.
const (
	lineStart = "\r"
	eraseLine = "\x1b[K" // from the cursor to the end
)

// Progress sets the progress, and shows it if the last one was shown long enough ago.
func (s *Screen) Progress(now time.Time, p Progress, width int) []byte {
	if s.closed {
		return nil
	}
	if !s.started || p.Title != "" && p.Step < s.progress.Step { // a second pass has its own pace
		s.began, s.from = now, p.Step
	}
	if p.Title != "" && p.Step > s.from && p.Step < p.Steps { // the pace so far, as of the last step
		p.Left = s.progress.Left
		if p.Step != s.progress.Step {
			p.Left = now.Sub(s.began) / time.Duration(p.Step-s.from) * time.Duration(p.Steps-p.Step)
		}
	}
	s.progress, s.started, s.stale = p, true, true
	s.measured = now.Add(-p.Age)
	return s.Tick(now, width)
}

// EndEpoch writes a line with the metrics of an epoch. In plain output, the line is delayed until the previous line is
// old enough or an event follows, and is replaced if another epoch ends first.
func (s *Screen) EndEpoch(now time.Time, e report.EpochEnd, width int) []byte {
	if s.closed {
		return nil
	}
	s.endStep, s.complete = e.Step, e.Step == e.Steps
	if !s.cfg.Live {
		s.ended = &e
		return s.Tick(now, width)
	}
	out := append(s.erase(), EpochText(e, s.progress.Rate, s.progress.World, width-1)+"\n"...)
	if s.started && !s.complete {
		out = append(out, s.redraw(now, width)...)
	}
	return out
}

// Tick is to be called regularly. It shows what was not shown yet.
func (s *Screen) Tick(now time.Time, width int) []byte {
	s.age(now)
	switch {
	case s.closed:
		return nil
	case s.cfg.Live && s.started && (s.last.IsZero() || now.Sub(s.last) >= s.cfg.RedrawEvery):
		return s.redraw(now, width)
	case !s.cfg.Live && (s.last.IsZero() || now.Sub(s.last) >= s.lineInterval(now)):
		return s.line(now)
	}
	return nil
}

// age updates the age of periodic progress. A plain line shows the age when the progress turns stale, and whenever the
// age has doubled.
func (s *Screen) age(now time.Time) {
	if !s.progress.Periodic || s.complete {
		return
	}
	if age := now.Sub(s.measured); s.cfg.Live || age >= max(StaleAfter, 2*s.progress.Age) {
		s.progress.Age, s.stale = age, true
	}
}

// lineInterval returns the time between two plain lines. It grows to a minute, or the log of a run of days would be too long to read.
func (s *Screen) lineInterval(now time.Time) time.Duration {
	return max(s.cfg.LineEvery, min(now.Sub(s.began)/100, time.Minute))
}

// Event writes lines above the live line. On a terminal they are wrapped between words.
func (s *Screen) Event(now time.Time, text string, width int) []byte {
	out, style := s.erase(), Style{}
	if s.cfg.Live {
		style = Style{Width: width, Color: s.cfg.Color}
	} else if s.ended != nil { // the epoch ended before the event
		out = s.line(now)
	}
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		out = append(append(out, style.Format(Clean(line))...), '\n')
	}
	if s.cfg.Live && s.started && !s.closed {
		out = append(out, s.redraw(now, width)...)
	}
	return out
}

// Close shows what was not shown yet and ends the live line. After the last epoch, whose line has all
// figures, a live line is removed. Events are still written after it, progress is not.
func (s *Screen) Close(now time.Time, width int) []byte {
	if s.closed {
		return nil
	}
	var out []byte
	switch {
	case !s.cfg.Live:
		s.stale = s.stale && !s.complete
		out = s.line(now)
	case s.complete:
		out = s.erase()
	case s.started:
		out = append(s.redraw(now, width), '\n')
	}
	s.drawn, s.closed = false, true
	return out
}

// redraw writes the live line over the old one. It leaves the last column free, since some terminals
// wrap there.
func (s *Screen) redraw(now time.Time, width int) []byte {
	if s.paused {
		return nil
	}
	s.drawn, s.stale, s.last = true, false, now
	return []byte(lineStart + Line(s.progress, width-1, s.cfg.ASCII) + eraseLine)
}

// erase removes the live line, if there is one.
func (s *Screen) erase() []byte {
	if !s.drawn {
		return nil
	}
	s.drawn = false
	return []byte(lineStart + eraseLine)
}

// line writes a plain line: the last epoch that has ended without one, or else new progress.
func (s *Screen) line(now time.Time) []byte {
	text := ""
	switch {
	case s.ended != nil:
		text = EpochText(*s.ended, s.progress.Rate, s.progress.World, 0)
		s.stale = s.stale && s.progress.Step > s.ended.Step
	case s.stale && !s.repeatsEpoch():
		text = join(partsOf(s.progress), gap)
		s.stale = false
	default:
		return nil
	}
	s.ended, s.last = nil, now
	return []byte(text + "\n")
}

// repeatsEpoch reports whether the progress adds nothing to the line of the last epoch.
func (s *Screen) repeatsEpoch() bool {
	return s.endStep > 0 && s.progress.Step == s.endStep && s.progress.Note == "" && s.progress.Age < StaleAfter
}

// Clean replaces control characters, since events contain names and texts from other machines.
func Clean(line string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return ' '
		case escape.IsControl(r):
			return '\uFFFD'
		}
		return r
	}, line)
}

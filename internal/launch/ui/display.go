package ui

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/dlnode/dlnode/train/report"
)

// Display writes a Screen. Its methods may be called from any goroutine.
type Display struct {
	mu     sync.Mutex
	screen *Screen
	w      io.Writer
	width  func() int
	held   []byte // the output during a pause
	err    error  // first error of writing; nothing is written after it

	stop chan struct{}
	done chan struct{}
	once sync.Once
}

// fallbackWidth is for terminals that don't report their width.
const fallbackWidth = 80

// TerminalWidth returns the number of columns of a terminal.
func TerminalWidth(f *os.File) int {
	if w, _, err := term.GetSize(int(f.Fd())); err == nil && w > 0 {
		return w
	}
	return fallbackWidth
}

// Start returns a display on any writer. It calls width before each redrawing. The caller has to close
// it.
func Start(w io.Writer, cfg Config, width func() int) *Display {
	d := &Display{
		screen: NewScreen(cfg), w: w, width: width,
		stop: make(chan struct{}), done: make(chan struct{}),
	}
	go d.tick()
	return d
}

// tick redraws regularly.
func (d *Display) tick() {
	defer close(d.done)
	ticker := time.NewTicker(d.screen.cfg.RedrawEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			d.write((*Screen).Tick)
		case <-d.stop:
			return
		}
	}
}

// Progress shows the progress of the run. It keeps p.Values.
func (d *Display) Progress(p Progress) {
	d.write(func(s *Screen, now time.Time, width int) []byte { return s.Progress(now, p, width) })
}

// EndEpoch shows the figures of an epoch. It keeps e.Values.
func (d *Display) EndEpoch(e report.EpochEnd) {
	d.write(func(s *Screen, now time.Time, width int) []byte { return s.EndEpoch(now, e, width) })
}

// Event shows a text above the progress line.
func (d *Display) Event(text string) {
	d.write(func(s *Screen, now time.Time, width int) []byte { return s.Event(now, text, width) })
}

// Pause erases the progress line, and holds back all output until resume is called, so that another program can ask a
// question on the terminal. Pauses must not overlap.
func (d *Display) Pause() (resume func()) {
	set := func(paused bool) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.emit(append(d.screen.erase(), d.held...))
		d.screen.paused, d.held = paused, nil
	}
	set(true)
	return func() { set(false) }
}

// Close shows the last progress and stops redrawing. It returns the first error of writing. It may be
// called again.
func (d *Display) Close() error {
	d.once.Do(func() {
		close(d.stop)
		<-d.done
		d.write((*Screen).Close)
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// write writes what the screen decides.
func (d *Display) write(decide func(s *Screen, now time.Time, width int) []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if out := decide(d.screen, time.Now(), d.width()); d.screen.paused {
		d.held = append(d.held, out...)
	} else {
		d.emit(out)
	}
}

func (d *Display) emit(out []byte) {
	if len(out) == 0 || d.err != nil {
		return
	}
	n, err := d.w.Write(out)
	if err == nil && n < len(out) {
		err = io.ErrShortWrite
	}
	d.err = errors.Join(d.err, err)
}

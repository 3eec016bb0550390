package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// progressMeter shows the progress of a download, decoding or recomputation: on a terminal in one line
// that is redrawn, otherwise in one line for each file, and one every ten seconds.
type progressMeter struct {
	out *printer

	mu           sync.Mutex
	file, source string    // of the last call of show
	drawn        time.Time // when a line was last written
	open         bool      // the line has no line end yet
	transient    bool      // it is erased instead of ended

	readers     int    // calls that are reading data
	stopReading func() // ends the display of their elapsed time
}

func (m *progressMeter) show(p dataset.Progress) {
	p.File = diag.DataName(p.File) // it may be a kind of data
	switch {
	case p.Doing == "reserving":
		m.announce(p)
	case p.Doing != "reading":
		m.showWithETA(p, 0)
	case p.Done < p.Total:
		m.beginReading(p.File)
	default:
		m.endReading()
	}
}

// announce says how much data will be written.
func (m *progressMeter) announce(p dataset.Progress) {
	m.end()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.printf("writing %s of samples to %s\n", byteCount(p.Total), p.File)
}

// The times without output after which the elapsed time is shown.
const (
	briefSilence = 2 * time.Second  // on a terminal, and in a log for the first line on reading
	longSilence  = 15 * time.Second // otherwise
)

// beginReading shows the elapsed time of reading data, until each call has been followed by one of endReading.
func (m *progressMeter) beginReading(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.readers++; m.readers > 1 {
		return
	}
	began, silence := time.Now(), briefSilence
	m.stopReading = repeatedly(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.showElapsed("reading "+name, began, silence) {
			silence = longSilence
		}
	})
}

func (m *progressMeter) endReading() {
	m.mu.Lock()
	m.readers--
	last, stop := m.readers == 0, m.stopReading
	m.mu.Unlock()
	if last {
		stop()
		m.end()
	}
}

// repeatedly calls show four times a second. stop returns after the last call.
func repeatedly(show func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for notify.Wait(ctx, nil, time.Second/4) {
			show()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// showWithETA shows the progress on a file, and the remaining time unless that is 0.
func (m *progressMeter) showWithETA(p dataset.Progress, left time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	terminal, changed := m.out.interactive(), p.File != m.file || p.Source != m.source
	m.file, m.source = p.File, p.Source
	redraw := changed || p.Done == p.Total || time.Since(m.drawn) > 100*time.Millisecond
	switch {
	case !terminal && changed && left == 0:
		m.drawn = time.Now()
		if p.Source != "" {
			m.printf("downloading %s (%s) from %s\n", p.File, byteCount(p.Total), p.Source)
		} else {
			m.printf("%s %s\n", p.Doing, p.File)
		}
	case !terminal && (changed || time.Since(m.drawn) > 10*time.Second):
		m.drawn = time.Now()
		m.printf("%s%s\n", progressLine(p), ui.ETA(left))
	case terminal && redraw:
		m.drawn, m.open, m.transient = time.Now(), true, false
		m.printf("\r\x1b[K%s%s", progressLine(p), ui.ETA(left))
	}
}

// loading shows the elapsed time whenever there is no other progress to show, until stop is called. stop may be called again.
func (m *progressMeter) loading() (stop func()) {
	began := time.Now()
	stopShowing := repeatedly(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.readers == 0 {
			m.showElapsed("loading the data and the model", began, longSilence)
		}
	})
	return sync.OnceFunc(func() {
		stopShowing()
		m.end()
	})
}

// showElapsed shows for how long some work has lasted, and reports whether it did. It waits for a silence, which on a
// terminal is always brief. The caller holds mu.
func (m *progressMeter) showElapsed(work string, began time.Time, silence time.Duration) bool {
	text := work + ": " + ui.Span(time.Since(began))
	switch quiet := min(time.Since(m.drawn), time.Since(began)); {
	case m.out.interactive() && quiet > briefSilence:
		m.open, m.transient = true, true
		m.printf("\r\x1b[K%s", text)
	case quiet > silence:
		m.drawn = time.Now()
		m.printf("%s\n", text)
	default:
		return false
	}
	return true
}

func (m *progressMeter) printf(format string, args ...any) {
	_, _ = m.out.write([]byte(escape.Sprintf(format, args...))) // the printer records an error
}

// progressLine says how much of a file is done: "decoding text_folder: 1200 of 5000".
func progressLine(p dataset.Progress) string {
	done, total := fmt.Sprint(p.Done), fmt.Sprint(p.Total) // samples or steps
	if p.Doing == "fetching" || p.Doing == "checking" {
		done, total = byteCount(p.Done), byteCount(p.Total)
	}
	return fmt.Sprintf("%s %s: %s of %s", strings.Replace(p.Doing, "fetching", "downloading", 1), p.File, done, total)
}

// end ends the line that is redrawn, if there is one.
func (m *progressMeter) end() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open && m.transient {
		m.printf("\r\x1b[K")
	} else if m.open {
		m.printf("\n")
	}
	m.open = false
}

// byteCount writes a size in decimal units: "812 B", "9.9 MB".
func byteCount(n int64) string {
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}
	x, unit := float64(n)/1000, 0
	for x >= 999.95 && unit < 4 {
		x, unit = x/1000, unit+1
	}
	return fmt.Sprintf("%.1f %cB", x, "kMGTP"[unit])
}

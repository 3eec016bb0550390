package training

import (
	"bytes"
	"fmt"
	"os"
	"runtime/pprof"
	"sync/atomic"
	"time"

	"github.com/google/pprof/profile"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/cores"
)

// watch is a data set that measures the speed of training by counting reads: a step
// reads its samples only after the step before is committed. Samples that
// are read ahead shift all windows by the same time.
type watch struct {
	dataset.Dataset
	turn   *turn
	report report
	stop   func()

	training bool // false while the task is created, which may read samples too

	read    atomic.Uint64 // samples
	started time.Time     // of the window
	step    uint64        // in which it began
	until   time.Time     // end of the window; zero during the first steps
	first   moment        // start of the first window, and later by all pauses

	profile bytes.Buffer // of the CPU time in all windows
}

// ReadsFrom lets training treat the samples as it would without the watch: see dataset.Places.
func (w *watch) ReadsFrom() dataset.Dataset { return w.Dataset }

func (w *watch) Read(i int, x, y []float32) (uint64, error) {
	if !w.training {
		return w.Dataset.Read(i, x, y)
	}
	batch := uint64(w.turn.Batch)
	if n := w.read.Add(1) - 1; n%batch == 0 {
		if err := w.done(n / batch); err != nil {
			return 0, err
		}
	}
	return w.Dataset.Read(i, x, y)
}

// done records that so many steps are complete. The goroutine that reads the first
// sample of a step calls it, so there is one call at a time.
func (w *watch) done(steps uint64) error {
	now := time.Now()
	switch {
	case len(w.report.Rates) == w.turn.Windows: // steps that begin before training stops
	case steps == 1:
		w.report.First = float64(now.UnixNano()) / 1e9
	case steps == uint64(w.turn.WarmUp):
		if err := pprof.StartCPUProfile(&w.profile); err != nil {
			return err
		}
		w.first = moment{time.Now(), cores.CPUTime()}
		return w.begin(steps)
	case steps > uint64(w.turn.WarmUp) && w.isFull(steps, now):
		w.report.Rates = append(w.report.Rates, float64((steps-w.step)*uint64(w.turn.Batch))/now.Sub(w.started).Seconds())
		if len(w.report.Rates) == w.turn.Windows {
			w.report.Busy = (cores.CPUTime() - w.first.cpu).Seconds() / now.Sub(w.first.wall).Seconds()
			pprof.StopCPUProfile()
			w.stop()
			return nil
		}
		return w.begin(steps)
	}
	return nil
}

// isFull reports whether the current window is complete.
func (w *watch) isFull(steps uint64, now time.Time) bool {
	if w.turn.Steps > 0 {
		return steps-w.step == uint64(w.turn.Steps)
	}
	return now.After(w.until)
}

// begin begins a window.
func (w *watch) begin(steps uint64) error {
	if w.turn.Pauses {
		paused, err := pause()
		if err != nil {
			return err
		}
		w.first.wall = w.first.wall.Add(paused)
	}
	w.started, w.step = time.Now(), steps
	w.until = w.started.Add(time.Duration(w.turn.Seconds / float64(w.turn.Windows) * 1e9))
	return nil
}

// account reports where the time of the windows went, and keeps the profile if that is wanted.
func (w *watch) account() error {
	if w.turn.Profile != "" {
		if err := os.WriteFile(w.turn.Profile, w.profile.Bytes(), 0o644); err != nil {
			return err
		}
	}
	p, err := profile.ParseData(w.profile.Bytes())
	if err != nil {
		return fmt.Errorf("reading the CPU profile: %w", err)
	}
	w.report.Spent, err = spent(p, w.report.Busy, w.turn.Threads)
	return err
}

// moment is a point in time on two clocks.
type moment struct {
	wall time.Time
	cpu  time.Duration
}

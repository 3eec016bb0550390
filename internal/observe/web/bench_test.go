package web

import (
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// longRun returns a run with as many points as a History has at most, and its last steps missing.
func longRun(missing int) observe.Update {
	r := observe.Run{ID: "a", State: "training", Progress: &observe.Progress{Step: uint64(2000 - missing)}, Steps: &observe.Steps{}}
	for i := range 2000 - missing {
		s := r.Steps
		s.Step, s.At, s.Loss = append(s.Step, uint64(i+1)), append(s.At, float64(i)/7), append(s.Loss, train.Number(1/float64(i+1)))
		s.Rate, s.World = append(s.Rate, float64(i)*1.1), append(s.World, 3)
	}
	for i := range 100 {
		r.Epochs = append(r.Epochs, observe.Epoch{Number: i + 1, At: float64(i), Values: map[string]train.Number{"loss": 1, "accuracy": 2, "val_loss": 3}})
		r.Events = append(r.Events, observe.Event{ID: fmt.Sprint(i), Text: "an event of the run that has some text"})
		r.Nodes = append(r.Nodes, observe.Node{Name: fmt.Sprint("node-", i), Phases: &train.PhaseMillis{Compute: float64(missing)}})
	}
	return observe.Update{Runs: []observe.Run{r}}
}

// BenchmarkLine is what the server does each half second: a line with 20 new points, and the news of 100 nodes. The time for ten readers is
// that of ten writes more.
func BenchmarkLine(b *testing.B) {
	f := newFeed(nil, slog.New(slog.DiscardHandler))
	before, after := longRun(20), longRun(0)
	f.renew(before, time.Now())
	for i := 0; b.Loop(); i++ {
		if i%2 == 0 {
			f.renew(after, time.Now())
		} else {
			f.renew(before, time.Now())
		}
		if _, err := io.Discard.Write(f.lines[len(f.lines)-1]); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkFirstLine is what a new reader costs.
func BenchmarkFirstLine(b *testing.B) {
	f := newFeed(nil, slog.New(slog.DiscardHandler))
	f.renew(longRun(0), time.Now())
	for b.Loop() {
		f.whole = nil
		if _, err := f.all(); err != nil {
			b.Fatal(err)
		}
	}
}

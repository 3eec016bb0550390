package replica

import (
	"math"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// wholeRun compares the time of the consecutive steps that this node has taken part in, pauses included, with the time that it would have
// needed alone. Times are seconds.
type wholeRun struct {
	from, to     uint64 // steps
	began, ended time.Time
	alone        float64 // up to the last measurement
	steps, other float64 // since then: steps, retried ones included, and the time of other state changes

	perStep float64         // alone, in the last measurement
	factor  float64         // speedup over this node in it
	last    *report.Speedup // the last report on several nodes
	fastest float64         // time of its fastest node alone, relative to this node
}

// commit adds a state change that took from began to now, and led to the given step.
func (w *wholeRun) commit(a *step.Attempt, began, now time.Time, to uint64) {
	if w.began.IsZero() || a.Step != w.to {
		*w = wholeRun{from: a.Step, began: began}
	}
	w.to, w.ended = to, now
	if a.Kind == step.Update {
		w.steps += float64((to - a.Step) * uint64(1+a.Retries))
	} else {
		w.other += float64(now.Sub(began).Seconds() * float64(1+a.Retries))
	}
}

// price adds the state changes since the last measurement to the time alone.
func (w *wholeRun) price() {
	w.alone, w.steps, w.other = w.alone+float64(w.steps*w.perStep)+float64(w.other*w.factor), 0, 0
}

// report returns the last report, with the factor of all steps.
func (w wholeRun) report() *report.Speedup {
	w.price()
	r := *w.last
	r.From, r.Step, r.Recent = w.from, w.to, r.Factor
	r.Factor = math.Round(100*w.alone*w.fastest/w.ended.Sub(w.began).Seconds()) / 100
	return &r
}

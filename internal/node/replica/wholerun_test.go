package replica

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// Alone, the 94 steps take a second each. After 68, training pauses for 2 s while a node joins, and is then twice as fast: 83 s in all.
func TestTheFinalSpeedupIsThatOfTheWholeRun(t *testing.T) {
	for from, want := range map[uint64]string{
		0:  "1.13 times as fast as a alone (2 nodes); why; that covers the whole run, and the last steps on these nodes had 2.00",
		68: "2.00 times as fast as a alone (2 nodes); why; that covers the run from step 68 on, and the last steps on these nodes had 2.00",
	} {
		var w wholeRun
		now := time.Unix(1000, 0)
		for s := from; s < 94; s++ {
			took := time.Second / time.Duration(1+s/68)
			if s == 68 {
				now = now.Add(2 * time.Second)
			}
			now = now.Add(took)
			w.commit(&step.Attempt{Kind: step.Update, Step: s}, now.Add(-took), now, s+1)
		}
		w.perStep, w.fastest, w.last = 1, 1, &report.Speedup{Factor: 2, Fastest: "a", Training: 2, Reason: "why"}
		if got := w.report().Summary(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

// beginNight continues in a new journal if the node's journal is that of another night.
func (a *agent) beginNight() error {
	if !journal.IsOfOtherNight(a.cfg.Dir, a.task) {
		return nil
	}
	a.losses.reading.Lock()
	defer a.losses.reading.Unlock()
	a.losses.known = journal.NewLosses(rundir.Dir(a.cfg.Dir).Journal())
	return a.report.journal.Rotate()
}

// periods writes the scores of the periods that this process has not written yet.
func (r *reporter) periods(now time.Time, all []report.Period) {
	if len(all) == 0 {
		return
	}
	if i := slices.IndexFunc(all, func(p report.Period) bool { return p.Number > r.lastPeriod }); i >= 0 {
		r.journal.Write(journal.Record{T: "periods", Time: now, Periods: all[i:]})
	}
	r.lastPeriod = all[len(all)-1].Number // it decreases after a rollback
}

// periodOf returns the number of an epoch's period among those of all nights, or 0 if the task has no periods.
func periodOf(t *step.Task, epoch int) int {
	if !t.HasPeriods() {
		return 0
	}
	return t.Night().First + epoch
}

// epochName returns what an epoch is called in events.
func epochName(t *step.Task, epoch int) string {
	if t.HasPeriods() {
		return fmt.Sprint("period ", periodOf(t, epoch))
	}
	return fmt.Sprint("epoch ", epoch)
}

package step

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/shard"
)

// With shards, a rank's share of a full step decides which shards it owns. Its shares of all other attempts follow from
// that, so that it reads the same part of the data in each of them. See docs/design/shards.md.

// Sharded reports whether each microbatch of a step comes from its own shard.
func (t *Task) Sharded() bool { return t.Plan.Shards != nil }

// ReadsRemoteShards reports whether the task has shards that are downloaded, so that each one costs time and space.
func (t *Task) ReadsRemoteShards() bool { return t.Sharded() && dataset.Remote(t.Train) }

// MayWaitForData reports whether the source of the samples can fail for a while. The node then asks other nodes for
// them, and saves while it waits.
func (t *Task) MayWaitForData() bool {
	return t.ReadsRemoteShards() || t.Supply.Groups > 0 || t.Supply.InBucket
}

// ShardsOf returns the shards that some units of a full step read.
func ShardsOf(t *Task, units shard.Range) shard.Range {
	if t.HasPeriods() && units.Len() > 0 { // a night may have no full step
		shards, all := t.Plan.MaxMicrobatches(), MostUnits(t)
		return shard.Range{Lo: units.Lo * shards / all, Hi: units.Hi * shards / all}
	}
	return t.microbatchesOf(0, units)
}

// UpdateShare returns the share of the update at a step, for a rank that has the given units of a full step.
func UpdateShare(t *Task, step uint64, units shard.Range) shard.Range {
	return clip(units, UpdateUnits(t, step))
}

// EvaluationShare returns the microbatches of the evaluation at a step that are in proportion to some shards.
func EvaluationShare(t *Task, step uint64, shards shard.Range) shard.Range {
	if t.HasPeriods() { // a period that is shorter than a step has only the first shards
		steps := t.scoredSteps(step)
		return clip(shard.Range{Lo: shards.Lo * steps, Hi: shards.Hi * steps}, t.evalMicrobatches(step))
	}
	all, microbatches := int64(t.Plan.MaxMicrobatches()), int64(t.evalMicrobatches(step))
	start := func(k int) int { return int((int64(k)*microbatches + all - 1) / all) }
	return shard.Range{Lo: start(shards.Lo), Hi: start(shards.Hi)}
}

// clip returns the part of r below n.
func clip(r shard.Range, n int) shard.Range { return shard.Range{Lo: min(r.Lo, n), Hi: min(r.Hi, n)} }

// shardOf returns the shard whose owner computes a microbatch.
func (t *Task) shardOf(mb microbatch) int {
	if mb.kind == Update {
		return mb.index
	}
	if t.HasPeriods() {
		return mb.index / t.scoredSteps(mb.step)
	}
	return int(int64(mb.index) * int64(t.Plan.MaxMicrobatches()) / int64(t.evalMicrobatches(mb.step)))
}

// dataWait records how a worker waits for samples in a task with shards.
type dataWait struct {
	shard atomic.Int64  // that it waits for, plus 1; awaitsValidation; or 0 if it does not wait
	spent time.Duration // in the running attempt, excluding the backbone's forward pass
}

const awaitsValidation = -1

// beginWait records that the worker waits for a microbatch. It returns the time, for endWait.
func (w *worker) beginWait(mb microbatch) (began time.Duration) {
	awaited := int64(awaitsValidation)
	if mb.kind == Update {
		awaited = int64(mb.index) + 1
	}
	w.wait.shard.Store(awaited)
	return w.clock()
}

func (w *worker) endWait(began time.Duration) {
	w.wait.shard.Store(0)
	w.wait.spent += max(0, w.clock()-began-w.current.backboneTime())
}

// clock returns the time, or 0 if the worker has no clock.
func (w *worker) clock() time.Duration {
	if w.now == nil {
		return 0
	}
	return w.now()
}

// longestWait returns the longest time that a thread has waited for samples in the running attempt. Workers that
// share a thread wait one after another.
func (e *Engine) longestWait() (longest time.Duration) {
	var total time.Duration
	for _, w := range e.workers {
		longest, total = max(longest, w.wait.spent), total+w.wait.spent
	}
	return max(longest, total/time.Duration(e.concurrentWorkers()))
}

// AwaitedShard names the data that a worker is waiting for. It returns "" if none waits, or if the task has no
// shards and Task.MayWaitForData is false. Any goroutine may call it.
func (e *Engine) AwaitedShard() string {
	for _, w := range e.workers {
		switch awaited := int(w.wait.shard.Load()); {
		case awaited == awaitsValidation:
			return "the validation samples of " + diag.DataName(e.task.Train.Info().Name)
		case awaited > 0 && !e.task.Sharded():
			return "the samples of " + diag.DataName(e.task.Train.Info().Name)
		case awaited > 0:
			return e.task.DescribeShard(awaited - 1)
		}
	}
	return ""
}

// DescribeShard names a shard for users.
func (t *Task) DescribeShard(k int) string {
	if t.HasPeriods() {
		return fmt.Sprintf("shard %d of the current period of %s", k, diag.DataName(t.Train.Info().Name))
	}
	lo, hi := t.Plan.Shard(k)
	return fmt.Sprintf("shard %d of %s (samples %d to %d)", k, diag.DataName(t.Train.Info().Name), lo, hi-1)
}

// addWork adds the timing of a rank to the verdict.
func (vd *Verdict) addWork(h *header) {
	computing := h.Nanos - min(h.DataWait, h.Nanos)
	vd.Work = append(vd.Work, shard.Work{Nanos: computing, Threads: int(min(h.Threads, math.MaxInt16))})
	vd.slowest = max(vd.slowest, h.Nanos)
}

// DataDelay returns how much sooner the last rank would have been done if no rank had waited for its shards.
func (vd *Verdict) DataDelay() time.Duration {
	var computing uint64
	for _, w := range vd.Work {
		computing = max(computing, w.Nanos)
	}
	return max(0, time.Duration(vd.slowest-computing))
}

// ErrDataChanged is wrapped by a [Verdict.Fatal] that reports data that differs from what the run has read before. The
// state is not in doubt then, so all nodes save it before they exit.
var ErrDataChanged = errors.New("the data has changed during the run")

package agent

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// epochWatcher calls Config.Epoch in the background. The loop owns it. The methods of a nil epochWatcher do nothing.
type epochWatcher struct {
	*background
	task     *step.Task
	watch    func(step.EpochState)
	log      *slog.Logger
	parallel step.ParallelFor
	seen     int                    // number of the last epoch that was passed on
	free     chan *step.EpochMemory // for copies of the parameters
	copies   int                    // that exist, free or not
}

// maxEpochCopies is the number of epochs whose parameters are kept at a time while Config.Epoch is busy.
const maxEpochCopies = 2

// watchEpochs starts the epochWatcher and returns HostConfig.EpochEnded. Without Config.Epoch it does neither.
func (a *agent) watchEpochs() func(step.EpochState) {
	if a.cfg.Epoch == nil {
		return nil
	}
	w := &epochWatcher{
		background: newBackground(), task: a.hostTask, watch: a.cfg.Epoch, log: a.log,
		parallel: a.pool.ParallelFor, free: make(chan *step.EpochMemory, maxEpochCopies),
	}
	a.epochs = w
	return func(e step.EpochState) { w.ended(e, a.host.Node().State().History) }
}

// catchUp passes on the results of all epochs that were not passed on yet. all lists the completed epochs of the run.
func (w *epochWatcher) catchUp(all []report.Epoch) {
	if w == nil {
		return
	}
	w.seen = min(w.seen, len(all)) // after a rollback there are fewer
	for _, e := range all[w.seen:] {
		w.queue.post(func() { w.call(step.NewEpochState(w.task, e, nil, nil)) })
	}
	w.seen = len(all)
}

// ended passes on an epoch that has just ended, with a copy of the parameters if there is memory for it or if it is the last.
// all lists the epochs of the run, this one included.
func (w *epochWatcher) ended(e step.EpochState, all []report.Epoch) {
	w.catchUp(all[:len(all)-1])
	if len(w.free) == 0 && w.copies < maxEpochCopies {
		w.copies++
		w.free <- &step.EpochMemory{}
	}
	select {
	case memory := <-w.free:
		e = memory.Copy(e, w.parallel)
		w.queue.post(func() {
			w.call(e)
			w.free <- memory
		})
	default:
		if !e.Last() {
			w.catchUp(all)
			return
		}
		e = new(step.EpochMemory).Copy(e, w.parallel) // observers must not miss the final model
		w.queue.post(func() { w.call(e) })
	}
	w.seen = len(all)
}

// call calls Config.Epoch. A panic must not stop the node: it would recur on all nodes at the same epoch, and after each restart.
func (w *epochWatcher) call(e step.EpochState) {
	defer func() {
		if reason := recover(); reason != nil {
			w.log.Error("Config.Epoch panicked; training continues", "epoch", e.Epoch.Epoch, "reason", fmt.Sprint(reason), "stack", string(debug.Stack()))
		}
	}()
	w.watch(e)
}

// settle waits until Config.Epoch has received all epochs so far, or until the timeout.
func (w *epochWatcher) settle(timeout time.Duration) {
	if w == nil {
		return
	}
	done := make(chan struct{})
	w.queue.post(func() { close(done) })
	select {
	case <-done:
	case <-time.After(timeout):
	}
}

// close returns after the last call of Config.Epoch.
func (w *epochWatcher) close() {
	if w != nil {
		w.background.close()
	}
}

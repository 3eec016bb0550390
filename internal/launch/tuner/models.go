package tuner

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/tune"
)

// Every machine gets the result of a trial, but only the machine that trained it has its model. Machines therefore announce their models,
// and before a search ends, it trains one of the best trials again if no machine has its model.

// noteModel records whether this machine has the model of a result. The caller holds mu, or no worker has started.
func (t *Tuner) noteModel(r tune.Result) {
	if r.State == tune.Finished && t.cfg.Dir.HasModel(r) {
		t.models = append(t.models, r.Trial)
	}
}

// noteStoredModel is like noteModel for a result of an earlier process, whose model may have become corrupt.
func (t *Tuner) noteStoredModel(r tune.Result) {
	if err := t.cfg.Dir.verifyModel(r); err != nil {
		t.cfg.Warn(fmt.Errorf("the model of trial %d can't be used: %w", r.Trial, err))
		return
	}
	t.noteModel(r)
}

// isHeld reports whether a machine that has not failed has the model of a trial. The caller holds mu.
func (t *Tuner) isHeld(trial int) bool {
	for _, models := range t.othersModels {
		if slices.Contains(models, trial) {
			return true
		}
	}
	return slices.Contains(t.models, trial)
}

// retrain returns what a free worker does once all trials have ended. The caller holds mu.
func (t *Tuner) retrain(running []tune.Run) tune.Work {
	w := tune.Work{Verb: tune.Rest}
	if t.cfg.Gossip != nil && t.cfg.Guest == nil { // the user collects the models, also from machines that have ended
		return w
	}
	for _, r := range kept(t.cfg.Search, t.board.List()) {
		switch {
		case r.State != tune.Finished || t.isHeld(r.Trial):
		case slices.ContainsFunc(running, func(run tune.Run) bool { return run.Trial == r.Trial }):
			w.Verb = tune.Await
		case !t.retrained[r.Trial]:
			return tune.Work{Verb: tune.Train, Trial: r.Trial, Values: r.Values}
		}
	}
	return w
}

// isNeedless reports whether another machine has made a running trial needless. The caller holds mu.
func (t *Tuner) isNeedless(r *trial) bool {
	if r.again {
		return t.isHeld(r.number)
	}
	known, ok := t.board.Get(r.number)
	return ok && known.Ended()
}

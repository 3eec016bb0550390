package tuner

import (
	"cmp"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/tune"
)

// A Holding says how much of a trial a directory has. The zero value stands for nothing.
type Holding struct {
	Stage  int `json:"Stage,omitempty"`  // of its result: see stages
	Epochs int `json:"Epochs,omitempty"` // of its result

	// These describe its newest checkpoint.
	Run     checkpoint.Hash `json:"Run,omitzero"`
	Version uint64          `json:"Version,omitempty"`
	Final   bool            `json:"Final,omitempty"` // it has the model of the result
}

// stages numbers the states of a result in the order in which they supersede each other in tune.Facts. Machines exchange these numbers.
var stages = map[tune.State]int{tune.Paused: 1, tune.Failed: 2, tune.Stopped: 3, tune.Finished: 4}

// Holdings maps the number of a trial to its Holding.
type Holdings map[int]Holding

// Progress returns a number that grows with each result and checkpoint, and the number of trials that have ended.
func (all Holdings) Progress() (version, ended uint64) {
	for _, h := range all {
		version += uint64(h.Stage)<<40 + uint64(h.Epochs) + h.Version // a result outweighs the checkpoints that it makes obsolete
		if h.Stage > stages[tune.Paused] {
			ended++
		}
	}
	return version, ended
}

// An Inventory is what the directory of a search had at one time. Two directories are merged by comparing their inventories.
type Inventory struct {
	Results  []tune.Result // sorted by trial
	Holdings Holdings
}

// Inventory reads the directory, which may be changing. A corrupt result counts as missing.
func (d Dir) Inventory() (*Inventory, error) {
	results, _, err := locate.TrialResults(string(d))
	trials, listErr := d.trials()
	if err = errors.Join(err, listErr); err != nil {
		return nil, err
	}
	inv := &Inventory{results, Holdings{}}
	for _, trial := range trials {
		r, known := inv.result(trial)
		h, err := d.newest(trial, r.Model)
		if err != nil {
			return nil, err
		}
		if known {
			h.Stage, h.Epochs = stages[r.State], r.Epochs
		}
		inv.Holdings[trial] = h
	}
	return inv, nil
}

// newest describes the newest checkpoint of a trial. model is the SHA-256 of the trial's final model, or "".
func (d Dir) newest(trial int, model string) (h Holding, err error) {
	store, err := checkpoint.Open(checkpoint.OS(), d.Trial(trial).Checkpoints())
	if err != nil {
		return h, err
	}
	entries, err := store.List()
	for _, e := range entries {
		if e.Err == nil && e.Transition > h.Version {
			h = Holding{Run: e.Manifest.Trajectory, Version: e.Transition, Final: model != "" && isFinal(store, e, model)}
		}
	}
	return h, files.IgnoreMissing(err) // the trial has just been pruned
}

// isFinal reports whether a checkpoint has the model with a SHA-256.
func isFinal(store *checkpoint.Store, e checkpoint.Entry, model string) bool {
	whole, ok := store.Completed(e)
	return ok && checkpoint.Hash(whole.ModelDigest()).String() == model
}

func (inv *Inventory) result(trial int) (tune.Result, bool) {
	if i, found := slices.BinarySearchFunc(inv.Results, trial, func(r tune.Result, trial int) int { return r.Trial - trial }); found {
		return inv.Results[i], true
	}
	return tune.Result{}, false
}

// LacksResult reports whether another directory has a result that supersedes the one in the inventory.
func (inv *Inventory) LacksResult(trial int, other Holding) bool {
	own := inv.Holdings[trial]
	return cmp.Or(other.Stage-own.Stage, other.Epochs-own.Epochs) > 0
}

// LacksCheckpoint reports whether another directory has a later checkpoint of a trial that is not obsolete.
func (inv *Inventory) LacksCheckpoint(s *tune.Search, trial int, other Holding) bool {
	own := inv.Holdings[trial]
	if later := other.Version > own.Version || other.Final && !own.Final; !later {
		return false
	}
	return !slices.Contains(obsolete(s, inv.Results), trial)
}

// Has reports whether another directory has nothing that the inventory lacks.
func (inv *Inventory) Has(s *tune.Search, other Holdings) bool {
	for trial, h := range other {
		if inv.LacksResult(trial, h) || inv.LacksCheckpoint(s, trial, h) {
			return false
		}
	}
	return true
}

// Complete reports whether all trials have ended, and the inventory has the models of the best.
func (inv *Inventory) Complete(s *tune.Search) bool {
	lacksModel := func(r tune.Result) bool { return r.State == tune.Finished && !inv.Holdings[r.Trial].Final }
	return !slices.ContainsFunc(kept(s, inv.Results), lacksModel) && locate.UnfinishedSearch(s, inv.Results) == ""
}

// EndedSince returns the trials that have ended since an earlier inventory.
func (inv *Inventory) EndedSince(s *tune.Search, earlier *Inventory) (all []Ended) {
	known := slices.DeleteFunc(slices.Clone(earlier.Results), func(r tune.Result) bool { return !r.Ended() })
	for _, r := range inv.Results {
		if before, had := earlier.result(r.Trial); r.Ended() && !(had && before.Ended()) {
			known = append(known, r)
			all = append(all, endedAmong(s, known, r))
		}
	}
	return all
}

// kept returns the best trials, whose checkpoints are kept.
func kept(s *tune.Search, results []tune.Result) []tune.Result {
	ranking := s.Ranking(results)
	return ranking[:min(s.Best, len(ranking))]
}

// obsolete returns the trials that have ended, and are not among the best. A finished first trial is not obsolete
// either, since the best is compared with it. Unlike the models of the best, its model is not trained again if it
// is lost.
func obsolete(s *tune.Search, results []tune.Result) (trials []int) {
	best := kept(s, results)
	for _, r := range results {
		isBest := slices.ContainsFunc(best, func(b tune.Result) bool { return b.Trial == r.Trial })
		isReference := r.Trial == 0 && r.State == tune.Finished
		if r.Ended() && !isBest && !isReference {
			trials = append(trials, r.Trial)
		}
	}
	return trials
}

// Prune removes the checkpoints and journals of all ended trials but the best and the first.
func (d Dir) Prune(s *tune.Search, results []tune.Result) (err error) {
	for _, trial := range obsolete(s, results) {
		err = errors.Join(err, d.prune(trial))
	}
	return err
}

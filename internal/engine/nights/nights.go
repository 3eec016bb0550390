// Package nights orders the runs of a job with periods in a store of checkpoints. Such a job has a run, called a night,
// for each time that its table has grown. The model of the directory is that of the latest night that has finished.
package nights

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/train/report"
)

// A Checkpoint is one of a night, as far as its metadata describes it.
type Checkpoint struct {
	checkpoint.Entry
	Store *checkpoint.Store

	Night    supply.Night
	Parts    []byte // as in dataset.Env
	Period   int    // the number of periods before the one from whose start the next night can begin
	Finished bool
	Digests  []uint64 // as in supply.Start
}

// Start returns the checkpoint as the start of another night.
func (c Checkpoint) Start() supply.Start {
	return supply.Start{
		Bound: c.Parts, Period: c.Period, Finished: c.Finished, IsInitial: c.Transition == 0, Digests: c.Digests,
	}
}

// meta has the fields of step.Meta and step.DataUse that place a checkpoint. Package step depends on this one.
type meta struct {
	Next        string          `json:"next"`
	Night       supply.Night    `json:"night"`
	Parts       json.RawMessage `json:"parts"`
	RowGroups   []uint64        `json:"row_groups"`
	PeriodStart *struct {
		Period int `json:"period"`
	} `json:"period_start"`
}

// describe reads the metadata of a checkpoint. Its Night is zero unless the job has periods.
func describe(store *checkpoint.Store, e checkpoint.Entry) (Checkpoint, error) {
	text, err := store.Meta(e)
	if err != nil {
		return Checkpoint{}, err
	}
	return Describe(store, e, text)
}

// Describe returns the checkpoint that has some metadata.
func Describe(store *checkpoint.Store, e checkpoint.Entry, text []byte) (Checkpoint, error) {
	var m meta
	if err := json.Unmarshal(text, &m); err != nil {
		return Checkpoint{}, fmt.Errorf("%s: meta.json: %w", e.Path, err)
	}
	c := Checkpoint{Entry: e, Store: store, Night: m.Night, Parts: m.Parts, Period: m.Night.First}
	c.Finished, c.Digests = m.Next == "done", m.RowGroups
	if m.PeriodStart != nil {
		c.Period = m.PeriodStart.Period
	}
	return c, nil
}

// List returns the checkpoints of some runs in a store. It calls skipped for each one whose metadata is unreadable.
func List(store *checkpoint.Store, runs []checkpoint.Run, skipped func(path string, err error)) ([]Checkpoint, error) {
	entries, err := store.List()
	var all []Checkpoint
	for _, e := range entries {
		isOfRun := func(r checkpoint.Run) bool { return r.ID == e.Manifest.Trajectory }
		if e.Err != nil || !slices.ContainsFunc(runs, isOfRun) {
			continue
		}
		if c, err := describe(store, e); err != nil {
			skipped(e.Path, err)
		} else {
			all = append(all, c)
		}
	}
	return all, err
}

// SortFurthestFirst sorts checkpoints so that the next night has the least to learn again if it begins from the first.
// Those of the nights that a finished one has replaced come last.
func SortFurthestFirst(all []Checkpoint) {
	var current supply.Night
	for _, c := range all {
		if c.Finished && c.Night.Compare(current) > 0 {
			current = c.Night
		}
	}
	slices.SortStableFunc(all, func(b, a Checkpoint) int {
		if (a.Night.MostRows < current.MostRows) != (b.Night.MostRows < current.MostRows) {
			return a.Night.Compare(b.Night)
		}
		byStart := cmp.Or(cmp.Compare(a.Night.Revision, b.Night.Revision), cmp.Compare(a.Period, b.Period))
		return cmp.Or(byStart, a.Night.Compare(b.Night), cmp.Compare(a.Transition, b.Transition))
	})
}

// Current returns the run that has the model of a store: the latest night that has finished, or else the latest. It
// returns nil unless all runs are nights of one job.
func Current(store *checkpoint.Store, runs []checkpoint.Run) *checkpoint.Run {
	var current *checkpoint.Run
	var best Checkpoint
	for i, r := range runs {
		if !bytes.Equal(r.Job, runs[0].Job) {
			return nil
		}
		c, err := describe(store, r.Newest)
		if err != nil { // the checkpoint is corrupt, or was just removed
			continue
		}
		if c.Night == (supply.Night{}) {
			return nil
		}
		isLater := c.Finished == best.Finished && c.Night.Compare(best.Night) > 0
		if current == nil || isLater || c.Finished && !best.Finished {
			current, best = &runs[i], c
		}
	}
	return current
}

// Obsolete returns the checkpoints that are no longer needed once a night has finished. Of the nights before it, only
// the final checkpoints of the latest keep-1 stay, and those of the latest keep-1 that its model descends from. These
// differ after a night has gone back. A keep of 0 keeps all. The result is nil for a run without periods.
func Obsolete(store *checkpoint.Store, finished [32]byte, keep int) (obsolete []Checkpoint, _ error) {
	runs, err := store.Trajectories()
	at := slices.IndexFunc(runs, func(r checkpoint.Run) bool { return r.ID == finished })
	if at < 0 || keep == 0 || len(runs) == 1 {
		return nil, err
	}
	own, err := describe(store, runs[at].Newest)
	if err != nil || !own.Finished || own.Night == (supply.Night{}) {
		return nil, err
	}
	ancestors, err := own.ancestors(keep - 1)
	if err != nil {
		return nil, err
	}
	job := runs[at].Job
	runs = slices.DeleteFunc(runs, func(r checkpoint.Run) bool { return !bytes.Equal(r.Job, job) })
	all, err := List(store, runs, func(string, error) {}) // nothing shows that these are obsolete
	slices.SortFunc(all, func(a, b Checkpoint) int { return b.Night.Compare(a.Night) })
	for _, c := range all {
		switch {
		case c.Night.Compare(own.Night) >= 0:
		case c.Finished && keep > 1:
			keep--
		case c.Finished && slices.Contains(ancestors, c.Night):
		default:
			obsolete = append(obsolete, c)
		}
	}
	return obsolete, err
}

// ancestors returns the latest finished nights that the state of a checkpoint descends from, at most so many.
func (c Checkpoint) ancestors(most int) (all []supply.Night, _ error) {
	var binding struct { // as in package parts
		History struct {
			Ancestors []struct{ Night supply.Night }
		}
	}
	if err := json.Unmarshal(c.Parts, &binding); err != nil {
		return nil, fmt.Errorf("%s: meta.json: %w", c.Path, err)
	}
	for _, a := range binding.History.Ancestors {
		all = append(all, a.Night)
	}
	return all[max(0, len(all)-most):], nil
}

// Prune removes the checkpoints that [Obsolete] returns.
func Prune(store *checkpoint.Store, finished [32]byte, keep int) error {
	obsolete, err := Obsolete(store, finished, keep)
	for _, c := range obsolete {
		err = errors.Join(err, store.Remove(c.Manifest.Trajectory, c.Transition))
	}
	return err
}

// Reached returns the period that a state has reached, such as "period 10, up to 2025-03-14". text is the state's
// metadata. The result is "" for a run without periods.
func Reached(text []byte) string {
	var m struct{ Periods []report.Period }
	if json.Unmarshal(text, &m) != nil || len(m.Periods) == 0 { // those who load the state report corrupt metadata
		return ""
	}
	last := m.Periods[len(m.Periods)-1]
	return fmt.Sprintf("period %d, up to %s", last.Number, last.To)
}

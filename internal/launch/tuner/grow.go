package tuner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/tune"
)

// This file replaces a search by one with edited ranges. Results refer to a choice by its index, which the edit may
// have changed, so several files must change together. The new search is therefore first stored in one file, from
// which any later command can complete the replacement.

// errOtherTrials reports that an edited search lacks the job of a trial that has begun.
var errOtherTrials = errors.New("the search has other trials")

// grow replaces the search in the directory by an edited one, whose file has the given text.
func (d Dir) grow(before, edited *tune.Search, text []byte) error {
	origin, err := d.Origin()
	if err != nil {
		return err
	}
	if !origin.exists() { // the results were copied without it
		return errOtherTrials
	}
	origin.applyTo(before)
	edited.Pin(origin.Numerics)
	if origin.Kept, err = d.carryTrials(before, edited); err != nil {
		return err
	}
	if files.Exists(rundir.Dir(d).Machines()) {
		return fmt.Errorf("the ranges of the search in %s can't change while it is on other machines\n%s", d,
			advice.To("Stop and fetch it, and then repeat this command", advice.Dlnode("stop", string(d))))
	}
	if err := files.WriteJSON(rundir.Search(d).Growth(), Spec{Text: text, Origin: origin}); err != nil {
		return err
	}
	return d.completeGrowth()
}

// carryTrials returns the values that the trials in the directory have in an edited search, as for Origin.Kept.
func (d Dir) carryTrials(before, edited *tune.Search) ([]tune.Values, error) {
	results, _, err := locate.TrialResults(string(d)) // the trial of a corrupt result counts as unfinished
	if err != nil {
		return nil, err
	}
	var known tune.Facts
	for _, r := range results {
		_, _ = known.Add(r) // the trials differ, so there is no conflict
	}
	begun, err := d.trials()
	if err != nil {
		return nil, err
	}
	begun = append(begun, 0) // Origin.Run is that of the first trial, so its values must stay
	kept := make([]tune.Values, slices.Max(begun)+1)
	for _, trial := range begun {
		if v := d.valuesOf(trial, before, &known); v != nil {
			kept[trial] = carry(before, edited, v)
		}
		if kept[trial] == nil {
			return nil, errOtherTrials
		}
	}
	return kept, nil
}

// valuesOf returns the values of a trial that has begun, or nil if they are unknown.
func (d Dir) valuesOf(trial int, s *tune.Search, known *tune.Facts) tune.Values {
	if r, ok := known.Get(trial); ok {
		return r.Values
	}
	if !known.Has(s.Needs(trial)) {
		return nil
	}
	v := s.Suggest(trial, known.List())
	if v == nil || !files.Exists(d.Job(trial)) {
		return v
	}
	// The search has not seen its data yet, so it may suggest values that it had skipped because their model does
	// not fit.
	suggested, errSuggested := s.Job(v)
	stored, errStored := locate.TrialJob(d.Trial(trial))
	if errSuggested != nil || errStored != nil || !slices.Equal(suggested.Canonical(), stored.Canonical()) {
		return nil
	}
	return v
}

// completeGrowth replaces the search by the one that grow has stored, if there is one.
func (d Dir) completeGrowth() error {
	pending := rundir.Search(d).Growth()
	spec, err := files.ReadOptionalJSON[*Spec](pending)
	if spec == nil || err != nil {
		return err
	}
	// Without the search file, other commands report an error instead of misreading the results.
	if err := files.IgnoreMissing(files.Remove(d.Search())); err != nil {
		return err
	}
	results, _, err := locate.TrialResults(string(d))
	if err != nil {
		return err
	}
	for _, r := range results {
		if r.Trial >= len(spec.Origin.Kept) {
			return fmt.Errorf("%s does not list trial %d", pending, r.Trial)
		}
		r.Values = spec.Origin.Kept[r.Trial]
		if err := d.save(r); err != nil {
			return err
		}
	}
	if err := files.WriteJSON(rundir.Search(d).Origin(), spec.Origin); err != nil {
		return err
	}
	if err := write(d.Search(), spec.Text); err != nil {
		return err
	}
	return files.Remove(pending)
}

package parts

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// This file decides what a run on a table with periods learns, given the checkpoints of its earlier nights.

// A Log is the [supply.Log] of a table with periods.
type Log struct{ Options }

// Continue implements [supply.Log]. The night begins from the first start that has learned nothing of what the job now
// excludes.
func (l Log) Continue(ctx context.Context, starts []supply.Start, latest supply.Night) (*supply.NextNight, error) {
	o, reachesFirst := l.Options, false
	for i, start := range starts {
		var earlier Binding
		if err := decodeBinding(start.Bound, &earlier); err != nil {
			return nil, err
		}
		s, err := newSuccessor(o, &earlier, start)
		if err != nil {
			return nil, err
		}
		reachesFirst = reachesFirst || earlier.Periods.First == 0
		if s.hasLearnedExcluded() {
			continue
		}
		night, err := s.plan(ctx, i == 0, latest)
		if err != nil {
			return nil, err
		}
		if night != nil {
			night.From = i
			return night, nil
		}
	}
	if !reachesFirst {
		const text = "no checkpoint is from before the rows that periods.exclude names, or that are gone " +
			"(undo that change, or train from scratch with another --dir; " +
			"checkpoint.keep sets how many nights are kept)"
		return nil, fmt.Errorf("%s: %s", o.Path, text)
	}
	return restart(ctx, o, starts[len(starts)-1], latest)
}

// restart returns a night that learns the whole table again, with the preprocessing of a start.
func restart(ctx context.Context, o Options, start supply.Start, latest supply.Night) (*supply.NextNight, error) {
	var earlier Binding
	if err := decodeBinding(start.Bound, &earlier); err != nil {
		return nil, err
	}
	t := newTable(o)
	if _, err := t.listDated(ctx, func(*Part) bool { return true }); err != nil {
		return nil, err
	}
	t.Columns, t.Filtered = earlier.Columns, earlier.Filtered
	t.Periods = &Periods{Rows: o.Cut.Rows, Exclude: o.Cut.Exclude, Revision: latest.Revision + 1}
	t.dropUnlearned()
	t.Notes.Note("no checkpoint is from before the excluded rows, so training restarts with the first period")
	bound, err := rebound(start.Bound, &t.Binding)
	return &supply.NextNight{From: -1, Bound: bound, Notes: t.Notes}, err
}

// A successor is the table of the night after a start.
type successor struct {
	*Table
	start   supply.Start
	earlier *Binding
	left    []group // the row groups of the earlier night from the start's period on
}

func newSuccessor(o Options, earlier *Binding, start supply.Start) (*successor, error) {
	if earlier.Periods == nil {
		return nil, fmt.Errorf("the run's list of parts has no periods")
	}
	was := earlier.Periods
	periods, index := was.cut(earlier.groups()), start.Period-was.First
	if index < 0 || index >= len(periods) {
		return nil, fmt.Errorf("the run's list of parts has no period %d", start.Period+1)
	}
	s := &successor{Table: newTable(o), start: start, earlier: earlier, left: slices.Concat(periods[index:]...)}
	s.Columns, s.Filtered = earlier.Columns, earlier.Filtered
	s.Periods = &Periods{
		Rows: was.Rows, Exclude: o.Cut.Exclude, After: was.After,
		First: start.Period, Before: s.left[0].first, Revision: was.Revision,
	}
	if index > 0 {
		s.Periods.After = lastTime(periods[index-1])
	}
	return s, nil
}

// hasLearnedExcluded reports whether the state before the start's period may have learned what the job now excludes.
func (s *successor) hasLearnedExcluded() bool {
	return slices.ContainsFunc(s.Periods.Exclude, func(i Interval) bool {
		return i.From.compare(s.Periods.After) <= 0 && !slices.Contains(s.earlier.Periods.Exclude, i)
	})
}

// plan lists the table, and returns the night. It returns nil if no rows are left to learn. mayResume says whether the
// start is the furthest.
func (s *successor) plan(ctx context.Context, mayResume bool, latest supply.Night) (*supply.NextNight, error) {
	var passed []record.Key
	wasPassed := s.passedParts()
	_, err := s.listDated(ctx, func(p *Part) bool {
		if wasPassed[p.passKey()] {
			passed = append(passed, p.passKey())
		}
		return !wasPassed[p.passKey()]
	})
	if err != nil {
		return nil, err
	}
	night := &supply.NextNight{}
	s.noteLate(len(passed) < len(wasPassed))
	if night.AtEnd = s.hasLostRows(); night.AtEnd {
		p := s.Periods
		p.After, p.First, p.Before = lastTime(s.left), p.First+1, p.Before+rowsIn(s.left)
		s.left = nil
	}
	s.Periods.Passed = append(passed, s.newlyPassed()...)
	slices.Sort(s.Periods.Passed)
	s.dropUnlearned()
	s.noteLaterColumns()
	night.Notes = s.Notes
	groups := s.groups()
	switch {
	case mayResume && slices.EqualFunc(groups, s.left, isSameGroup):
		night.Resumes, night.AtEnd, night.Bound = true, false, s.start.Bound
		return night, nil
	case len(groups) == 0:
		return nil, nil
	}
	if s.night().Compare(latest) <= 0 {
		s.Periods.Revision = latest.Revision + 1
	}
	night.Bound, err = rebound(s.start.Bound, &s.Binding)
	return night, err
}

func isSameGroup(a, b group) bool {
	isSamePart := a.part.Name == b.part.Name && a.part.Footer == b.part.Footer && a.part.Content == b.part.Content
	return isSamePart && a.number == b.number
}

// passKey identifies a part without its footer.
func (p *Part) passKey() record.Key { return record.OfBytes([]byte(p.Name)).With(record.Key(p.Size)) }

// isPassed reports whether a part has no row group after the earlier periods, and none without a time.
func (s *successor) isPassed(p *Part) bool {
	isOpen := func(i Interval) bool { return i.From == "" || i.From.compare(s.Periods.After) > 0 }
	return !slices.ContainsFunc(p.Times, isOpen)
}

// passedParts returns the keys of the parts that earlier nights have seen, and that need not be read again.
func (s *successor) passedParts() map[record.Key]bool {
	all := map[record.Key]bool{}
	for _, key := range s.earlier.Periods.Passed {
		all[key] = true
	}
	for i := range s.earlier.Parts {
		if p := &s.earlier.Parts[i]; s.isPassed(p) {
			all[p.passKey()] = true
		}
	}
	return all
}

func (s *successor) newlyPassed() (keys []record.Key) {
	for i := range s.Parts {
		if p := &s.Parts[i]; s.isPassed(p) {
			keys = append(keys, p.passKey())
		}
	}
	return keys
}

// unseenUntil returns the parts that the earlier night did not have, with their rows up to a time.
func (s *successor) unseenUntil(until Time) (names []string, rows int) {
	seen := map[record.Key]bool{}
	for i := range s.earlier.Parts {
		seen[s.earlier.Parts[i].passKey()] = true
	}
	for _, p := range s.Parts {
		before := rows
		for number, interval := range p.Times {
			if t := interval.From; t != "" && t.compare(until) <= 0 && !s.Periods.excludes(t) && !seen[p.passKey()] {
				rows += p.Rows[number]
			}
		}
		if rows > before {
			names = append(names, p.Name)
		}
	}
	return names, rows
}

// noteLate names the new parts with rows for earlier periods. someAreGone says that older parts have been removed.
func (s *successor) noteLate(someAreGone bool) {
	names, rows := s.unseenUntil(s.Periods.After)
	switch {
	case names == nil:
	case someAreGone:
		const text = "older parts were replaced by %s, whose %d rows up to %s are not learned again; " +
			"a run from scratch would give another model"
		s.Notes.Note(text, diag.List(names), rows, s.Periods.After)
	default:
		const text = "%d rows have arrived for periods that are already learned, up to %s, and are left out: %s " +
			"(to learn them, train from scratch with another --dir)"
		s.Notes.Warn(text, rows, s.Periods.After, diag.List(names))
	}
}

// hasLostRows reports whether a finished night has learned rows in its last period that the table no longer has. To
// learn that period again would forget them. It adds a note if any night has lost rows.
func (s *successor) hasLostRows() bool {
	from, to := s.left[0].time(), lastTime(s.left)
	isExcluded := func(g group) bool { return s.Periods.excludes(g.time()) }
	isLater := func(g group) bool { return g.time().compare(to) > 0 }
	had := rowsIn(slices.DeleteFunc(slices.Clone(s.left), isExcluded))
	has := rowsIn(slices.DeleteFunc(s.groups(), isLater))
	if has >= had {
		return false
	}
	if !s.start.Finished || slices.ContainsFunc(s.left, isExcluded) {
		const text = "%d rows from %s to %s are gone, and are not learned (to learn them, restore their parts " +
			"before this run ends, and start it again)"
		s.Notes.Warn(text, had-has, from, to)
		return false
	}
	const text = "%d rows of the last period, %s to %s, are gone, so that period is not learned again, and takes " +
		"no more rows; a run from scratch would give another model"
	s.Notes.Note(text, had-has, from, to)
	if names, rows := s.unseenUntil(to); names != nil {
		s.Notes.Note("%d rows up to %s are therefore left out: %s", rows, to, diag.List(names))
	}
	return true
}

func decodeBinding(bound []byte, b *Binding) error {
	if err := json.Unmarshal(bound, b); err != nil {
		return fmt.Errorf("the run's list of parts: %w", err)
	}
	return b.validate()
}

// rebound returns a value of Options.Bound with another binding. It keeps the other fields, which describe the fit.
func rebound(bound []byte, b *Binding) ([]byte, error) {
	own, err := json.Marshal(b)
	if err != nil {
		return nil, err
	}
	var fields map[string]json.RawMessage
	for _, text := range [][]byte{bound, own} {
		if err := json.Unmarshal(text, &fields); err != nil {
			return nil, err
		}
	}
	return json.Marshal(fields)
}

// Identify implements [supply.Log].
func (Log) Identify(bound []byte) ([sha256.Size]byte, error) {
	var b Binding
	if err := decodeBinding(bound, &b); err != nil {
		return [sha256.Size]byte{}, err
	}
	return b.Fingerprint(), nil
}

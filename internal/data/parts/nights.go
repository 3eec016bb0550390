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

// fromScratch is the advice for rows that no night can learn.
const fromScratch = "train from scratch with another --dir, and with another checkpoint.dir if that is a bucket"

// Continue implements [supply.Log]. The night begins from the first start whose state agrees with the job's exclusions.
func (l Log) Continue(ctx context.Context, starts []supply.Start, latest supply.Night) (*supply.NextNight, error) {
	var undone []group // what the starts that are passed over have learned
	for i, start := range starts {
		var earlier Binding
		if err := decodeBinding(start.Bound, &earlier); err != nil {
			return nil, err
		}
		if err := earlier.checkTimes(l.Options); err != nil {
			return nil, err
		}
		s, err := newSuccessor(l.Options, &earlier, start)
		if err != nil {
			return nil, err
		}
		if s.agreesOnExclusions() {
			night, err := s.plan(ctx, i == 0, latest)
			if err != nil {
				return nil, err
			}
			if night != nil {
				s.noteForgotten(undone)
				night.From, night.Notes = i, s.Notes
				return night, nil
			}
		}
		undone = append(undone, earlier.groups()...)
	}
	return l.restart(ctx, starts[len(starts)-1], latest, undone)
}

// restart returns a night that learns the whole table again, with the preprocessing of a start. It fails if rows from
// before that start's night are gone.
func (l Log) restart(
	ctx context.Context, start supply.Start, latest supply.Night, undone []group,
) (*supply.NextNight, error) {
	var earlier Binding
	if err := decodeBinding(start.Bound, &earlier); err != nil {
		return nil, err
	}
	t := newTable(l.Options)
	if _, err := t.listDated(ctx, func(*Part) bool { return true }); err != nil {
		return nil, err
	}
	was := earlier.Periods
	older := Binding{Parts: t.Parts, Periods: &Periods{Rows: was.Rows, Exclude: was.Exclude, Until: was.After}}
	if rowsIn(older.groups()) < was.Before {
		const text = "%s: no checkpoint is from before the change to periods.exclude or to the table, and older rows " +
			"are gone (undo that change, or %s; checkpoint.keep sets how many nights are kept)"
		return nil, fmt.Errorf(text, l.Path, fromScratch)
	}
	t.Columns, t.Filtered = earlier.Columns, earlier.Filtered
	t.Periods = &Periods{Rows: l.Cut.Rows, Exclude: l.Cut.Exclude, Revision: latest.Revision + 1}
	t.dropUnlearned()
	if len(t.Parts) == 0 {
		return nil, fmt.Errorf("%s has no rows to learn (restore its parts, or shorten periods.exclude)", l.Path)
	}
	t.Notes.Note("no checkpoint is from before the changed rows, so training restarts with the first period, " +
		"from the initial weights of the job and not from those of a --fork")
	t.noteForgotten(undone)
	bound, err := rebound(start.Bound, &t.Binding)
	return &supply.NextNight{From: -1, Bound: bound, Notes: t.Notes}, err
}

// noteForgotten warns of row groups that were learned, and that a night which goes back cannot learn again.
func (t *Table) noteForgotten(undone []group) {
	var times []string
	listed := t.groups()
	for _, g := range undone {
		hasTime := func(own group) bool { return own.part.Times[own.number].has(g.time()) }
		if t.Periods.has(g.time()) && !slices.ContainsFunc(listed, hasTime) {
			times = append(times, string(g.time()))
		}
	}
	slices.Sort(times)
	if times != nil {
		const text = "the new model lacks the rows of %s, which were learned, but are gone " +
			"(to keep them, stop this run and restore their parts)"
		t.Notes.Warn(text, diag.List(slices.Compact(times)))
	}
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

// agreesOnExclusions reports whether the job excludes the same times before the start's period as the start has.
func (s *successor) agreesOnExclusions() bool {
	now, was, until := s.Periods.Exclude, s.earlier.Periods.Exclude, s.Periods.After
	return coversUntil(now, was, until) && coversUntil(was, now, until)
}

// coversUntil reports whether each of some intervals lies within an outer one, as far as it precedes or reaches a time.
func coversUntil(outer, intervals []Interval, until Time) bool {
	for _, i := range intervals {
		if i.To.compare(until) > 0 {
			i.To = until
		}
		covers := func(o Interval) bool { return o.has(i.From) && o.has(i.To) }
		if i.From.compare(until) <= 0 && !slices.ContainsFunc(outer, covers) {
			return false
		}
	}
	return true
}

// plan lists the table, and returns the night. It returns nil if no rows are left to learn. mayResume says whether the
// start is the furthest.
func (s *successor) plan(ctx context.Context, mayResume bool, latest supply.Night) (*supply.NextNight, error) {
	var passed []record.Key
	wasPassed := s.passedParts()
	files, err := s.listDated(ctx, func(p *Part) bool { return !wasPassed[p.passKey()] })
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if key := (&Part{Name: f.Name, Size: f.Size}).passKey(); wasPassed[key] {
			passed = append(passed, key)
		}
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

// isPassed reports whether a part has no row group after the earlier periods.
func (s *successor) isPassed(p *Part) bool {
	isOpen := func(i Interval) bool { return i.From.compare(s.Periods.After) > 0 }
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
			"(to learn them, %s)"
		s.Notes.Warn(text, rows, s.Periods.After, diag.List(names), fromScratch)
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

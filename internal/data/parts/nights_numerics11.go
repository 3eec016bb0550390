package parts

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// This file plans the nights of runs with the rule numerics.TimesOfRowGroups, which have no History.

func (o Options) datesRowGroups() bool { return numerics.TimesOfRowGroups.In(o.Format.Numerics) }

// timeOfNumerics11 is timeOf without the spellings of hourly partitions.
func timeOfNumerics11(fields ...string) Time { return joinPieces(fields, dayOrInteger) }

// continueByRowGroups is [Log.Continue]. The night begins from the first start that agrees with the job's exclusions.
func (l Log) continueByRowGroups(
	ctx context.Context, starts []supply.Start, latest supply.Night,
) (*supply.NextNight, error) {
	if l.Cut.Wait > 0 {
		return nil, fmt.Errorf("periods.wait is set: %w", supply.ErrNeedsFork)
	}
	var undone []group // what the starts that are passed over have learned
	for i, start := range starts {
		earlier, err := readPastNight(i, start)
		if err == nil {
			err = earlier.checkTimes(l.Options)
		}
		if err != nil {
			return nil, err
		}
		if earlier.excludesAlike(l.Cut.Exclude, earlier.after()) {
			s := newSuccessor(l.Options, earlier)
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
		return nil, fmt.Errorf(noCheckpointText, l.Path, fromScratch)
	}
	t.Columns, t.Filtered, t.Accept = earlier.Columns, earlier.Filtered, l.Cut.Accept
	t.Periods = &Periods{Rows: l.Cut.Rows, Exclude: l.Cut.Exclude, Revision: latest.Revision + 1}
	t.dropUnlearned()
	if len(t.Parts) == 0 {
		return nil, fmt.Errorf(noRowsText, l.Path)
	}
	t.Notes.Note(restartText)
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
		t.Notes.Warn(forgottenText, diag.List(slices.Compact(times)))
	}
}

// A successor is the table of the night after a start.
type successor struct {
	*Table
	start   supply.Start
	earlier *Binding
	left    []group // the row groups of the earlier night from the start's period on
}

func newSuccessor(o Options, n *pastNight) *successor {
	s := &successor{Table: newTable(o), start: n.Start, earlier: &n.Binding, left: n.left}
	s.Columns, s.Filtered, s.Accept = n.Columns, n.Filtered, o.Cut.Accept
	s.Periods = &Periods{
		Rows: n.Periods.Rows, Exclude: o.Cut.Exclude, After: n.after(),
		First: n.Period, Before: n.left[0].first, Revision: n.Periods.Revision,
	}
	return s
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
	if err := s.checkNewDays(ctx, files); err != nil {
		return nil, err
	}
	s.Periods.Passed = append(passed, s.newlyPassed()...)
	slices.Sort(s.Periods.Passed)
	s.dropUnlearned()
	s.noteLaterColumns()
	groups := s.groups()
	acceptsAlike := s.start.Finished || slices.Equal(s.Accept, s.earlier.Accept)
	switch {
	case mayResume && acceptsAlike && slices.EqualFunc(groups, s.left, isSameGroup):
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

// checkNewDays returns an error if a new row group counts as an old or undated one, although it has rows of new times.
func (s *successor) checkNewDays(ctx context.Context, files map[string]*source.File) error {
	end := latestEnd(s.earlier.groups())
	for _, p := range s.Parts {
		exact, err := source.WithRetries(ctx, func() ([]Interval, error) { return s.exactTimes(ctx, p, files[p.Name]) })
		if err != nil {
			return err
		}
		for number, counted := range p.Times {
			last := exact[number].To
			if counted.From.compare(s.Periods.After) <= 0 && !s.Periods.excludes(last) && last.compare(end) > 0 {
				const text = "%s has rows after %s in a row group with older ones, or whose footer gives no time: %w"
				return fmt.Errorf(text, s.pathOf(&p), end, supply.ErrNeedsFork)
			}
		}
	}
	return nil
}

// exactTimes returns the [Part.Times] that a newer run would find.
func (s *successor) exactTimes(ctx context.Context, p Part, file *source.File) ([]Interval, error) {
	if !slices.Contains(p.Times, Interval{}) {
		return p.Times, nil
	}
	f, err := s.footerOf(ctx, &p)
	if err != nil {
		return nil, err
	}
	c := clock{s.options.Cut.By, file.Values()}
	p.Times = c.intervalsOf(f, timeOf)
	err = s.divide(ctx, &p, f, c)
	return p.Times, err
}

// passedParts returns the parts that a night without a history would not open again. It is nil for other nights.
func (n *pastNight) passedParts(o Options) map[record.Key]bool {
	if n.History != nil {
		return nil
	}
	return newSuccessor(o, n).passedParts()
}

// passUnreadable stocks those of some parts that cannot be read, as opaque ones.
func (s *survey) passUnreadable(ctx context.Context, passed map[record.Key]bool) error {
	all := slices.DeleteFunc(slices.Clone(s.listed), func(p Part) bool { return !passed[p.passKey()] })
	return parallel.Ahead(ctx, len(all), requests, func(i int) (isUnreadable bool, _ error) {
		_, err := source.WithRetries(ctx, func() (*footer, error) { return s.footerOf(ctx, &all[i]) })
		if err != nil && ctx.Err() == nil && source.IsFinal(err) {
			return true, nil
		}
		return false, err
	}, func(i int, isUnreadable bool) error {
		if isUnreadable {
			s.stock[all[i].passKey()] = stocked{Times: tallies{}}
		}
		return nil
	})
}

// assumeHistory gives a history to a night that has none, so that a fork can continue it. The night is taken to have
// learned the rows that the table has now of its times. Their digests stay unknown.
func (n *pastNight) assumeHistory(now tallies, notes *diag.Log) {
	if n.History != nil {
		return
	}
	n.History, n.learned = &History{}, now.until(lastTime(n.left))
	maps.DeleteFunc(n.learned, func(at Time, _ tally) bool { return n.Periods.excludes(at) })
	if unlearned := n.learned.until(n.after()).rows() - n.left[0].first; unlearned > 0 {
		const text = "the model lacks at least %d rows up to %s, which the earlier run has passed over " +
			"(to learn them, %s)"
		notes.Warn(text, unlearned, n.after(), fromScratch)
	}
	if slices.ContainsFunc(n.groups(), func(g group) bool { return g.end() != g.time() }) {
		notes.Note("the earlier run has learned whole row groups, so some rows after %s may be repeated", n.after())
	}
	for _, g := range n.left {
		if now[g.time()].Rows == 0 {
			n.learned.add(g.time(), tally{Rows: g.rows})
		}
	}
}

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

package parts

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// This file decides what a run on a table with periods learns, given the checkpoints of its earlier nights.
//
// A night begins at a point, and learns all later rows. A point has a flaw for each time at which the resulting model
// would differ from the table: an earlier time whose rows have changed, or a later one that was learned and is gone.
// The night takes the latest point, and goes back only to one that removes a flaw and adds none:
//
//	time          1    2    3    4    5    6
//	the table    gone      late           new     flaws
//	night 3      ───────────────────►             3
//	night 2      ──────────────►                  3
//	night 1      ─────────►                       none, so the night begins here
//	scratch      ►                                1

// A Log is the [supply.Log] of a table with periods.
type Log struct {
	Options
	Coding func(bound []byte) (Coding, error) // returns the coding of a run, given its Options.Bound
}

// Continue implements [supply.Log].
func (l Log) Continue(ctx context.Context, past supply.Past) (*supply.NextNight, error) {
	if l.datesRowGroups() {
		return l.continueByRowGroups(ctx, past.Starts, past.Latest)
	}
	p := &planner{past: past}
	if err := p.readNights(l.Options); err != nil {
		return nil, err
	}
	if err := p.compare(ctx, l); err != nil {
		return nil, err
	}
	if past.IsFork && p.isOtherLog() {
		return nil, supply.ErrOtherLog
	}
	if err := p.checkUndated(); err != nil {
		return nil, err
	}
	for points := p.points(); ; {
		from, err := p.choose(points)
		if err != nil {
			return nil, err
		}
		night, err := p.plan(ctx, from)
		isMissing := errors.As(err, new(*supply.MissingStartError))
		if err == nil || isMissing || !from.isOptional || ctx.Err() != nil || !source.IsFinal(err) {
			return night, err
		}
		p.Notes.Note("the rows from period %d on cannot be learned again: %v", from.first+1, err)
		points = slices.DeleteFunc(points, func(other *point) bool { return other == from })
	}
}

// A planner compares a table with what the earlier nights have learned.
type planner struct {
	*survey
	past     supply.Past
	nights   []*pastNight // the furthest first
	finished *pastNight   // the latest that has finished; may be nil

	learned tallies       // by that night, or since
	now     tallies       // the rows of the table
	scope   Periods       // has the times that the job learns
	wanted  tallies       // the rows that the model should have
	gone    map[Time]bool // those of its times that cannot be learned again
}

func (p *planner) readNights(o Options) error {
	for i, start := range p.past.Starts {
		n, err := readPastNight(i, start)
		if err != nil {
			return err
		}
		if n.History != nil && !slices.Equal(n.History.By, o.Cut.By) {
			return supply.ErrOtherLog
		}
		if p.past.IsFork && n.History != nil && n.History.Coding != o.Cut.Coding { // its tallies do not apply
			n.Periods.Passed, n.History = slices.Collect(maps.Keys(n.History.Stock)), nil
		}
		if err := n.checkTimes(o); err != nil {
			return err
		}
		if n.Finished && (p.finished == nil || n.night().Compare(p.finished.night()) > 0) {
			p.finished = n
		}
		p.nights = append(p.nights, n)
	}
	return nil
}

// compare surveys the table, and sets the tallies.
func (p *planner) compare(ctx context.Context, l Log) (err error) {
	furthest := p.nights[0]
	if p.survey, err = newSurvey(ctx, l.Options, furthest); err != nil {
		return err
	}
	p.Columns, p.Filtered, p.now = furthest.Columns, furthest.Filtered, p.stock.total()
	for _, n := range p.nights {
		n.assumeHistory(p.now, &p.Notes)
	}
	p.learned = furthest.learned.until(furthest.after())
	if p.finished != nil {
		since := p.learned
		p.learned = maps.Clone(p.finished.learned)
		maps.Copy(p.learned, since)
	}
	p.scope = Periods{Rows: l.Cut.Rows, Exclude: l.Cut.Exclude}
	if p.scope.Until, err = p.horizon(p.now); err != nil {
		return err
	}
	unknown := p.incomparableTimes()
	coding := func() (Coding, error) { return l.Coding(furthest.Bound) }
	if err := p.digest(ctx, coding, func(at Time) bool { return unknown[at] || p.needsDigest(at) }); err != nil {
		return err
	}
	p.now = p.stock.total()
	p.assumeUnchanged(unknown)
	p.findWanted()
	return nil
}

// incomparableTimes returns the times that were learned without a digest, as before a fork, and whose parts were
// rewritten with as many rows.
func (p *planner) incomparableTimes() map[Time]bool {
	all, earlier := map[Time]bool{}, p.last().History.Stock
	for key, part := range p.stock {
		if earlier == nil || earlier[key].Stamp == part.Stamp {
			continue
		}
		for at := range part.Times {
			if p.scope.has(at) && p.learned[at] == (tally{Rows: p.now[at].Rows}) {
				all[at] = true
			}
		}
	}
	return all
}

// assumeUnchanged gives the learned rows of some times the digests of the table, so that their next change is noticed.
func (p *planner) assumeUnchanged(times map[Time]bool) {
	for at := range times {
		for _, n := range p.nights {
			if n.learned[at] == p.learned[at] {
				n.learned[at] = p.now[at]
			}
		}
		p.learned[at] = p.now[at]
	}
	if len(times) > 0 {
		const text = "the parts of %s were rewritten, and cannot be compared with what was learned before the fork " +
			"(if they have corrections, %s)"
		p.Notes.Warn(text, listTimes(slices.SortedFunc(maps.Keys(times), Time.compare)), fromScratch)
	}
}

// needsDigest reports whether only a digest can tell if some night has learned the present rows of a time. Rows that
// may be left out need one too, so that their next change is noticed.
func (p *planner) needsDigest(at Time) bool {
	now := p.now[at]
	if now.Digest != 0 || !p.scope.has(at) {
		return false
	}
	mayMatch := func(n *pastNight) bool { return n.learned[at].Rows == now.Rows && n.learned[at].Digest != 0 }
	was := p.learned[at]
	isLate := (was.Rows == 0 || was.Digest != 0) && at.compare(p.nights[0].after()) <= 0
	return isLate || slices.ContainsFunc(p.nights, mayMatch)
}

// findWanted sets wanted and gone. The model keeps what retention has deleted: whole times, and rows of the oldest
// ones. Of those, late rows may remain in newer parts, so the table begins with the first time that has half its rows.
//
// It does not keep deleted times that are later than the table's newest rows, if those are new. They were misdated.
func (p *planner) findWanted() {
	p.wanted, p.gone = maps.Clone(p.now), map[Time]bool{}
	hasBegun, newest := false, p.newest()
	hasGrown := p.now[newest].Rows > p.learned[newest].Rows
	for _, at := range p.learned.times() {
		was, rows := p.learned[at], p.now[at].Rows
		if rows == 0 && hasGrown && at.compare(newest) > 0 && !p.scope.excludes(at) {
			p.Notes.Warn(forgottenText, at)
		} else if rows == 0 || rows < was.Rows && !hasBegun {
			p.wanted[at], p.gone[at] = was, true
		}
		hasBegun = hasBegun || 2*rows >= was.Rows
	}
	maps.DeleteFunc(p.wanted, func(at Time, _ tally) bool {
		return p.scope.excludes(at) || !p.scope.has(at) && !p.gone[at]
	})
}

// newest returns the latest time in the table that the job learns, or "".
func (p *planner) newest() Time {
	for _, at := range slices.Backward(p.now.times()) {
		if p.scope.has(at) {
			return at
		}
	}
	return ""
}

// isOtherLog reports whether the table has rows from before the furthest start, but no time as it was learned.
func (p *planner) isOtherLog() bool {
	isLearned := func(at Time) bool { return p.learned[at].matches(p.now[at]) }
	return len(p.now.until(p.nights[0].after())) > 0 && !slices.ContainsFunc(p.now.times(), isLearned)
}

// A point is a state from which a night can begin.
type point struct {
	night         *pastNight // has the state, or descends from it; nil for the initial state of the job
	atEnd         bool       // as in [supply.NextNight]
	after         Time       // as in Periods
	first, before int        // likewise

	ancestors []ancestor                // of a night that begins here
	missing   *supply.MissingStartError // set if no start has the state

	learned    tallies
	flaws      map[Time]bool
	isKept     bool // it is within the kept nights
	isOptional bool // a later point can take its place, if its rows cannot be read
}

// finishedNights returns [History.Nights] for the next night.
func (p *planner) finishedNights() int {
	if p.finished == nil {
		return p.nights[0].History.Nights
	}
	return max(p.nights[0].History.Nights, p.finished.History.Nights+1)
}

// isForked returns [History.Forked] for the next night.
func (p *planner) isForked() bool {
	shows := func(n *pastNight) bool { return n.History.Forked || n.IsInitial && n.Period == 0 }
	return p.past.IsFork || slices.ContainsFunc(p.nights, shows)
}

// points returns the points that agree with the job's exclusions, the latest first. Only the end of the finished night
// may have no rows after it. A checkpoint that a node merely happens to have is not kept: it serves only if no later
// point is left.
func (p *planner) points() (all []*point) {
	furthest := p.startOf(p.nights[0])
	latest := []*point{furthest}
	if p.finished != nil {
		all = append(all, p.end())
		if p.finished != furthest.night && p.finished.History.Nights+1 == p.finishedNights() {
			latest = append(latest, p.startOf(p.finished))
		}
	}
	for _, at := range append(latest, p.ancestorsOf(furthest)...) {
		at.isKept, all = true, append(all, at)
	}
	for _, n := range p.nights[1:] {
		all = append(all, p.startOf(n))
	}
	if !p.past.IsFork {
		keepsFirst := p.past.Keep == 0 || p.finishedNights() <= p.past.Keep
		waitsLonger := p.History.Wait > p.last().History.Wait
		all = append(all, p.withFlaws(&point{isKept: !p.isForked() && (keepsFirst || waitsLonger)}))
	}
	return slices.DeleteFunc(all, func(at *point) bool { return !p.isUsable(at) })
}

// startOf returns the point at the start of the period that a checkpoint is in.
func (p *planner) startOf(n *pastNight) *point {
	at := &point{night: n, after: n.after(), first: n.Period, before: n.left[0].first}
	if p.past.IsFork { // the earlier nights are in another directory
		return p.withFlaws(at)
	}
	at.ancestors = slices.Clone(n.History.Ancestors)
	if n.Finished {
		at.ancestors = append(at.ancestors, ancestor{n.night(), at.after, at.first, at.before})
	}
	if p.past.Keep > 0 {
		at.ancestors = at.ancestors[max(0, len(at.ancestors)-p.past.Keep):]
	}
	return p.withFlaws(at)
}

// ancestorsOf returns the points of the ancestors of a point, the latest first. Any checkpoint of the same lineage that
// is in an ancestor's last period has its state.
func (p *planner) ancestorsOf(last *point) (all []*point) {
	lineage := []supply.Night{last.night.night()}
	for i, a := range slices.Backward(last.ancestors) {
		lineage = append(lineage, a.Night)
		at := &point{night: last.night, after: a.After, first: a.First, before: a.Before}
		at.ancestors = last.ancestors[:i+1]
		all = append(all, p.withFlaws(at))
	}
	for later, at := range all {
		hasState := func(n *pastNight) bool { return n.Period == at.first && slices.Contains(lineage, n.night()) }
		if i := slices.IndexFunc(p.nights, hasState); i >= 0 {
			at.night = p.nights[i]
			continue
		}
		at.missing = &supply.MissingStartError{
			Period: at.first, Later: later, Reached: p.reached(), Latest: p.past.Latest,
		}
	}
	return all
}

// end returns the point after the finished night. It closes that night's last period, unlike a run from scratch.
func (p *planner) end() *point {
	n := p.finished
	end := &point{night: n, atEnd: true, after: lastTime(n.left), first: n.Period + 1, before: n.night().Rows}
	end.ancestors = p.startOf(n).ancestors
	return p.withFlaws(end)
}

func (p *planner) isUsable(at *point) bool {
	if at.night != nil && !at.night.excludesAlike(p.scope.Exclude, at.after) {
		return false
	}
	return p.hasRowsAfter(at.after) || at.atEnd && !p.past.IsFork
}

func (p *planner) hasRowsAfter(after Time) bool {
	scope := p.scope
	scope.After = after
	return slices.ContainsFunc(slices.Collect(maps.Keys(p.now)), scope.has)
}

// withFlaws sets what a point has learned, and its flaws.
func (p *planner) withFlaws(from *point) *point {
	from.flaws = map[Time]bool{}
	if from.night != nil {
		from.learned = from.night.learned.until(from.after)
	}
	for _, all := range []tallies{p.wanted, from.learned} {
		for at := range all {
			if !from.learned[at].matches(p.wanted[at]) && (p.gone[at] || at.compare(from.after) <= 0) {
				from.flaws[at] = true
			}
		}
	}
	return from
}

// addsFlawTo reports whether a point has a flaw that another lacks.
func (at *point) addsFlawTo(other *point) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(at.flaws)), func(t Time) bool { return !other.flaws[t] })
}

// choose returns the point from which the night begins.
func (p *planner) choose(points []*point) (*point, error) {
	path, oldest := p.options.Path, p.nights[len(p.nights)-1].Periods.After
	isOld := func(at Time) bool { return at.compare(oldest) <= 0 }
	switch {
	case len(points) == 0 && p.past.IsFork && p.History.Wait > 0 && !p.hasRowsAfter(p.nights[0].after()):
		const text = "%s: periods.wait leaves no rows after %s, up to which the run of --fork has learned " +
			"(fork it when the table has newer days, or %s)"
		return nil, fmt.Errorf(text, path, p.nights[0].after(), fromScratch)
	case len(points) == 0 && p.past.IsFork:
		const text = "%s has no rows that continue the run of --fork, or periods.exclude differs for rows that " +
			"this run has learned (fork an earlier checkpoint, or %s)"
		return nil, fmt.Errorf(text, path, fromScratch)
	case len(points) == 0:
		return nil, fmt.Errorf(noRowsText, path)
	case points[0].night == nil && slices.ContainsFunc(slices.Collect(maps.Keys(points[0].flaws)), isOld):
		return nil, fmt.Errorf(noCheckpointText, path, fromScratch)
	}
	best := points[0]
	for _, other := range points[1:] {
		reopens := best.atEnd && other.missing == nil && (other.night == best.night || other.night == p.nights[0])
		if other.isKept && !other.addsFlawTo(best) && (reopens || len(other.flaws) < len(best.flaws)) {
			best, other.isOptional = other, true
		}
	}
	if end := points[0]; end.atEnd && !p.hasRowsAfter(end.after) && !end.addsFlawTo(best) {
		return end, nil
	}
	return best, nil
}

// plan returns the night that begins at a point.
func (p *planner) plan(ctx context.Context, from *point) (_ *supply.NextNight, err error) {
	if err := p.checkPassed(from); err != nil {
		return nil, err
	}
	if !p.hasRowsAfter(from.after) {
		p.noteFlaws(from)
		return p.resume(from.night), nil
	}
	p.Periods = new(p.scope)
	p.Periods.After, p.Periods.First, p.Periods.Before = from.after, from.first, from.before
	if p.Parts, err = p.open(ctx, p.having(p.Periods.has)); err != nil {
		return nil, err
	}
	if from.missing != nil {
		return nil, from.missing
	}
	p.completeHistory(from)
	p.noteFlaws(from)
	p.noteLaterColumns()
	if p.isInterrupted(from) {
		return p.resume(from.night), nil
	}
	p.noteStart(from)
	p.Periods.Revision = p.past.Latest.Revision
	if from.first < p.nights[0].Period || p.night().Compare(p.past.Latest) <= 0 {
		p.Periods.Revision++
	}
	night := &supply.NextNight{From: -1, AtEnd: from.atEnd, Notes: p.Notes}
	if from.night != nil {
		night.From = from.night.index
	}
	night.Bound, err = rebound(p.nights[0].Bound, &p.Binding)
	return night, err
}

func (p *planner) resume(n *pastNight) *supply.NextNight {
	return &supply.NextNight{From: n.index, Resumes: true, Bound: n.Bound, Notes: p.Notes}
}

// isInterrupted reports whether the planned night is the rest of that of the furthest start.
func (p *planner) isInterrupted(from *point) bool {
	n := p.nights[0]
	return from.night == n && !n.Finished && !p.past.IsFork &&
		slices.Equal(n.History.Accept, p.History.Accept) && slices.EqualFunc(p.groups(), n.left, isSameGroup)
}

// reached returns [History.Reached] for the next night.
func (p *planner) reached() int { return max(p.last().Period, p.nights[0].Period) }

func (p *planner) completeHistory(from *point) {
	h := p.History
	h.Nights, h.Forked, h.Learned, h.Stock = p.finishedNights(), p.isForked(), from.learned, p.stock
	last := p.last()
	h.Changed, h.Reached = p.ageOfChanges(from), p.reached()
	h.Ancestors, h.MostRows = from.ancestors, p.past.Latest.MostRows
	const judgedRows = 1000 // a period with fewer may have had too few scored rows to be judged
	wasJudged := rowsIn(last.left) >= min(judgedRows, p.scope.Rows)
	for _, at := range p.now.times() {
		isUnjudged := !wasJudged && at.compare(last.after()) > 0 && last.History.isFresh(at)
		if h.Nights > 0 && p.Periods.has(at) && (isUnjudged || !p.learned[at].matches(p.now[at])) {
			h.Fresh = append(h.Fresh, at)
		}
	}
}

func isSameGroup(a, b group) bool {
	isSamePart := a.part.Name == b.part.Name && a.part.Footer == b.part.Footer && a.part.Content == b.part.Content
	return isSamePart && a.part.Stamp == b.part.Stamp && a.number == b.number && a.slice == b.slice
}

// passKey identifies a part without its footer.
func (p *Part) passKey() record.Key { return record.OfBytes([]byte(p.Name)).With(record.Key(p.Size)) }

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
	if len(b.Accept) == 0 { // that of the earlier night would stay
		delete(fields, "accept")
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

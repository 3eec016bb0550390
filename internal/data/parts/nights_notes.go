package parts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// This file tells the user where the model of a night differs from its table.

const (
	// fromScratch is the advice for rows that no night can learn.
	fromScratch = "train from scratch with another --dir, and with another checkpoint.dir if that is a bucket"

	noRowsText       = "%s has no rows to learn (restore its parts, or shorten periods.exclude)"
	noCheckpointText = "%s: no checkpoint is from before the change to periods.exclude or to the table, and older " +
		"rows are gone (undo that change, or %s; checkpoint.keep sets how many nights are kept)"
	restartText = "no checkpoint is from before the changed rows, so training restarts with the first period, " +
		"from the initial weights of the job and not from those of a --fork"
	forgottenText = "the new model lacks the rows of %s, which were learned, but are gone " +
		"(to keep them, stop this run and restore their parts)"
)

func listTimes(times []Time) string {
	var texts []string
	for _, at := range times {
		texts = append(texts, string(at))
	}
	return diag.List(texts)
}

// last returns the night with whose stock the table is compared, to tell which changes are news.
func (p *planner) last() *pastNight { return cmp.Or(p.finished, p.nights[0]) }

// changedTimes returns the times that the last night has passed, and whose rows have changed since. It is no change
// that its newest time has grown, if a point learns that time again.
func (p *planner) changedTimes(from *point) []Time {
	was, end := p.last().History.Stock.total(), lastTime(p.last().left)
	return slices.DeleteFunc(p.wanted.until(end).times(), func(at Time) bool {
		hasGrown := at == end && p.now[at].Rows > was[at].Rows && !from.flaws[at]
		return hasGrown || p.gone[at] || was[at].matches(p.now[at]) || p.last().learned[at].matches(p.now[at])
	})
}

// checkUndated returns an error if most new rows have no time, as after its column was renamed. All later nights would
// otherwise succeed without learning them.
func (p *planner) checkUndated() error {
	earlier := p.last().History.Stock
	was, undated, dated := earlier.total(), p.stock.undated()-earlier.undated(), 0
	for at, t := range p.now {
		dated += max(0, t.Rows-was[at].Rows)
	}
	if earlier == nil || undated <= max(dated, was.few()) {
		return nil
	}
	var names []string
	for _, part := range p.listed {
		if key := part.passKey(); p.stock[key].Undated > earlier[key].Undated {
			names = append(names, part.Name)
		}
	}
	const text = "%s: %d of the %d new rows have no time in %s, and cannot be learned: correct or remove them " +
		"in %s (%s)"
	by := diag.List(p.History.By)
	return fmt.Errorf(text, p.options.Path, undated, undated+dated, by, diag.List(names), whatGivesTime)
}

// checkPassed returns an error if the log grows at a time that a point has passed, since misdated rows were learned.
// Unlike a backfill, such a time is the newest, or the learned times after it are far away and have stopped growing.
func (p *planner) checkPassed(from *point) error {
	const farDays = 7
	var grown Time
	was, few := p.last().History.Stock.total(), p.now.few()
	times := slices.DeleteFunc(p.now.times(), func(at Time) bool { return !p.scope.has(at) })
	ages := agesOf(times)
	for i, at := range times {
		isLast := i == len(times)-1
		if !isLast && p.now[at].Rows-was[at].Rows <= few {
			continue
		}
		isAtEnd := isLast || i > 0 && ages[at]-ages[times[i+1]] > farDays*max(1, ages[times[i-1]]-ages[at])
		if isAtEnd && from.flaws[at] && from.learned[at].Rows == 0 {
			grown = at
		} else if p.now[at].Rows > was[at].Rows {
			grown = ""
		}
	}
	if grown == "" {
		return nil
	}
	const text = "%s: the newest rows, of %s, cannot be learned, since all kept nights have passed them, up to %s " +
		"(add any misdated days to periods.exclude, or %s)"
	return fmt.Errorf(text, p.options.Path, grown, from.after, fromScratch)
}

// ageOfChanges returns [History.Changed].
func (p *planner) ageOfChanges(from *point) (age int) {
	ages := p.wanted.ages()
	for _, at := range p.changedTimes(from) {
		if ages[at] <= recentDays {
			age = max(age, ages[at]+p.History.Wait)
		}
	}
	return age
}

// noteStart says why a night goes back, and how to avoid that if it happens night after night.
func (p *planner) noteStart(from *point) {
	again := slices.DeleteFunc(p.changedTimes(from), func(at Time) bool { return from.flaws[at] })
	if len(again) > 0 {
		p.Notes.Note("the rows of %s have changed, and are learned again", listTimes(again))
	}
	if from.night == nil {
		p.Notes.Note(restartText)
	}
	now, before := p.History.Changed, p.last().History.Changed
	if p.finished != nil && min(now, before) > p.History.Wait {
		const text = "rows that were already learned have changed in two nights in a row, as they do if labels " +
			"arrive late (to learn a day only when it is complete, add %s to periods in the job)"
		p.Notes.Warn(text, advice.Set("wait", max(now, before)))
	}
}

// noteFlaws counts the rows that the model will lack. That is a warning in the night that finds some of them.
func (p *planner) noteFlaws(from *point) {
	var forgotten, outdated, early []Time
	for _, at := range slices.SortedFunc(maps.Keys(from.flaws), Time.compare) {
		if p.gone[at] {
			forgotten = append(forgotten, at)
		} else if p.wanted[at].Rows > 0 {
			outdated = append(outdated, at)
		} else if p.now[at].Rows > 0 && p.History.Wait > 0 {
			early = append(early, at)
		}
	}
	if early != nil {
		const text = "the model keeps what it has learned of %s before periods.wait applied (to undo that, %s)"
		p.Notes.Warn(text, listTimes(early), fromScratch)
	}
	if forgotten != nil {
		p.Notes.Warn(forgottenText, listTimes(forgotten))
	}
	p.noteMissed()
	p.noteGone(from)
	if outdated == nil {
		return
	}
	lack := p.describeLack(from, outdated)
	news := slices.DeleteFunc(p.changedTimes(from), func(at Time) bool { return !from.flaws[at] })
	if len(news) == 0 {
		p.Notes.Note("%s, as before", lack)
		return
	}
	const text = "%s: see %s. No kept night can learn them without losing other rows " +
		"(to learn them, %s; checkpoint.keep sets how many nights are kept)"
	p.Notes.Warn(text, lack, diag.List(p.partsWith(news)), fromScratch)
}

// describeLack counts the rows of some times that differ from those that a point has learned. A digest does not tell
// which rows of a time were corrected.
func (p *planner) describeLack(from *point, times []Time) string {
	late, corrected := 0, 0
	for _, at := range times {
		if was, now := from.learned[at].Rows, p.now[at].Rows; now > was {
			late += now - was
		} else {
			corrected += was
		}
	}
	lack := "any corrections"
	if corrected > 0 {
		lack = fmt.Sprintf("the corrections among %d rows", corrected)
	}
	if late > 0 {
		lack = fmt.Sprintf("%d late rows and %s", late, lack)
	}
	return fmt.Sprintf("the model lacks %s of %s", lack, listTimes(times))
}

// partsWith returns the names of the new parts with rows of some times, or of all such parts if none is new.
func (p *planner) partsWith(times []Time) []string {
	var all, added []string
	hasRows := p.having(func(at Time) bool { return slices.Contains(times, at) })
	for _, part := range p.listed {
		if !hasRows(&part) {
			continue
		}
		all = append(all, part.Name)
		if key := part.passKey(); p.last().History.Stock[key].Stamp != p.stock[key].Stamp {
			added = append(added, part.Name)
		}
	}
	if added == nil {
		return all
	}
	return added
}

// noteMissed warns of times that were deleted while they were waiting to be learned.
func (p *planner) noteMissed() {
	n := p.nights[0]
	missed := slices.DeleteFunc(n.History.Stock.total().times(), func(at Time) bool {
		return p.now[at].Rows+p.learned[at].Rows > 0 || at.compare(n.after()) <= 0 || p.scope.excludes(at)
	})
	if len(missed) > 0 {
		p.Notes.Warn("the rows of %s are gone, and were not learned (to learn them, restore them)", listTimes(missed))
	}
}

// noteGone warns of what retention does not explain: late rows of expired times, times that were deleted although
// older ones remain, and several times that have lost only a part of their rows.
func (p *planner) noteGone(from *point) {
	const mostThinned = 2
	var refilled, holes, thinned []Time
	few := p.learned.few()
	was, late, hasBegun := p.last().History.Stock.total(), 0, false
	for _, at := range p.wanted.until(from.after).times() {
		switch more := p.now[at].Rows - was[at].Rows; {
		case !p.gone[at]:
			hasBegun = true
		case more > 0:
			refilled, late = append(refilled, at), late+more
		case more < 0 && hasBegun:
			holes = append(holes, at)
		case more < 0 && p.now[at].Rows > few:
			thinned = append(thinned, at)
		}
	}
	if len(thinned) > mostThinned {
		const text = "most rows of %s are gone, but the model keeps them (if they were faulty, %s)"
		p.Notes.Warn(text, listTimes(thinned), fromScratch)
	}
	if refilled != nil {
		const text = "the model lacks %d late rows of %s, whose other rows are gone: see %s (keep old parts longer)"
		p.Notes.Warn(text, late, listTimes(refilled), diag.List(p.partsWith(refilled)))
	}
	if holes != nil {
		const text = "the rows of %s are gone, but the model keeps them (if they were faulty, use periods.exclude)"
		p.Notes.Warn(text, listTimes(holes))
	}
}

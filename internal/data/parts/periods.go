package parts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// This file cuts a table into periods. The slices of its row groups are sorted by their Time, and then by the names of
// their parts. A period ends once it has enough rows and the next slice has a later Time:
//
//	time     │ 1  1  2 │ 3  3  3  3 │ 4  5 │ 6
//	period   │    0    │     1      │  2   │ 3, which may still grow
//
// A row that is appended in the order of time can therefore change only the last period.

// A Cut says how a job cuts its table into periods.
type Cut struct {
	By       []string // the partitions or the columns that give the time
	Rows     int      // that a period has at least, unless it is the last
	FitUntil Time     // the preprocessing is fitted to the rows up to this time, and at least to the first period
	Since    Time     // of the first row when the job was written; may be empty
	Wait     int      // the rows of so many of the newest days are not learned yet
	Exclude  []Interval
	Accept   []Interval // times that are learned whatever their scores are
	Coding   string     // differs between jobs that make other records of the same rows, with the same preprocessing
}

// partitionTime returns the time of a file, or "" unless its partitions give it.
func (c *Cut) partitionTime(f *source.File) Time {
	fields := make([]string, len(c.By))
	for key, value := range f.Values() {
		if at := match.Column(c.By, key); at >= 0 {
			fields[at] = value
		}
	}
	return timeOf(fields...)
}

func (c *Cut) excludes(t Time) bool { return (&Periods{Exclude: c.Exclude}).excludes(t) }

// Periods says which rows of its parts a [Binding] has, and how they are cut. Run fingerprints cover all fields.
type Periods struct {
	Rows    int        `json:"rows"`              // as in Cut
	Exclude []Interval `json:"exclude,omitempty"` // likewise
	After   Time       `json:"after,omitempty"`   // the rows up to this time belong to earlier periods
	Until   Time       `json:"until,omitempty"`   // later rows are left out, unless it is empty

	First    int `json:"first,omitempty"`  // the number of earlier periods
	Before   int `json:"before,omitempty"` // their rows
	Revision int `json:"revision,omitempty"`

	// Passed has the [Part.passKey] of each part that is still listed, and has no row group after After.
	// A History takes its place.
	Passed []record.Key `json:"passed,omitempty"`
}

func (p *Periods) excludes(t Time) bool {
	return slices.ContainsFunc(p.Exclude, func(i Interval) bool { return i.has(t) })
}

// has reports whether the rows of some time are learned.
func (p *Periods) has(t Time) bool {
	return t.compare(p.After) > 0 && (p.Until == "" || t.compare(p.Until) <= 0) && !p.excludes(t)
}

// leavesOut reports whether a slice belongs neither to these periods nor to earlier ones.
func (p *Periods) leavesOut(s Slice) bool {
	return !(&Periods{Exclude: p.Exclude, Until: p.Until}).has(s.Time)
}

// hasValidPeriods checks periods that were read from a checkpoint or from another node.
func (b *Binding) hasValidPeriods() bool {
	isMixed := func(part Part) bool { return part.Mixed != nil }
	if (b.History == nil || len(b.History.By) == 0) && slices.ContainsFunc(b.Parts, isMixed) {
		return false
	}
	p := b.Periods
	if p == nil {
		return b.History == nil
	}
	lacksTimes := func(part Part) bool {
		return len(part.Times) != len(part.Rows) || part.Split != split.Train || !part.hasValidSlices()
	}
	return p.Rows >= 1 && min(p.First, p.Before, p.Revision) >= 0 && !slices.ContainsFunc(b.Parts, lacksTimes)
}

// time returns the time that decides the period of a group.
func (g *group) time() Time { return g.slice.Time }

// end returns the latest time in a group.
func (g *group) end() Time {
	if g.isWhole() {
		return g.part.Times[g.number].To
	}
	return g.time()
}

// arrange returns the slices that are learned, in their order. The parts are sorted by name.
func (p *Periods) arrange(parts []Part) (all []group) {
	for i := range parts {
		for number, s := range parts[i].slices {
			if p.has(s.Time) {
				all = append(all, group{part: &parts[i], number: number, rows: s.Rows, slice: s})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b group) int { return a.time().compare(b.time()) })
	first := p.Before
	for i := range all {
		all[i].first, first = first, first+all[i].rows
	}
	return all
}

// cut returns the row groups of each period.
func (p *Periods) cut(groups []group) (periods [][]group) {
	first, rows := 0, 0
	for i := range groups {
		rows += groups[i].rows
		if i == len(groups)-1 || rows >= p.Rows && groups[i+1].time().compare(groups[i].time()) > 0 {
			periods, first, rows = append(periods, groups[first:i+1]), i+1, 0
		}
	}
	return periods
}

func rowsIn(groups []group) (rows int) {
	for _, g := range groups {
		rows += g.rows
	}
	return rows
}

func lastTime(groups []group) Time { return groups[len(groups)-1].time() }

// latestEnd returns the latest time in some row groups.
func latestEnd(groups []group) Time {
	latest := lastTime(groups)
	for _, g := range groups {
		if g.end().compare(latest) > 0 {
			latest = g.end()
		}
	}
	return latest
}

// night returns the position of a binding with periods among the nights of its job.
func (b *Binding) night() supply.Night {
	p := b.Periods
	n := supply.Night{First: p.First, Rows: p.Before + b.Len(split.Train), Revision: p.Revision}
	if h := b.History; h != nil {
		n.Reached, n.MostRows = h.Reached, max(h.MostRows, n.Rows)
	}
	return n
}

// describePeriods returns [supply.Layout.Periods].
func (b *Binding) describePeriods() *supply.Periods {
	if b.Periods == nil {
		return nil
	}
	described, end := &supply.Periods{Night: b.night()}, 0
	periods := b.Periods.cut(b.groups())
	for i, groups := range periods {
		end += rowsIn(groups)
		period := supply.Period{
			End: end, From: string(groups[0].time()), To: string(latestEnd(groups)),
			LastGroup: string(lastTime(groups)),
		}
		b.describe(&period, groups, i == len(periods)-1)
		described.All = append(described.All, period)
	}
	return described
}

// describe sets the fields of a period that decide whether its scores can stop the night.
//
// A first night learns an older bad period, since later ones may repair the model. Before its last period, it checks
// that they have. A later night without a history does not know which of its rows are new, so all of them count.
func (b *Binding) describe(period *supply.Period, groups []group, isLast bool) {
	accept, isFirstNight := b.Accept, b.Periods.First == 0
	isFresh := func(Time) bool { return !isFirstNight }
	if h := b.History; h != nil {
		accept, isFirstNight, isFresh = h.Accept, h.Nights == 0, h.isFresh
	}
	period.EndsFirstNight = isLast && isFirstNight
	var fresh []Time
	for _, g := range groups {
		if slices.ContainsFunc(accept, func(i Interval) bool { return i.has(g.time()) }) {
			period.Accepted = true
		} else if period.EndsFirstNight || isFresh(g.time()) {
			fresh = append(fresh, g.time())
		}
	}
	if fresh = slices.Compact(fresh); len(fresh) > 0 {
		period.Fresh = string(fresh[0])
	}
	if len(fresh) > 1 {
		period.Fresh += ".." + string(fresh[len(fresh)-1])
	}
	if isLast && len(fresh) > 0 && lastTime(groups) != groups[0].time() {
		first := slices.IndexFunc(groups, func(g group) bool { return g.time() == fresh[0] })
		period.Spans = spansOf(groups[first:], period.End)
	}
}

// spansOf divides the groups that end before a sample into a few spans, the last one first. It leaves out the first
// groups if they are too small to be judged.
func spansOf(groups []group, end int) (spans []supply.Span) {
	const most, fewestRows = 8, 500
	least := max(fewestRows, rowsIn(groups)/most)
	span := supply.Span{Lo: end, Hi: end}
	for i, g := range slices.Backward(groups) {
		span.Lo, span.From, span.To = span.Lo-g.rows, string(g.time()), cmp.Or(span.To, string(g.time()))
		if span.Hi-span.Lo >= least && (i == 0 || groups[i-1].time() != g.time()) {
			spans, span = append(spans, span), supply.Span{Lo: span.Lo, Hi: span.Lo}
		}
	}
	return spans
}

// bindPeriods is bind for a table that is cut into periods. Its columns are those of the parts that are fitted.
func (t *Table) bindPeriods(ctx context.Context) error {
	cut := t.options.Cut
	if !t.options.datesRowGroups() {
		t.History = t.options.history()
	} else if cut.Wait > 0 {
		return fmt.Errorf("periods.wait: not supported by runs with numerics: %d", t.options.Format.Numerics)
	} else {
		t.Accept = cut.Accept
	}
	files, err := t.listFirstNight(ctx)
	if err != nil {
		return err
	}
	if t.fitted, err = t.bindFitted(ctx, files); err != nil {
		return err
	}
	t.Columns, t.Filtered = t.fitted.Columns, t.fitted.Filtered
	t.Notes = append(t.Notes, t.fitted.Notes...)
	t.Periods = &Periods{Rows: cut.Rows, Exclude: cut.Exclude}
	if h := t.History; h != nil {
		h.Stock = stock{}
		for i := range t.Parts {
			h.Stock.add(&t.Parts[i])
		}
		if t.Periods.Until, err = t.horizon(h.Stock.total()); err != nil {
			return err
		}
	}
	t.dropUnlearned()
	t.noteLostBeginning()
	t.noteLaterColumns()
	return nil
}

// listFirstNight is listDated for all parts. It opens excluded partitions only if the preprocessing depends on them.
func (t *Table) listFirstNight(ctx context.Context) (map[string]*source.File, error) {
	cut := t.options.Cut
	for fitted := cut.FitUntil; ; {
		isUnneeded := func(at Time) bool { return t.History != nil && cut.excludes(at) && at.compare(fitted) > 0 }
		timeOfPart := func(name string) Time { return cut.partitionTime(&source.File{Path: name}) }
		files, err := t.listDated(ctx, func(p *Part) bool { return !isUnneeded(timeOfPart(p.Name)) })
		if err != nil {
			return nil, err
		}
		var unopened []Time
		for name := range files {
			if at := timeOfPart(name); isUnneeded(at) {
				unopened = append(unopened, at)
			}
		}
		if unopened == nil {
			return files, nil
		}
		fitted = slices.MinFunc(unopened, Time.compare)
		if until, err := t.endOfFit(); err == nil && until.compare(fitted) < 0 {
			return files, nil
		}
		t.Parts, t.Notes, t.footers = nil, nil, map[string]*footer{}
	}
}

// listDated sets the parts to the wanted training parts of the catalog, with their times. It returns their files by
// name, and reads no footers of the others.
func (t *Table) listDated(ctx context.Context, isWanted func(*Part) bool) (map[string]*source.File, error) {
	files, err := t.listTraining(ctx, func(p *Part) bool { return !isWanted(p) })
	if err != nil {
		return nil, err
	}
	t.Parts = slices.DeleteFunc(t.Parts, func(p Part) bool { return !isWanted(&p) })
	if err := t.date(ctx, files); err != nil {
		return nil, err
	}
	t.noteUndated(t.Parts)
	return files, nil
}

// listTraining sets the parts to the training parts of the catalog, sorted by name, and returns their files by name.
// isKnown is as for openCatalog.
func (t *Table) listTraining(ctx context.Context, isKnown func(*Part) bool) (map[string]*source.File, error) {
	isRejected := func(f *source.File) bool {
		return t.History != nil && t.options.Partitions && !t.maySelect(f.Values())
	}
	catalog, err := t.openCatalog(ctx, func(p *Part) bool {
		return isKnown(p) || isRejected(&source.File{Path: p.Name})
	})
	if err != nil {
		return nil, err
	}
	listed, err := t.takeParts(catalog)
	if err != nil {
		return nil, err
	}
	t.noteEmpty(catalog)
	files := map[string]*source.File{}
	for _, f := range listed {
		files[f.Name] = f
	}
	if i := slices.IndexFunc(t.Parts, func(p Part) bool { return p.Split != split.Train }); i >= 0 {
		const text = "files that are named after a test or validation split, such as %s, are not read, " +
			"since each period is scored instead (to score the model on them, use eval --on)"
		t.Notes.Warn(text, t.Parts[i].Name)
	}
	t.Parts = slices.DeleteFunc(t.Parts, func(p Part) bool {
		return p.Split != split.Train || isRejected(files[p.Name])
	})
	slices.SortFunc(t.Parts, compareNames)
	return files, nil
}

// noteEmpty warns of Parquet files without a byte, which a failed writer leaves behind.
func (t *Table) noteEmpty(catalog *source.Catalog) {
	var names []string
	for _, f := range catalog.Parts {
		if f.Size == 0 && path.Ext(f.Name) == ".parquet" {
			names = append(names, f.Name)
		}
	}
	if names != nil {
		t.Notes.Warn("parts that are empty, and are not learned: %s (write them again)", diag.List(names))
	}
}

// date sets the times of the parts, and drops those in whose partitions the filter selects no row.
func (t *Table) date(ctx context.Context, files map[string]*source.File) error {
	err := t.inspectFooters(ctx, func(p *Part, f *footer) (err error) {
		c := clock{t.options.Cut.By, files[p.Name].Values()}
		if t.History == nil {
			p.Times = c.intervalsOf(f, timeOfNumerics11)
			return nil
		}
		p.Times = c.intervalsOf(f, timeOf)
		if p.Stamp, err = t.stampOf(ctx, p); err != nil {
			return err
		}
		if err := t.divide(ctx, p, f, c); err != nil {
			return err
		}
		return t.checkSlices(p)
	}, func(i int, f *footer) {
		p := &t.Parts[i]
		file := files[p.Name]
		t.stored[p.Name] = source.Visible(f.Columns(), file.Schema)
		t.setPartition(p, file, t.stored[p.Name], t.options.Needs.Beyond(t.stored[p.Name]))
	})
	if err != nil {
		return err
	}
	t.Parts = slices.DeleteFunc(t.Parts, func(p Part) bool { return !t.maySelect(p.Partition) })
	return t.checkTimes(t.options)
}

// checkTimes returns an error if the job has dates where the table has integers, or the reverse.
func (b *Binding) checkTimes(o Options) error {
	given := []Time{o.Cut.FitUntil, o.Cut.Since}
	for _, i := range slices.Concat(o.Cut.Exclude, o.Cut.Accept) {
		given = append(given, i.From, i.To)
	}
	for _, p := range b.Parts {
		for _, own := range p.Times {
			if own.From == "" {
				continue
			}
			differs := func(other Time) bool { return other != "" && other.isDay() != own.From.isDay() }
			if at := slices.IndexFunc(given, differs); at >= 0 {
				const text = "periods: the time %s must have the form of those in %s, such as %s"
				return fmt.Errorf(text, given[at], o.Path, own.From)
			}
			return nil
		}
	}
	return nil
}

// whatGivesTime ends the messages about rows without a time.
const whatGivesTime = "periods.by needs partitions or columns " +
	"whose values are integers or dates that begin with the year"

// noteUndated warns of the rows in some parts that have no time.
func (t *Table) noteUndated(parts []Part) {
	var names []string
	rows := 0
	for _, p := range parts {
		for _, s := range p.slices {
			if s.Time == "" {
				names, rows = append(names, p.Name), rows+s.Rows
			}
		}
	}
	if names != nil {
		const text = "%d rows without a time in %s are not learned: %s (%s)"
		t.Notes.Warn(text, rows, diag.List(t.options.Cut.By), diag.List(slices.Compact(names)), whatGivesTime)
	}
}

// horizon returns [Periods.Until] for a table with some rows.
func (t *Table) horizon(all tallies) (Time, error) {
	cut := t.options.Cut
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(at Time, _ tally) bool { return cut.excludes(at) })
	times := t.withoutStrays(all)
	ages := agesOf(times)
	ready := slices.DeleteFunc(slices.Clone(times), func(at Time) bool { return ages[at] < cut.Wait })
	switch {
	case len(ready) == len(all):
		return "", nil
	case len(ready) == 0:
		const text = "%s has no rows that are %d days older than its newest (wait for more, or lower periods.wait)"
		return "", fmt.Errorf(text, t.options.Path, cut.Wait)
	case len(ready) < len(times):
		t.Notes.Note("the rows from %s on are left for a later night, as periods.wait says", times[len(ready)])
	}
	return ready[len(ready)-1], nil
}

// withoutStrays returns the sorted times of a table, without those of a few rows that lie far after all others. Such a
// row would close the current day, and end all waiting.
func (t *Table) withoutStrays(all tallies) []Time {
	farDays := 366 // so that a log with seasons gets no warning
	if wait := t.options.Cut.Wait; wait > 0 {
		farDays = wait
	}
	times, few, rows := all.times(), all.few(), 0
	ages, end := agesOf(times), len(times)
	for i := len(times) - 1; i > 0; i-- {
		if rows += all[times[i]].Rows; rows > few {
			break
		}
		if ages[times[i-1]]-ages[times[i]] > farDays {
			end = i
		}
	}
	if strays := times[end:]; len(strays) > 0 {
		const text = "the few rows of %s lie far after all others, and are not learned " +
			"(correct their time, or add it to periods.exclude)"
		t.Notes.Warn(text, listTimes(strays))
	}
	return times[:end]
}

// Beginning returns the time at which a table with periods has over a hundredth of the rows of a period. Fewer rows
// do not show that a log still has its beginning: they may have arrived late, in parts that retention has kept.
func (t *Table) Beginning() Time {
	const share = 100
	groups, rows := t.groups(), 0
	for _, g := range groups {
		rows += g.rows
		if rows > t.Periods.Rows/share {
			return g.time()
		}
	}
	return lastTime(groups)
}

// noteLostBeginning warns a run from scratch if the table begins later than it did when the job was written.
func (t *Table) noteLostBeginning() {
	cut, groups, beginning := t.options.Cut, t.fitted.groups(), t.fitted.Beginning()
	named := cmp.Or(cut.Since, cut.FitUntil)
	rows := rowsIn(slices.DeleteFunc(groups, func(g group) bool { return g.time().compare(named) > 0 }))
	remedy := fmt.Sprintf("restore their checkpoints, or else set %s", advice.Set("since", string(beginning)))
	switch {
	case named != "" && rows == 0:
		const text = "this run starts from scratch, but the rows up to %s are gone, although the job names that " +
			"time. Its model lacks what earlier nights have learned from them (%s)"
		t.Notes.Warn(text, named, remedy)
	case cut.Since != "" && beginning.compare(named) > 0:
		const text = "this run starts from scratch, but the table has few rows up to %s, which the job names: " +
			"only %d. If the others are gone, its model lacks what earlier nights have learned from them (%s)"
		t.Notes.Warn(text, named, rows, remedy)
	}
}

// endOfFit returns the last time to which the preprocessing is fitted. It fails unless the parts have later rows.
func (t *Table) endOfFit() (Time, error) {
	cut := t.options.Cut
	all := Binding{Parts: t.Parts, Periods: &Periods{Rows: cut.Rows}}
	groups := all.groups()
	if len(groups) == 0 {
		return "", fmt.Errorf("%s: no row has a time in %s (%s)", t.options.Path, diag.List(cut.By), whatGivesTime)
	}
	until := lastTime(all.Periods.cut(groups)[0])
	if cut.FitUntil.compare(until) > 0 {
		until = cut.FitUntil
	}
	if last := lastTime(groups); last.compare(until) <= 0 {
		const text = "%s has no rows after %s yet, so the rows to which the preprocessing is fitted may still change " +
			"(wait for later parts, or lower periods.fit_until or periods.rows)"
		return "", fmt.Errorf(text, t.options.Path, until)
	}
	return until, nil
}

// bindFitted returns the table of [Table.ForFit]. It ignores Cut.Exclude, so that a job can exclude a period that its
// earlier nights have fitted, and still equal a run from scratch.
func (t *Table) bindFitted(ctx context.Context, files map[string]*source.File) (*Table, error) {
	cut := t.options.Cut
	until, err := t.endOfFit()
	if err != nil {
		return nil, err
	}
	fitted := newTable(t.options)
	fitted.store, fitted.versions, fitted.Partitions, fitted.footers = t.store, t.versions, t.Partitions, t.footers
	t.footers = map[string]*footer{}
	fitted.Parts, fitted.Periods = slices.Clone(t.Parts), &Periods{Rows: cut.Rows, Until: until}
	fitted.History = t.History
	fitted.dropUnlearned()
	var own []*source.File
	for _, p := range fitted.Parts {
		own = append(own, files[p.Name])
	}
	return fitted, fitted.bindFiles(ctx, own)
}

// dropUnlearned drops the parts of which no row is learned.
func (b *Binding) dropUnlearned() {
	b.Parts = slices.DeleteFunc(b.Parts, func(p Part) bool { return b.Periods.arrange([]Part{p}) == nil })
}

// noteLaterColumns names the columns that the fitted parts lack.
func (t *Table) noteLaterColumns() {
	var later []string
	for _, p := range t.Parts {
		for _, name := range t.stored[p.Name] {
			if !t.options.Format.Skips(name) && match.Column(t.Columns, name) < 0 && !slices.Contains(later, name) {
				later = append(later, name)
			}
		}
	}
	if later != nil {
		const text = "columns that are ignored, because the periods up to periods.fit_until lack them: %s " +
			"(to use them, write a new job)"
		t.Notes.Note(text, diag.List(later))
	}
}

// ForFit returns the table whose sample the preprocessing is fitted to. That is t, unless it has periods.
func (t *Table) ForFit(ctx context.Context) (*Table, error) {
	switch {
	case t.Periods == nil:
		return t, nil
	case t.fitted != nil:
		return t.fitted, nil
	case t.Periods.First > 0: // a fork with other fields, which inherits the preprocessing
		own := newTable(t.options)
		own.Binding, own.store, own.versions = t.Binding, t.store, t.versions
		own.Parts = slices.Clone(t.Parts)
		return own, nil
	}
	o := t.options
	o.Bound = nil
	again, err := Open(ctx, o)
	if err != nil {
		return nil, err
	}
	return again.fitted, nil
}

package parts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// This file cuts a table into periods. The row groups are sorted by the Time at which they begin, and then by the names
// of their parts. A period ends once it has enough rows and the next row group has a later Time:
//
//	time     │ 1  1  2 │ 3  3  3  3 │ 4  5 │ 6
//	period   │    0    │     1      │  2   │ 3, which may still grow
//
// A row group that is appended in the order of time can therefore change only the last period.

// A Cut says how a job cuts its table into periods.
type Cut struct {
	By       []string // the partitions or the columns that give the time
	Rows     int      // that a period has at least, unless it is the last
	FitUntil Time     // the preprocessing is fitted to the row groups up to this time, and at least to the first period
	Exclude  []Interval
}

// Periods says which row groups of its parts a [Binding] has, and how they are cut.
type Periods struct {
	Rows    int        `json:"rows"`              // as in Cut
	Exclude []Interval `json:"exclude,omitempty"` // likewise
	After   Time       `json:"after,omitempty"`   // the row groups up to this time belong to earlier periods
	Until   Time       `json:"until,omitempty"`   // set only in the table of [Table.ForFit], which has no later ones

	First    int `json:"first,omitempty"`  // the number of earlier periods
	Before   int `json:"before,omitempty"` // their rows
	Revision int `json:"revision,omitempty"`

	// Passed has the [Part.passKey] of each part that is still listed, and has no row group after After.
	Passed []record.Key `json:"passed,omitempty"`
}

func (p *Periods) excludes(t Time) bool {
	return slices.ContainsFunc(p.Exclude, func(i Interval) bool { return i.has(t) })
}

// has reports whether the row groups of some time are learned.
func (p *Periods) has(t Time) bool {
	return t.compare(p.After) > 0 && (p.Until == "" || t.compare(p.Until) <= 0) && !p.excludes(t)
}

// validate checks periods that were read from a checkpoint or from another node.
func (p *Periods) validate(parts []Part) error {
	lacksTimes := func(part Part) bool { return len(part.Times) != len(part.Rows) || part.Split != split.Train }
	if p.Rows < 1 || min(p.First, p.Before, p.Revision) < 0 || slices.ContainsFunc(parts, lacksTimes) {
		return errors.New("the list of periods is invalid")
	}
	return nil
}

// time returns when a row group begins, which decides its period.
func (g *group) time() Time { return g.part.Times[g.number].From }

// end returns the latest time in a row group.
func (g *group) end() Time { return g.part.Times[g.number].To }

// arrange returns those of some row groups that are learned, in their order. The parts are sorted by name.
func (p *Periods) arrange(all []group) []group {
	all = slices.DeleteFunc(all, func(g group) bool { return !p.has(g.time()) })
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
	return supply.Night{First: p.First, Rows: p.Before + b.Len(split.Train), Revision: p.Revision}
}

// describePeriods returns [supply.Layout.Periods].
func (b *Binding) describePeriods() *supply.Periods {
	if b.Periods == nil {
		return nil
	}
	described, end := &supply.Periods{Night: b.night()}, 0
	for _, groups := range b.Periods.cut(b.groups()) {
		end += rowsIn(groups)
		described.All = append(described.All, supply.Period{
			End: end, From: string(groups[0].time()), To: string(latestEnd(groups)),
			LastGroup: string(lastTime(groups)),
		})
	}
	return described
}

// bindPeriods is bind for a table that is cut into periods. Its columns are those of the parts that are fitted.
func (t *Table) bindPeriods(ctx context.Context) error {
	cut := t.options.Cut
	files, err := t.listDated(ctx, func(*Part) bool { return true })
	if err != nil {
		return err
	}
	if t.fitted, err = t.bindFitted(ctx, files); err != nil {
		return err
	}
	t.Columns, t.Filtered = t.fitted.Columns, t.fitted.Filtered
	t.Notes = append(t.Notes, t.fitted.Notes...)
	t.Periods = &Periods{Rows: cut.Rows, Exclude: cut.Exclude}
	t.dropUnlearned()
	t.noteLaterColumns()
	return nil
}

// listDated sets the parts to the wanted training parts of the catalog, with their times. It returns their files by
// name, and reads no footers of the others.
func (t *Table) listDated(ctx context.Context, isWanted func(*Part) bool) (map[string]*source.File, error) {
	catalog, err := t.openCatalog(ctx, func(p *Part) bool { return !isWanted(p) })
	if err != nil {
		return nil, err
	}
	listed, err := t.takeParts(catalog)
	if err != nil {
		return nil, err
	}
	files := map[string]*source.File{}
	for _, f := range listed {
		files[f.Name] = f
	}
	if i := slices.IndexFunc(t.Parts, func(p Part) bool { return p.Split != split.Train }); i >= 0 {
		const text = "files that are named after a test or validation split, such as %s, are not read, " +
			"since each period is scored instead (to score the model on them, use eval --on)"
		t.Notes.Warn(text, t.Parts[i].Name)
	}
	t.Parts = slices.DeleteFunc(t.Parts, func(p Part) bool { return p.Split != split.Train || !isWanted(&p) })
	slices.SortFunc(t.Parts, func(a, b Part) int { return strings.Compare(a.Name, b.Name) })
	t.stored = map[string][]string{}
	err = t.eachFooter(ctx, func(i int, f *footer) {
		p := &t.Parts[i]
		file := files[p.Name]
		t.stored[p.Name] = source.Visible(f.Columns(), file.Schema)
		t.setPartition(p, file, t.stored[p.Name], t.options.Needs.Beyond(t.stored[p.Name]))
		p.Times = intervalsOf(f, file.Values(), t.options.Cut.By)
	})
	if err != nil {
		return nil, err
	}
	t.Parts = slices.DeleteFunc(t.Parts, func(p Part) bool { return !t.maySelect(p.Partition) })
	t.noteUndated()
	return files, t.checkTimes(t.options)
}

// checkTimes returns an error if the job has dates where the table has integers, or the reverse.
func (b *Binding) checkTimes(o Options) error {
	given := []Time{o.Cut.FitUntil}
	for _, i := range o.Cut.Exclude {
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

// whatGivesTime ends the messages about row groups without a time.
const whatGivesTime = "periods.by needs partitions, or columns with Parquet statistics, " +
	"whose values are integers or dates that begin with the year"

// noteUndated warns of the parts with a row group that has no time.
func (t *Table) noteUndated() {
	var names []string
	for _, p := range t.Parts {
		for number, rows := range p.Rows {
			if rows > 0 && p.Times[number].From == "" {
				names = append(names, p.Name)
				break
			}
		}
	}
	if names != nil {
		const text = "the row groups without a time in %s are not learned: %s (%s)"
		t.Notes.Warn(text, diag.List(t.options.Cut.By), diag.List(names), whatGivesTime)
	}
}

// bindFitted returns the table of [Table.ForFit]. It ignores Cut.Exclude, so that a job can exclude a period that its
// earlier nights have fitted, and still equal a run from scratch.
func (t *Table) bindFitted(ctx context.Context, files map[string]*source.File) (*Table, error) {
	cut := t.options.Cut
	all := Binding{Parts: t.Parts, Periods: &Periods{Rows: cut.Rows}}
	groups := all.groups()
	if len(groups) == 0 {
		return nil, fmt.Errorf("%s: no row has a time in %s (%s)", t.options.Path, diag.List(cut.By), whatGivesTime)
	}
	until := lastTime(all.Periods.cut(groups)[0])
	if cut.FitUntil.compare(until) > 0 {
		until = cut.FitUntil
	}
	if last := lastTime(groups); last.compare(until) <= 0 {
		const text = "%s has no rows after %s yet, so the rows to which the preprocessing is fitted may still change " +
			"(wait for later parts, or lower periods.fit_until or periods.rows)"
		return nil, fmt.Errorf(text, t.options.Path, until)
	}
	fitted := newTable(t.options)
	fitted.store, fitted.versions, fitted.Partitions, fitted.footers = t.store, t.versions, t.Partitions, t.footers
	t.footers = map[string]*footer{}
	fitted.Parts, fitted.Periods = slices.Clone(t.Parts), &Periods{Rows: cut.Rows, Until: until}
	fitted.dropUnlearned()
	var own []*source.File
	for _, p := range fitted.Parts {
		own = append(own, files[p.Name])
	}
	return fitted, fitted.bindFiles(ctx, own)
}

// dropUnlearned drops the parts of which no row group is learned.
func (b *Binding) dropUnlearned() {
	isLearned := func(i Interval) bool { return b.Periods.has(i.From) }
	b.Parts = slices.DeleteFunc(b.Parts, func(p Part) bool { return !slices.ContainsFunc(p.Times, isLearned) })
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
	case t.Periods.First > 0:
		return nil, errors.New("the preprocessing cannot be fitted again, since the run has passed its first period")
	}
	o := t.options
	o.Bound = nil
	again, err := Open(ctx, o)
	if err != nil {
		return nil, err
	}
	return again.fitted, nil
}

package tabular

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
)

// SurveyAll collects the statistics of every column in the given rows, for a guess. A column whose first rows are texts
// or codes that rarely repeat is taken to stay so, since parsing its values would take most of the time.
func (g Table) SurveyAll(ctx context.Context, rows []int) ([]column.Survey, error) {
	const firstRows = 1 << 16
	rows, columns := source.InFileOrder(rows), split.Permutation(0, 0, len(g.Header))
	n := min(len(rows), firstRows)
	all, err := g.survey(ctx, rows[:n], columns, func(int) column.Survey { return column.Survey{} })
	if err != nil || n == len(rows) {
		return all, err
	}
	opaque := make([]bool, len(all))
	for k := range all {
		opaque[k] = all[k].Many && all[k].Kind() == column.Text
	}
	rest, err := g.survey(ctx, rows[n:], columns, func(k int) column.Survey { return column.Survey{Opaque: opaque[k]} })
	for k := range all {
		all[k].Merge(&rest[k])
	}
	return all, err
}

// Survey collects the statistics of one column in the given rows.
func (g Table) Survey(ctx context.Context, rows []int, at int) (column.Survey, error) {
	all, err := g.survey(ctx, rows, []int{at}, func(int) column.Survey { return column.Survey{} })
	return all[0], err
}

// SurveyText surveys the text of a column. In other surveys, [column.Survey.Distinct] misses the fractions that a file
// stores as numbers, unless it declares them categorical.
func (g Table) SurveyText(ctx context.Context, rows []int, at int) (s column.Survey, err error) {
	var w surveyor
	err = g.EachBatch(ctx, source.InFileOrder(rows), []int{at}, func(b *source.Batch) error {
		w.add(&s, &b.Columns[0], b.Rows, true)
		return nil
	})
	return s, err
}

// survey collects the statistics of some columns in the given rows. fresh returns an empty survey for the k-th of the columns.
func (g Table) survey(ctx context.Context, rows, columns []int, fresh func(k int) column.Survey) ([]column.Survey, error) {
	rows = source.InFileOrder(rows)
	all, err := g.surveyInChunks(ctx, rows, columns, fresh, source.RowsPerTask(len(columns)))
	// Of many distinct values, a survey keeps the first, and their number depends on the chunks. That matters only for
	// dates, whose order of day and month these values decide. They are surveyed in the chunks that the numerics fix.
	for k := 0; k < len(all) && err == nil; k++ {
		if all[k].Many && hasDate(&all[k]) {
			var again []column.Survey
			same := func(int) column.Survey { return fresh(k) }
			again, err = g.surveyInChunks(ctx, rows, columns[k:k+1], same, rowsPerTask)
			all[k] = again[0]
		}
	}
	return all, err
}

// hasDate reports whether some category of a survey is a date.
func hasDate(s *column.Survey) bool {
	for name := range s.Names() {
		if _, _, ok := column.ParseDate([]byte(name), column.DayFirst); ok {
			return true
		}
	}
	return false
}

// surveyInChunks is survey for rows in file order, of which each parallel task takes a chunk.
func (g Table) surveyInChunks(
	ctx context.Context, rows, columns []int, fresh func(k int) column.Survey, chunk int,
) ([]column.Survey, error) {
	empty := func() []column.Survey {
		all := make([]column.Survey, len(columns))
		for k := range all {
			all[k] = fresh(k)
		}
		return all
	}
	total, asText := empty(), make([]bool, len(columns))
	for k, at := range columns {
		asText[k] = g.Type(at).Categorical // its number of values decides its type
	}
	err := parallel.Chunks(ctx, rows, chunk, func(rows []int) ([]column.Survey, error) {
		part := empty()
		var w surveyor
		return part, g.EachBatch(ctx, rows, columns, func(b *source.Batch) error {
			for k := range b.Columns {
				w.add(&part[k], &b.Columns[k], b.Rows, asText[k])
			}
			return nil
		})
	}, func(part []column.Survey) error {
		for k := range total {
			total[k].Merge(&part[k])
		}
		return nil
	})
	return total, err
}

// distinct collects the distinct values of a column.
func (g Table) distinct(ctx context.Context, rows []int, at, limit int) (*column.Survey, error) {
	all, err := g.survey(ctx, rows, []int{at}, func(int) column.Survey { return column.Survey{Exact: true, Limit: limit} })
	return &all[0], err
}

// LabelClasses returns the classes in a column of the training rows, and the class ID of each spelling.
func (g Table) LabelClasses(ctx context.Context, log *diag.Log, at int) (names []string, place map[string]int, err error) {
	const remedy = "remove these rows"
	labels, err := g.distinct(ctx, g.Train, at, match.MaxClasses)
	if err != nil {
		return nil, nil, err
	}
	names, place, err = g.classes(log, at, labels, spelling{}, remedy)
	warnAboutUnknown(log, g, g.Header[at], labels, func(string) string { return remedy })
	return names, place, err
}

// classes derives the classes of a column from its distinct values in the training rows. place maps each spelling to its class ID.
// remedy tells the user what to do about a class that looks like a missing label.
func (g Table) classes(log *diag.Log, at int, s *column.Survey, rules spelling, remedy string) (
	names []string, place map[string]int, err error,
) {
	seen, name := s.Names(), g.Header[at]
	if s.Many {
		return nil, nil, fmt.Errorf("column %s has more than %d classes (is it the label column?)", name, match.MaxClasses)
	}
	if err := g.repeatedHeader(*s); err != nil {
		return nil, nil, err
	}
	same, merged := rules.mergeClasses(seen)
	for _, m := range merged {
		log.Warn("column %s: merged %q into one class, %s", name, []string(m), m[0])
	}
	for class := range seen {
		if _, other := same[class]; !other {
			names = append(names, class)
		}
	}
	column.Sort(names)
	if len(names) < 2 {
		return nil, nil, errors.Join(fmt.Errorf("column %s: expected at least 2 classes, found only [%s]", name, diag.List(names)), g.Failures.Err(0))
	}
	for _, group := range rules.keptApart(names) {
		log.Note("column %s: %q are different classes (if they are one, spell them alike in the data)", name, group)
	}
	place = match.Index(names)
	for variant, usual := range same {
		place[variant] = place[usual]
	}
	for _, class := range names {
		if column.IsMissing([]byte(class)) {
			log.Warn("column %s: %s is treated as a class; if it marks a missing label, %s", name, g.example(*seen[class]), remedy)
		}
	}
	g.warnAboutSingletons(log, name, seen, names)
	return names, place, nil
}

// warnAboutSingletons warns about classes with a single sample when the others have many.
func (g Table) warnAboutSingletons(log *diag.Log, name string, seen map[string]*column.Tally, classes []string) {
	const usual = 5 // samples per class
	all := 0
	var singles []string
	for _, class := range classes {
		all += seen[class].N
		if seen[class].N == 1 {
			singles = append(singles, g.example(*seen[class]))
		}
	}
	if len(singles) > 0 && all >= usual*len(classes) {
		log.Warn("column %s: only one row has the class %s", name, diag.List(singles))
	}
}

// repeatedHeader returns an error if a value of some columns is in a row that repeats the header in a different order.
func (g Table) repeatedHeader(surveys ...column.Survey) error {
	names, suspects := match.Set(g.Header), map[int]bool{}
	for i := range surveys {
		for value, t := range surveys[i].Names() {
			if !names[value] {
				continue
			}
			if _, number := column.Parse([]byte(value)); !number { // a number can be both a value and a column name
				suspects[t.Row] = true
			}
		}
	}
	columns := match.Folded(g.Header)
	isValue := func(field []byte) bool {
		_, isName := columns[column.Fold(string(field))]
		return !isName
	}
	for _, row := range slices.Sorted(maps.Keys(suspects)) {
		fields, err := g.Fields(row, nil)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(fields, isValue) {
			return g.Errorf(row, "the header is repeated in a different order (were tables with different columns concatenated?)")
		}
	}
	return nil
}

// example formats a field and its line for a message.
func (g Table) example(t column.Tally) string {
	return fmt.Sprintf("%q in %s", diag.Short(t.Field), g.Where(t.Row))
}

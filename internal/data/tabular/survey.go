package tabular

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
)

// SurveyAll collects the statistics of every column in the given rows.
func (g Table) SurveyAll(ctx context.Context, rows []int) ([]column.Survey, error) {
	return g.survey(ctx, rows, split.Permutation(0, 0, len(g.Header)), func(int) column.Survey { return column.Survey{} })
}

// survey collects the statistics of some columns in the given rows. fresh returns an empty survey for the k-th of the columns.
func (g Table) survey(ctx context.Context, rows, columns []int, fresh func(k int) column.Survey) ([]column.Survey, error) {
	empty := func() []column.Survey {
		all := make([]column.Survey, len(columns))
		for k := range all {
			all[k] = fresh(k)
		}
		return all
	}
	total := empty()
	err := parallel.Chunks(ctx, source.InFileOrder(rows), rowsPerTask, func(rows []int) ([]column.Survey, error) {
		part := empty()
		var occurrences []columnar.Occurrence
		return part, g.EachBatch(ctx, rows, columns, func(b *source.Batch) error {
			for k, c := range b.Columns {
				occurrences = c.Occurrences(occurrences)
				for i, o := range occurrences {
					part[k].AddCopies(b.Rows[o.First], c.Values[i], int(o.Count))
				}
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
	names, place, err = g.classes(log, at, labels, remedy)
	warnAboutUnknown(log, g, g.Header[at], labels, func(string) string { return remedy })
	return names, place, err
}

// classes derives the classes of a column from its distinct values in the training rows. place maps each spelling to its class ID.
// remedy tells the user what to do about a class that looks like a missing label.
func (g Table) classes(log *diag.Log, at int, s *column.Survey, remedy string) (names []string, place map[string]int, err error) {
	seen, name := s.Names(), g.Header[at]
	if s.Many {
		return nil, nil, fmt.Errorf("column %s has more than %d classes (is it the label column?)", name, match.MaxClasses)
	}
	if err := g.repeatedHeader(*s); err != nil {
		return nil, nil, err
	}
	same, merged := column.MergeNames(seen, true)
	for _, m := range merged {
		log.Warn("column %s: merged %q into one class, %s", name, []string(m), m[0])
	}
	for spelling := range seen {
		if _, other := same[spelling]; !other {
			names = append(names, spelling)
		}
	}
	column.Sort(names)
	if len(names) < 2 {
		return nil, nil, errors.Join(fmt.Errorf("column %s: expected at least 2 classes, found only [%s]", name, diag.List(names)), g.Failures.Err(0))
	}
	place = match.Index(names)
	for spelling, usual := range same {
		place[spelling] = place[usual]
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

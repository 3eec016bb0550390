package tabular

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
)

// Grouping selects a column whose equal values stay on one side of every split. At most one of Time and Group is set.
type Grouping struct {
	Time, Group string
	Shuffle     uint64  // seed for the order of the groups; 0 keeps the file order
	TestSplit   float64 // as in source.Table, where it must be 0
}

// arrange sorts the training rows by time or by group, so that any cut at the start of a group is a valid split, and cuts off the test
// set. The rows of validation files stay at the end.
func (r *Fitted) arrange(ctx context.Context) error {
	by := r.Grouping
	field, name, findKeys := "split_by_group", by.Group, r.groupKeys
	if by.Time != "" {
		field, name, findKeys = "split_by_time", by.Time, r.timeKeys
	}
	if name == "" {
		return nil
	}
	at, err := r.Column(field, name)
	if err != nil {
		return err
	}
	own := r.Rows("train")
	held := r.Train[len(own):]
	r.Train = own
	defer func() { r.Train = slices.Concat(r.Train, held) }()
	leaks, err := findKeys(ctx, at)
	if err != nil {
		return fmt.Errorf("%s: %w", field, err)
	}
	if err := cmp.Or(r.Failures.Err(len(r.Train)), r.warnOfLeaks(ctx, slices.Concat(held, r.Test), at, leaks)); err != nil {
		return err
	}
	slices.SortStableFunc(r.Train, func(a, b int) int { return cmp.Compare(r.keys[a], r.keys[b]) })
	n := len(r.Train)
	cut, err := split.TrainSize(n, by.TestSplit)
	if err != nil || cut == n || r.SplitColumn != "" && r.Test != nil {
		return err
	}
	if cut = r.groupsOf(r.Train).Cut(cut, n); cut == n {
		return fmt.Errorf("%s: column %s has the same value in every row, so the rows cannot be split", field, name)
	}
	r.Train, r.Test = r.Train[:cut], r.Train[cut:]
	return nil
}

// leakTest recognizes the fields that must not occur outside the training files.
type leakTest struct {
	matches func(field []byte) bool
	what    string // is true of the rows that match
}

// warnOfLeaks checks the rows of the validation and test files, which keep the split that their files give them.
func (r *Fitted) warnOfLeaks(ctx context.Context, rows []int, at int, leaks leakTest) error {
	var found column.Tally
	err := r.EachOf(ctx, source.InFileOrder(rows), []int{at}, func(row int, fields [][]byte) error {
		if leaks.matches(fields[at]) {
			if found.N++; found.N == 1 {
				found.Row, found.Field = row, string(fields[at])
			}
		}
		return nil
	})
	if found.N > 0 && !r.Given.Evaluation {
		r.log.Warn("column %s: %d of %d validation and test rows %s, such as %q in %s, so their metrics may be overly optimistic (put all rows in one table, and set test_split)",
			r.Header[at], found.N, len(rows), leaks.what, diag.Short(found.Field), r.Origin(found.Row))
	}
	return err
}

// groupsOf returns the runs of rows that have equal keys.
func (r *Fitted) groupsOf(rows []int) (groups split.Groups) {
	for i := 1; i < len(rows); i++ {
		if r.keys[rows[i]] == r.keys[rows[i-1]] {
			groups.Join(i)
		}
	}
	return groups
}

// readKeys sets the key of each training row from its field in a column, and removes the rows that have no valid key.
func (r *Fitted) readKeys(ctx context.Context, at int, key func(field []byte) (float64, error)) error {
	r.keys = make([]float64, slices.Max(r.Train)+1)
	invalid := make([]bool, len(r.keys))
	err := r.EachOf(ctx, source.InFileOrder(r.Train), []int{at}, func(row int, fields [][]byte) (err error) {
		if r.keys[row], err = key(fields[at]); err != nil {
			invalid[row] = true
			r.Failures.Add(r.Errorf(row, "split column %s: %w", r.Header[at], err))
		}
		return nil
	})
	r.Train = slices.DeleteFunc(r.Train, func(row int) bool { return invalid[row] })
	return err
}

// groupKeys numbers the groups in a random order that does not depend on their sizes.
func (r *Fitted) groupKeys(ctx context.Context, at int) (leakTest, error) {
	groups := map[string]int{} // numbered from 1
	nameOf := func(field []byte) string { return column.Fold(string(column.Trim(field))) }
	err := r.readKeys(ctx, at, func(field []byte) (float64, error) {
		name := nameOf(field)
		if name == "" {
			return 0, column.ErrMissing
		}
		if groups[name] == 0 {
			groups[name] = len(groups) + 1
		}
		return float64(groups[name]), nil
	})
	if err != nil {
		return leakTest{}, err
	}
	rank := split.Permutation(r.Grouping.Shuffle, 0, len(groups))
	if seed := record.Key(r.Grouping.Shuffle); seed != 0 && !numerics.SplitByPosition.In(r.Numerics) {
		for name, number := range groups {
			rank[number-1] = int(record.OfBytes([]byte(name)).With(seed) >> 11) // exact in float64
		}
	}
	for _, row := range r.Train {
		r.keys[row] = float64(rank[int(r.keys[row])-1])
	}
	r.log.Detail("split by column %s: each of its %d groups is assigned to a single split", r.Header[at], len(groups))
	return leakTest{func(field []byte) bool { return groups[nameOf(field)] > 0 }, "belong to a group of the training files"}, nil
}

// timeReading returns how a column of dates or numbers is parsed.
func (r *Fitted) timeReading(ctx context.Context, at int) (read column.Reading, err error) {
	surveys, err := r.survey(ctx, r.Train, []int{at}, func(int) column.Survey { return column.Survey{} })
	if err != nil {
		return read, err
	}
	s := &surveys[0]
	read = column.Reading{Comma: r.Decimal == "comma" || r.Decimal == "auto" && s.Seen(column.Comma).N > 0}
	switch s.Kind() {
	case column.Number:
	case column.Date:
		var zones zoneSurvey
		if zones, err = r.zonesOf(ctx, at); err != nil {
			return read, err
		}
		read.Date, read.Zone = "days", zones.fixed() // in a named zone, an hour repeats in autumn
		read.Months, err = r.monthFirst(at, s)
	default:
		err = fmt.Errorf("column %s has neither dates nor numbers (to keep rows with equal values together, set split_by_group instead)", r.Header[at])
	}
	return read, err
}

// timeKeys reads such a column.
func (r *Fitted) timeKeys(ctx context.Context, at int) (leaks leakTest, err error) {
	read, err := r.timeReading(ctx, at)
	if err != nil {
		return leaks, err
	}
	r.log.Detail("split by column %s: the latest rows are held out", r.Header[at])
	latest := math.Inf(-1)
	leaks.what, leaks.matches = "are earlier than the last row of the training files", func(field []byte) bool {
		v, _, err := read.Number(field)
		return err == nil && v < latest
	}
	return leaks, r.readKeys(ctx, at, func(field []byte) (float64, error) {
		v, _, err := read.Number(field)
		if err == nil {
			latest = max(latest, v)
		}
		return v, err
	})
}

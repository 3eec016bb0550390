package guess

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
)

// This file finds the ID columns of a table, and decides whether they are features or split the rows.

// The numbers of distinct values from which a column has IDs.
const (
	minGroups  = 10  // for a name such as patient; fewer groups cannot fill three splits
	minIDs     = 20  // for a name such as ad_id; a column with fewer, such as type_id, holds categories
	manyValues = 100 // for any name
	wideOneHot = 17  // for categories beside other IDs; their one-hot vector is wider than an embedding
)

// The plain names of columns that identify who a row is about. A model for the subjects of a study is meant for new
// subjects, but one for users also serves those that it knows.
var (
	subjectColumn = regexp.MustCompile(`^(patient|subject|participant|speaker)(id)?$`)
	userColumn    = regexp.MustCompile(`^(user|customer|session)(id)?$`)
)

// guessIDs selects the ID columns that are features, and the one that splits the rows instead. given has the names of
// columns that the user wants as features.
func (l *evidence) guessIDs(ctx context.Context, given string, targets []int) error {
	ids, err := l.givenIDs(given)
	if err != nil {
		return err
	}
	lists, err := l.guessLists(ctx, ids)
	if err != nil {
		return err
	}
	ids = slices.DeleteFunc(ids, func(i int) bool { return slices.Contains(lists, i) })
	if err := l.countFractions(ctx, ids); err != nil {
		return err
	}
	named := l.unused(func(i int) bool { return !slices.Contains(ids, i) && l.isNamedID(i) })
	group := -1
	if !l.isFrame {
		group = l.largestGroup(named)
	}
	if l.input != "" {
		l.splitByGroup(group)
		return nil
	}
	wanted := ids
	if err := l.keepFromQuantities(ctx, slices.Concat(ids, named)); err != nil {
		return err
	}
	ids = slices.Concat(ids, named, l.unused(l.hasManyCategories))
	rest := l.unused(func(i int) bool { return !slices.Contains(ids, i) && !l.hasCategories(i) })
	sure, integers, err := l.integerIDs(ctx, targets[0], rest)
	if err != nil {
		return err
	}
	ids = append(ids, sure...)
	if l.periods != nil {
		l.embedAll(ids, integers)
		return nil
	}
	for _, i := range named {
		if i != group && l.isSubject(i) {
			l.ignoreID(i, "it identifies subjects, which the model would memorize")
			ids = slices.DeleteFunc(ids, func(id int) bool { return id == i })
		}
	}
	if group >= 0 {
		others := slices.DeleteFunc(slices.Clone(ids), func(i int) bool { return i == group })
		crossed, err := l.variesWithin(ctx, group, slices.Concat(others, lists))
		if err != nil {
			return err
		}
		isAlone := len(l.Images)+len(lists) == 0 && len(l.unused(func(int) bool { return true })) == 1
		if l.isSubject(group) || !(len(wanted) > 0 || crossed || isAlone) {
			l.splitByGroup(group)
			ids = others
		}
	}
	if ids, err = l.ignoreUnrelated(ctx, ids, slices.Concat(wanted, sure), targets); err != nil {
		return err
	}
	if len(ids) > 0 {
		l.embed(append(ids, integers...), integers)
	}
	return nil
}

// hasIDs reports whether some features get an embedding as IDs.
func (l *evidence) hasIDs() bool { return len(l.IDs)+len(l.IDLists) > 0 }

// keepFromQuantities finds the numeric columns that are named like IDs, but are not among some IDs. They are
// categorical if they have few values, and are left out if their values hardly repeat.
func (l *evidence) keepFromQuantities(ctx context.Context, ids []int) error {
	isLeft := func(i int) bool {
		name, s := l.Header[i], &l.surveys[i]
		isNamed := namesID(name) || l.isSubject(i) || userColumn.MatchString(plainName(name))
		hasRole := slices.Contains(ids, i) || name == l.SplitByTime || slices.Contains(l.periods, name)
		isCategorical := slices.Contains(l.Categories, name) || l.Type(i).Categorical
		return isNamed && !hasRole && !isCategorical && s.Kind() == column.Number && s.Distinct() > 1
	}
	for _, i := range l.unused(isLeft) {
		name := l.Header[i]
		if l.repeats(i, 1, someRepeats) {
			l.Categories = append(l.Categories, name)
			l.Columns[i] = fmt.Sprintf("%s: %d categories", tabular.ShownName(name), l.surveys[i].Distinct())
			continue
		}
		isRowID, err := l.isRowID(ctx, i)
		if err != nil {
			return err
		}
		if !isRowID {
			l.Ignore, l.used[i] = append(l.Ignore, name), true
			l.note("Column %s is an ID whose values hardly repeat, so it is not a feature", name)
		}
	}
	return nil
}

// isRowID reports whether the reader leaves a numeric column out by itself, since each row has another integer.
func (l *evidence) isRowID(ctx context.Context, i int) (bool, error) {
	s := &l.surveys[i]
	if !tabular.IsID(l.Header[i]) || !s.AllIntegers() || s.Missing.N > 0 || len(l.sample) < len(l.Train) {
		return false, nil
	}
	values, err := l.distinct(ctx, i)
	return len(values) == len(l.Train), err
}

// countFractions completes the number of distinct values in the columns that have fractions and may still be IDs.
func (l *evidence) countFractions(ctx context.Context, given []int) (err error) {
	mayHaveFloats := func(i int) bool { return l.surveys[i].Parts(false).N > 0 && l.Type(i).FloatBits > 0 }
	for _, i := range l.unused(mayHaveFloats) {
		isNamed := tabular.IsID(l.Header[i]) || l.isSubject(i) || userColumn.MatchString(plainName(l.Header[i]))
		if err == nil && (isNamed || slices.Contains(given, i) || l.hasCategories(i)) {
			l.surveys[i], err = l.SurveyText(ctx, l.Train, i)
		}
	}
	return err
}

// givenIDs returns the columns that the user has named.
func (l *evidence) givenIDs(names string) ([]int, error) {
	if names == "" {
		return nil, nil
	}
	if l.input != "" {
		return nil, errors.New("ids: a published model reads no IDs")
	}
	all, err := l.columnsNamed("ids", names)
	for _, i := range all {
		if l.used[i] {
			return nil, fmt.Errorf("ids: column %s is a target, a copy of one, or has images", l.Header[i])
		}
	}
	return all, err
}

// columnsNamed returns the columns that the value of a flag names, alone or in a comma-separated list.
func (l *evidence) columnsNamed(flag, value string) (all []int, err error) {
	names := []string{value}
	if match.Column(l.Header, value) < 0 {
		names = strings.Split(value, ",")
	}
	for _, name := range names {
		at := match.Column(l.Header, name)
		if at < 0 {
			return nil, field.OneOf(flag, name, l.Header...)
		}
		all = append(all, at)
	}
	return all, nil
}

// unused returns the columns that have no role yet and meet a condition.
func (l *evidence) unused(is func(i int) bool) (all []int) {
	for i := range l.Header {
		if !l.used[i] && is(i) {
			all = append(all, i)
		}
	}
	return all
}

// The mean numbers of rows for each value with which the values of a column count as repeated.
const (
	someRepeats = 10.0 / 9
	manyRepeats = 2
	nameRepeats = 5 // for values of several words, such as titles, which are otherwise texts
)

// repeats reports whether a column has at least so many values, with at least so many rows for each on average.
// A sample shows only some of the repeats.
func (l *evidence) repeats(i, values int, rows float64) bool {
	const mostGrowth = 4 // beyond it, the error of the count would pass for repeats
	s := &l.surveys[i]
	if l.growth > 1 {
		rows = 1 + (rows-1)/min(l.growth, mostGrowth)
	}
	return s.Distinct() >= values && float64(s.Rows-s.Missing.N) >= rows*float64(s.Distinct())
}

func (l *evidence) isSubject(i int) bool { return subjectColumn.MatchString(plainName(l.Header[i])) }

// isNamedID reports whether a column is named like an ID, and its values repeat. A column that identifies a few time
// series stays categorical.
func (l *evidence) isNamedID(i int) bool {
	name := l.Header[i]
	switch {
	case l.surveys[i].Kind() == column.Date, slices.Contains(l.Categories, name):
		return false
	case l.isSubject(i), userColumn.MatchString(plainName(name)):
		return l.repeats(i, minGroups, someRepeats)
	}
	return namesID(name) && l.repeats(i, minIDs, someRepeats)
}

// namesID reports whether a name is like ad_id or movieId.
func namesID(name string) bool { return tabular.IsID(name) && strings.HasSuffix(plainName(name), "id") }

// hasCategories reports whether the values of a column are neither quantities, dates, files nor free text.
func (l *evidence) hasCategories(i int) bool {
	s := &l.surveys[i]
	switch kind := s.Kind(); {
	case l.nested[i]:
		return false
	case slices.Contains(l.Categories, l.Header[i]), l.Type(i).Categorical:
		return true
	case kind == column.Number:
		return s.AllIntegers() && s.LeadingZeros().N > 0
	case imagefile.IsPath(s.Others.Field), audioFile.MatchString(s.Others.Field):
		return false
	case l.hasTexts(i):
		return l.words[i] < phrase || s.AllCodes() || l.words[i] < sentence && l.repeats(i, 1, nameRepeats)
	default:
		return kind == column.Name
	}
}

func (l *evidence) hasManyCategories(i int) bool {
	return l.hasCategories(i) && !l.isSubject(i) && l.repeats(i, manyValues, manyRepeats)
}

// canSplit reports whether so few rows lack an ID that they can be skipped, as a split by that ID requires.
func (l *evidence) canSplit(i int) bool {
	const rowsPerGap = 20
	return rowsPerGap*l.surveys[i].Missing.N <= l.surveys[i].Rows
}

// largestGroup returns the one of some ID columns that could split the rows best, or -1 if there are none. Subjects
// come first, then columns with few gaps, and then the column with the most values.
func (l *evidence) largestGroup(ids []int) int {
	if subjects := slices.DeleteFunc(slices.Clone(ids), func(i int) bool { return !l.isSubject(i) }); len(subjects) > 0 {
		ids = subjects
	}
	if slices.ContainsFunc(ids, l.canSplit) {
		ids = slices.DeleteFunc(slices.Clone(ids), func(i int) bool { return !l.canSplit(i) })
	}
	largest, most := -1, 0
	for _, i := range ids {
		if s := &l.surveys[i]; s.Distinct() > most {
			largest, most = i, s.Distinct()
		}
	}
	return largest
}

// variesWithin reports whether any of some columns varies among the rows of one group, as the item does among those of
// a user. A column that only describes the group, such as the user's town, does not.
func (l *evidence) variesWithin(ctx context.Context, group int, columns []int) (bool, error) {
	if len(columns) == 0 {
		return false, nil
	}
	first := map[string]uint64{} // the hash of the columns in the first row of each group
	repeated, changed := 0, 0
	err := l.EachOf(ctx, l.sample, append([]int{group}, columns...), func(_ int, fields [][]byte) error {
		if id := column.Trim(fields[group]); len(id) == 0 || column.IsMissing(id) {
			return nil
		}
		var hash uint64
		for _, i := range columns {
			hash += column.HashID(l.Header[i], fields[i])
		}
		id := string(column.CanonicalID(fields[group]))
		before, known := first[id]
		if !known {
			first[id] = hash
			return nil
		}
		repeated++
		if hash != before {
			changed++
		}
		return nil
	})
	return 10*changed >= repeated, err
}

// splitByGroup keeps the rows of each ID in one split. It ignores the ID if the rows are split by time, or if many
// rows have none. at may be -1.
func (l *evidence) splitByGroup(at int) {
	switch {
	case at < 0:
	case l.SplitByTime != "":
		l.ignoreID(at, "the model would memorize it")
	case l.randomSplit:
		l.ignoreID(at, "the model would memorize it. It cannot split the rows of a table in a bucket either, so the "+
			"scores include IDs that are also in the training set")
	case !l.canSplit(at):
		const text = "the model would memorize it. It cannot split the rows either, because %d rows lack it, so the " +
			"scores include IDs that are also in the training set"
		l.ignoreID(at, fmt.Sprintf(text, l.surveys[at].Missing.N))
	default:
		l.SplitByGroup = l.Header[at]
		const text = "Column %s has repeated IDs, so validation and testing use IDs that are not in the training set%s"
		l.note(text, l.Header[at], l.idRemedy(at))
	}
}

// ignoreID leaves an ID column out, with a note that says why.
func (l *evidence) ignoreID(at int, why string) {
	l.Ignore, l.used[at] = append(l.Ignore, l.Header[at]), true
	l.note("Column %s is an ID that repeats, so it is not a feature: %s%s", l.Header[at], why, l.idRemedy(at))
}

// idRemedy returns the end of a note that tells how to embed an ID column, if the model can read IDs.
func (l *evidence) idRemedy(at int) string {
	if l.input != "" {
		return ""
	}
	return fmt.Sprintf("; to predict for known IDs, make it a feature with %s", advice.Flag("ids", l.Header[at]))
}

// embed makes ID features of some columns, and of the other categorical columns with more than a few values. Those in
// quantities also stay numeric.
func (l *evidence) embed(ids, quantities []int) {
	values := 0
	for _, i := range l.unused(func(i int) bool { return l.Header[i] != l.SplitByGroup }) {
		isWide := l.hasCategories(i) && !l.isSubject(i) && l.repeats(i, wideOneHot, someRepeats)
		if !slices.Contains(ids, i) && !isWide {
			continue
		}
		name := l.Header[i]
		values += distinctAfterGrowth(l.surveys[i].Distinct(), l.surveys[i].Rows, l.growth)
		l.IDs = append(l.IDs, name)
		l.Columns[i] = fmt.Sprintf("%s: about %d IDs", tabular.ShownName(name), l.surveys[i].Distinct())
		if slices.Contains(quantities, i) {
			l.NumericIDs = append(l.NumericIDs, name)
			l.Columns[i] += ", also numeric"
		} else {
			l.used[i] = true
		}
	}
	l.Categories = slices.DeleteFunc(l.Categories, func(name string) bool { return slices.Contains(l.IDs, name) })
	if l.periods != nil {
		l.IDBins = binsFor(roomToGrow * values)
		l.note("Each value of %s gets an embedding, and so does each new value in a later period", diag.List(l.IDs))
		return
	}
	l.IDBins = binsFor(values)
	const text = "Each value of %s gets an embedding; the scores include IDs that are also in the training set"
	l.note(text, diag.List(l.IDs))
}

// distinctAfterGrowth estimates the number of distinct values in a table that has growth times as many values as a
// sample. If the values of the sample are rare, their number grows with a power of the rows (Heaps' law).
func distinctAfterGrowth(distinct, values int, growth float64) int {
	const rareRows, exponent = 20, 0.65
	if growth == 1 || rareRows*distinct < values {
		return distinct
	}
	return int(float64(distinct) * fmath.Exp(exponent*fmath.Log(growth)))
}

// Sizes of the table of IDs.
const (
	FewestBins = 1 << 12
	ManyBins   = 1 << 16 // for more than about 2,000 IDs, which a model overfits after a few passes
)

// binsFor returns the number of rows in the table for some number of distinct IDs. A small table has many rows for each
// ID, so that few IDs share a row. In a large one, most IDs are too rare to be learned, so sharing costs little.
func binsFor(values int) int {
	const (
		rowsPerID = 16
		large     = 1 << 20
	)
	bins := FewestBins
	for bins < tabular.MaxIDBins && bins < max(min(rowsPerID*values, large), values/4) {
		bins *= 2
	}
	return bins
}

package tabular

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/nested"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/zone"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// featurePlan describes how a column becomes a feature.
type featurePlan struct {
	at            int
	kind          column.Kind // Number, Truth, Name or Date
	read          column.Reading
	period, phase float64 // of a cycle, as in Column
	checkbox      bool    // its only value is true or false, and a gap means the other; set by Fitted.column
}

// accepts reports whether a field is a valid value of the feature.
func (p *featurePlan) accepts(field []byte) bool {
	if p.kind == column.Name {
		b := column.Trim(field)
		return p.read.Fill != nil || len(b) > 0 && !(p.read.Marks && column.IsMissing(b))
	}
	v, _, err := p.read.Number(field)
	return err == nil && math.Abs(v) <= math.MaxFloat32
}

// plan selects the features and infers their types.
func (r *Fitted) plan(ctx context.Context) (plans []featurePlan, err error) {
	if r.Given.Features != nil {
		return nil, nil
	}
	var errs []error
	var reasons []string // why columns were dropped
	excluded := match.Set(r.TargetNames(), r.Ignore, r.Pictures, r.Texts, listNames(r.IDLists))
	categories, numbers := match.Set(r.Categorical, r.Names), match.Set(r.Numeric)
	ids := match.Set(r.IDs)
	for i, name := range r.Header {
		switch {
		case excluded[name]:
		case categories[name]:
			plans = append(plans, r.planned(i, column.Name))
		case numbers[name] && r.hasOnlyBooleans(i):
			plans = append(plans, r.planned(i, column.Truth))
		case numbers[name]:
			plans = append(plans, r.planned(i, column.Number))
		case (!r.Listed() || r.choosesParts(name)) && !r.hasRole(name) && !ids[name]:
			why, err := r.uninformative(ctx, i)
			if err != nil {
				return nil, err
			}
			if why != "" {
				reasons = append(reasons, fmt.Sprintf("column %s is not used as a feature: %s", ShownName(name), why))
				r.reportUnused(i, reasons[len(reasons)-1])
				r.unused = append(r.unused, i)
				continue
			}
			if r.surveys[i].Kind() == column.Date {
				parts, err := r.dateParts(ctx, i)
				plans, errs = append(plans, parts...), append(errs, err)
				continue
			}
			plans = append(plans, r.planned(i, r.kindOf(i)))
		}
	}
	for _, p := range plans {
		s := &r.surveys[p.at]
		switch codes := s.LeadingZeros(); {
		case p.kind == column.Name:
			errs = append(errs, r.mergedCells(p.at))
			if !r.Listed() && imagefile.IsPath(s.Others.Field) {
				r.log.Warn("column %s is one-hot encoded, but seems to contain image paths, such as %s (set %s to load the images)",
					r.Header[p.at], r.example(s.Others), advice.Set("pictures", []string{r.Header[p.at]}))
			}
			if n := len(s.Names()); n > manyCategories && rareCategory*n > s.Rows && !r.Listed() && !categories[r.Header[p.at]] {
				r.log.Warn("column %s: %d categories in %d rows are one-hot encoded; if they do not help to predict %s, add the column to ignore",
					r.Header[p.at], n, s.Rows, diag.List(r.TargetNames()))
			}
		case p.kind == column.Number && codes.N > 0 && !r.Listed() && !ids[r.Header[p.at]] && s.Parts(p.read.Comma).N == 0:
			r.log.Warn("column %s is read as numeric, but some values have leading zeros, such as %s; if they are categorical codes, set %s",
				r.Header[p.at], r.example(codes), advice.Set("names", []string{r.Header[p.at]}))
		}
	}
	for k, p := range plans {
		if p.kind != column.Number {
			continue
		}
		unit, err := r.unit(p.at)
		plans[k].read.Unit, errs = unit, append(errs, err)
		if unit != "" {
			r.log.Note("column %s: ignoring the unit in values such as %s", r.Header[p.at], r.example(r.surveys[p.at].Unit(unit)))
		}
	}
	if len(plans)+len(r.embedded()) == 0 {
		const most = 10
		errs = append(errs, fmt.Errorf("no column can be used as a feature\n  %s", strings.Join(reasons[:min(len(reasons), most)], "\n  ")))
	}
	return plans, errors.Join(append(errs, r.checkTimes(plans))...)
}

// hasOnlyBooleans reports whether a column has words such as true and false, and no numbers.
func (r *Fitted) hasOnlyBooleans(at int) bool {
	return r.surveys[at].Kind() == column.Truth && r.surveys[at].Numbers() == 0
}

// maxDeclaredCategories limits the numbers that are read as categories. It leaves room for the error of their count.
const maxDeclaredCategories = column.MaxNames * 9 / 10

// kindOf returns the type of a feature that the job does not name. It warns if the declared type cannot be kept.
func (r *Fitted) kindOf(at int) column.Kind {
	s := &r.surveys[at]
	if s.Kind() != column.Number || !r.Type(at).Categorical {
		return s.Kind()
	}
	if r.Type(at).Codes {
		r.log.Note("column %s is categorical, because some of its strings would be equal as numbers", r.Header[at])
	}
	if s.Distinct() <= maxDeclaredCategories {
		return column.Name
	}
	const text = "column %s is declared categorical, but is read as numeric because it has about %d categories and " +
		"the limit is %d (set %s to embed them)"
	r.log.Warn(text, r.Header[at], s.Distinct(), maxDeclaredCategories, advice.Set("ids", []string{r.Header[at]}))
	return column.Number
}

// reportUnused reports an uninformative column. It warns only if dates, sentences or images are lost. The list of columns names the others.
func (r *Fitted) reportUnused(at int, text string) {
	const sentence = 3 // words; shorter values that rarely repeat are codes
	s, name := &r.surveys[at], r.Header[at]
	content := s.Kind() == column.Text && (imagefile.IsPath(s.Others.Field) || len(strings.Fields(s.Others.Field)) >= sentence)
	switch {
	case content, s.Kind() == column.Text && isNested(s), s.Kind() == column.Date && name != r.Grouping.Time:
		r.log.Warn("%s", text)
	case s.Kind() == column.Text && !IsID(name):
		r.log.Note("%s", text)
	default:
		r.log.Detail("%s", text)
	}
}

// A column gets a warning if it has more than manyCategories categories with fewer than rareCategory rows each on average.
const (
	manyCategories = 50
	rareCategory   = 10
)

// mergedCells detects a column that has a value only in the first row of each group, which is how spreadsheets save merged cells.
// It warns, or returns an error if missing values are not allowed.
func (r *Fitted) mergedCells(at int) error {
	s := &r.surveys[at]
	const fewest = 3 // groups
	if s.Others.N < fewest || len(s.Names()) < s.Others.N || s.Blank.N < s.Others.N || s.Others.Row != 0 {
		return nil
	}
	text := fmt.Sprintf("column %s: each category occurs in only one row, and %d rows are empty (if cells were merged, repeat the value in each row, or add the column to ignore)", ShownName(r.Header[at]), s.Blank.N)
	if r.Missing == "error" {
		return errors.New(text)
	}
	r.log.Warn("%s", text)
	return nil
}

func (r *Fitted) planned(at int, kind column.Kind) featurePlan {
	p := featurePlan{at: at, kind: kind, read: column.Reading{Comma: r.comma[at], Open: r.open[at] && kind == column.Number, Truth: kind == column.Truth, NA: r.marksOf(r.Header[at])}}
	p.read.Marks = kind == column.Name && r.Missing != "error" && !r.Type(at).HasNulls
	if r.imputes() {
		p.read.Fill = new(float64)
	}
	return p
}

// monthFirst reports whether the month comes first in the dates of a column, whose survey is s.
func (r *Fitted) monthFirst(at int, s *column.Survey) (bool, error) {
	switch day, month, either := s.Orders(); {
	case r.DateOrder != "auto":
		return r.DateOrder == "month", nil
	case day.N > 0 && month.N > 0:
		return false, fmt.Errorf("column %s: mixed date formats: %s is day-first, but %s is month-first (set date_order: day or month; rows in the other order are invalid)",
			r.Header[at], r.example(day), r.example(month))
	case day.N+month.N == 0 && either.N > 0:
		const text = "column %s: the date %s is ambiguous: %w (set date_order: day or month)"
		return false, fmt.Errorf(text, r.Header[at], r.example(either), ErrAmbiguousDate)
	default:
		return month.N > 0, nil
	}
}

// dateParts returns the features of a date column.
func (r *Fitted) dateParts(ctx context.Context, at int) (plans []featurePlan, err error) {
	zones, err := r.zonesOf(ctx, at)
	if err != nil {
		return nil, err
	}
	r.noteZone(at, zones)
	rules, err := zone.RulesOf(zones.name(), r.Numerics)
	if err != nil {
		return nil, err
	}
	months, err := r.monthFirst(at, &r.surveys[at])
	day, month, _ := r.surveys[at].Orders()
	open := !numerics.AssumedDateOrder.In(r.Numerics) && r.DateOrder == "auto" && day.N+month.N == 0
	for _, part := range r.partsOf(r.Header[at]) {
		p := r.planned(at, column.Date)
		p.read.Date, p.read.Months, p.read.Open = part.name, months, open
		p.period, p.phase = part.period, part.phase
		p.read.Zone, p.read.ZoneRules, p.read.Naive = zones.name(), rules, zones.naive()
		plans = append(plans, p)
	}
	return plans, err
}

// ShownName returns the name of a column for messages.
func ShownName(name string) string {
	if name == "" {
		return "(unnamed)"
	}
	return name
}

// IsID reports whether a column is named like an ID.
func IsID(name string) bool {
	return idColumn.MatchString(name) || idColumn.MatchString(strings.ToLower(name))
}

// idColumn matches the names of index and ID columns, including those that pandas and R give to unnamed columns.
var idColumn = regexp.MustCompile(`^(|unnamed(: ?\d+(\.\d+)?)?|\.\.\.\d+|level_0|#|№|n[°º]|index|idx|row|(row|line|record|serial|sl|sr|s|lfd|lfd\.|lfde|lfde\.|seq)[ _.]*(id|nr|no|num|number|names?)\.?|nr\.?|no\.?|pk|_?id|.*[ _.-](id|nr\.?|no\.?|number|nummer)|.*[a-z]I[dD])$`)

// uninformative returns why a column is uninformative, or "" if it may be useful.
func (r *Fitted) uninformative(ctx context.Context, at int) (why string, err error) {
	s, name := &r.surveys[at], r.Header[at]
	stats := s.Stats(r.comma[at])
	switch kind := s.Kind(); {
	case r.Type(at).Unsupported != "":
		return fmt.Sprintf("the type %s is not supported", r.Type(at).Unsupported), nil
	case r.IsRowIndex(at, s):
		return "it is the index of a DataFrame", nil
	case kind == column.Nothing:
		return "it is empty", nil
	case kind == column.Date && r.Dates == "ignore" && !r.choosesParts(name):
		date := s.Others
		if date.N == 0 { // such as 20240131
			date = s.Seen(column.Whole)
		}
		const text = "it contains dates, such as %s (to encode them, set %s or cycles)"
		return fmt.Sprintf(text, r.example(date), advice.Set("trends", []string{name})), nil
	case kind == column.Text && imagefile.IsPath(s.Others.Field):
		return fmt.Sprintf("it contains image paths, such as %s (set %s to load the images)",
			r.example(s.Others), advice.Set("pictures", []string{name})), nil
	case kind == column.Text && isNested(s):
		const text = "it contains lists or objects, such as %s, but only objects and lists of equally many numbers " +
			"are read, with at most %d values (store the values in columns of their own, " +
			"or add lists of IDs to id_lists)"
		return fmt.Sprintf(text, r.example(s.Others), nested.MaxParts), nil
	case kind == column.Text:
		return fmt.Sprintf("it contains free text, such as %s (set %s to tokenize it, or %s to treat it as categorical)",
			r.example(s.Others), advice.Set("texts", []string{name}), advice.Set("names", []string{name})), nil
	case kind == column.Name && len(s.Names()) == 1 && s.Numbers()+s.Missing.N == 0 && !r.hasOverflows(s):
		return fmt.Sprintf("it is always %q", s.Others.Field), nil
	case r.Type(at).Codes: // the statistics of its numbers say nothing
	case kind == column.Number && stats.N > 1 && stats.Low == stats.High && s.Others.N+s.Missing.N == 0:
		return fmt.Sprintf("it is always %v", stats.Low), nil
	case kind == column.Number && s.Parts(r.comma[at]).N == 0 && s.Others.N+s.Missing.N == 0:
		counts := stats.Low >= 0 && stats.Low <= 1 && stats.High-stats.Low == float64(len(r.Train)+len(r.Test)-1)
		named := IsID(name) || counts && strings.HasSuffix(strings.ToLower(name), "id") // PASSENGERID
		if !named && !counts {
			return "", nil
		}
		different, err := r.allDifferent(ctx, at)
		switch {
		case different && named:
			why = "it is a row ID"
		case different:
			r.log.Warn("column %s looks like a row index; if it is one, add it to ignore", name)
		}
		return why, err
	}
	return "", nil
}

// isNested reports whether the first text in a column begins like a JSON list or object.
func isNested(s *column.Survey) bool { return nestedStart.MatchString(s.Others.Field) }

var nestedStart = regexp.MustCompile(`^(\[\s*([\[{"]|-?[\d.e+-]+[,\]]|\])|\{\s*"|\(\d+,\[)`)

// allDifferent reports whether all values of an integer column are distinct.
func (r *Fitted) allDifferent(ctx context.Context, at int) (bool, error) {
	all, err := r.values(ctx, r.Train, featurePlan{at: at, read: column.Reading{Comma: r.comma[at]}})
	slices.Sort(all[0])
	return len(all[0]) > 1 && len(slices.Compact(all[0])) == len(r.Train), err
}

// mayHaveInvalidRows reports whether some rows may be invalid.
func (r *Fitted) mayHaveInvalidRows(plans []featurePlan) bool {
	odd := func(i int, kind column.Kind) bool {
		s := &r.surveys[i]
		return s.Missing.N > 0 || s.Endless.N > 0 || kind == column.Date || kind == column.Number && (s.Others.N > 0 || s.Seen(column.Point).N > 0 && s.Seen(column.Comma).N > 0 || outOfRange(s.Stats(r.comma[i])))
	}
	return r.SampleWeight != "" || r.Given.Targets != nil || r.hasTargetMarkers() ||
		slices.ContainsFunc(plans, func(p featurePlan) bool { return odd(p.at, p.kind) }) ||
		slices.ContainsFunc(r.target.columns, func(l labelColumn) bool { return odd(l.at, column.Name) || l.number != nil && odd(l.at, column.Number) })
}

// lacksOnlyImputedValues reports whether the surveys prove that all rows are valid once their features are imputed.
func (r *Fitted) lacksOnlyImputedValues(plans []featurePlan) bool {
	plain := func(at int) bool {
		s := &r.surveys[at]
		odd := s.Others.N + s.Endless.N + s.Seen(column.Comma).N + len(s.Units())
		return !r.comma[at] && odd == 0 && !outOfRange(s.Stats(false))
	}
	mayFail := func(p featurePlan) bool { return p.kind != column.Name && (p.kind != column.Number || !plain(p.at)) }
	mayLack := func(l labelColumn) bool { return r.surveys[l.at].Missing.N > 0 || l.number != nil && !plain(l.at) }
	fitsTargets := r.SampleWeight == "" && r.MultiLabel == "" && r.Given.Targets == nil && !r.hasTargetMarkers()
	return r.imputes() && fitsTargets &&
		!slices.ContainsFunc(plans, mayFail) && !slices.ContainsFunc(r.target.columns, mayLack)
}

// measure finds the classes and computes the preprocessing from the valid rows.
func (r *Fitted) measure(ctx context.Context, plans []featurePlan, usable []int) (*Transform, error) {
	if err := r.findClasses(); err != nil {
		return nil, err
	}
	if len(usable) == 0 { // report why each row is invalid
		for _, row := range r.Train {
			r.reject(row, r.problem(ctx, row, plans))
		}
		_, _, err := r.Skipped(0)
		return nil, err
	}
	if err := r.normalizeTargets(ctx, usable); err != nil {
		return nil, err
	}
	if r.Given.Features != nil {
		given := *r.Given.Features
		given.Targets = r.storedTargets()
		r.storeClasses(&given)
		return &given, nil
	}
	tokenizer, err := r.fitTokenizer(ctx, usable)
	if err != nil {
		return nil, err
	}
	cols := &Transform{Targets: r.storedTargets(), Pictures: r.images.columns, Texts: r.Texts, Tokenizer: tokenizer}
	r.addIDs(cols)
	if err := r.addLists(ctx, cols, usable); err != nil {
		return nil, err
	}
	var imputed, checkboxes []string
	var ahead []reread // of the next plans
	for k, p := range plans {
		if len(ahead) == 0 {
			if ahead, err = r.readAgain(ctx, plans[k:], usable); err != nil {
				return nil, err
			}
		}
		col, err := r.column(&p, ahead[0])
		ahead = ahead[1:]
		if err != nil {
			return nil, err
		}
		if col != nil {
			cols.Columns = append(cols.Columns, *col)
		}
		last := k == len(plans)-1 || plans[k+1].at != p.at // the last feature of this column
		gaps := r.surveys[p.at].Missing.N
		if !last || p.kind == column.Name || p.read.Fill == nil || gaps == 0 {
			continue
		}
		if entry := fmt.Sprintf("%s (%d)", r.Header[p.at], gaps); p.checkbox {
			checkboxes = append(checkboxes, entry)
		} else {
			imputed = append(imputed, entry)
		}
		if r.Indicator {
			cols.Columns = append(cols.Columns, Column{Name: r.Header[p.at], Scale: 1, Read: &column.Reading{Absent: true, NA: p.read.NA}})
		}
	}
	if err := r.addGapShares(ctx, cols, usable); err != nil {
		return nil, err
	}
	addNested(cols, r.nested, r.log)
	r.storeClasses(cols)
	if imputed != nil {
		r.log.Note("missing values that are imputed with the %s: %s", r.Missing, diag.List(imputed))
	}
	if checkboxes != nil {
		r.log.Note("missing values that are read as the opposite of their column's only value: %s", diag.List(checkboxes))
	}
	if err := r.markLog1p(cols.Columns); err != nil {
		return nil, err
	}
	return cols, r.estimateMedians(ctx, cols.Columns, usable)
}

// estimateMedians sets the median of each column that has a range. It reads a random subset of the rows if the table is large.
// The same rows give the normalizations of scaling.go.
func (r *Fitted) estimateMedians(ctx context.Context, all []Column, usable []int) error {
	const mostValues, fewestRows = 1 << 20, 1000
	var columns []*Column
	for k := range all {
		if all[k].Seen != nil {
			columns = append(columns, &all[k])
		}
	}
	if len(columns) == 0 {
		return nil
	}
	if n := max(fewestRows, mostValues/len(columns)); n < len(usable) {
		usable = slices.Clone(usable)
		split.Shuffle(1, usable)
		usable = usable[:n]
	}
	var plans []featurePlan
	for _, c := range columns {
		plans = append(plans, featurePlan{at: r.header.Find(c.Name), read: *c.Read})
	}
	usable = source.InFileOrder(usable)
	values, err := r.frequencies(ctx, usable, plans...)
	for k, c := range columns {
		if len(values[k]) > 0 && err == nil {
			c.Seen.Median, err = r.median(ctx, usable, plans[k], values[k])
		}
		c.normalizeFrom(r.Normalize, values[k])
		if r.Grows {
			c.widenLimits()
		}
	}
	return err
}

// A reread holds what the survey of a column lacks to compute the preprocessing of a feature.
type reread struct {
	stats      *column.Stats  // of the feature, unless it is a category or a number that is not imputed with its median
	median     float64        // of a feature that is imputed with it
	categories *column.Survey // in which no category is taken for a number or a missing value
}

// readAgain returns a reread for each of the first plans: as many as fit in memory, and at least one. Finding a field
// takes as long as reading its row, so one pass for each feature would take quadratic time.
func (r *Fitted) readAgain(ctx context.Context, plans []featurePlan, rows []int) ([]reread, error) {
	const bytesPerValue = 24 // with the room that append leaves
	together := max(1, min(maxBuffer, memlimit.Bytes()/source.BufferShare)/bytesPerValue/int64(len(rows)))
	all := make([]reread, min(int64(len(plans)), together))
	var numbers []featurePlan
	var categorical []int
	var ofNumbers, ofCategories []*reread
	for k, p := range plans[:len(all)] {
		switch s := &r.surveys[p.at]; {
		case p.kind == column.Name && (s.Numbers() > 0 || s.Missing.N > s.Blank.N || r.hasOverflows(s)):
			categorical, ofCategories = append(categorical, p.at), append(ofCategories, &all[k])
		case p.kind == column.Name:
			all[k].categories = s
		case p.kind != column.Number || r.Missing == "median":
			numbers, ofNumbers = append(numbers, p), append(ofNumbers, &all[k])
		}
	}
	rows = source.InFileOrder(rows)
	values, err := r.frequencies(ctx, rows, numbers...)
	for k, of := range ofNumbers {
		of.stats = &column.Stats{}
		for _, f := range values[k] {
			of.stats.AddCopies(f.value, f.rows)
		}
		if len(values[k]) > 0 && r.Missing == "median" && err == nil {
			of.median, err = r.median(ctx, rows, numbers[k], values[k])
		}
	}
	if err != nil || categorical == nil {
		return all, err
	}
	surveys, err := r.survey(ctx, rows, categorical, func(int) column.Survey { return column.Survey{Exact: true} })
	for k, of := range ofCategories {
		of.categories = &surveys[k]
	}
	return all, err
}

// hasOverflows reports whether a survey has taken categories such as 377e5019 and inf for infinite numbers.
func (r *Fitted) hasOverflows(s *column.Survey) bool {
	return s.Endless.N > 0 && !numerics.OverflowingCodes.In(r.Numerics)
}

// column computes the preprocessing of one feature. It returns nil for a constant part of a date.
func (r *Fitted) column(p *featurePlan, found reread) (*Column, error) {
	read := p.read
	col := &Column{Name: r.Header[p.at], Scale: 1, Read: &read, Period: p.period, Phase: p.phase}
	if p.kind == column.Name {
		return col, r.findCategories(col, found.categories)
	}
	stats := r.surveys[p.at].Stats(p.read.Comma)
	if p.kind != column.Number {
		stats = found.stats
	}
	if stats.N == 0 {
		return nil, fmt.Errorf("column %s: no row has a numeric value", col.Name)
	}
	if p.kind == column.Date && stats.Low == stats.High {
		return nil, nil
	}
	gaps, oneTruth := r.surveys[p.at].Missing.N, stats.Low == stats.High && (stats.Low == 0 || stats.Low == 1)
	p.checkbox = oneTruth && gaps > 0 && read.Fill != nil && !numerics.ImputedCheckboxes.In(r.Numerics)
	if p.checkbox { // imputation would make the column constant
		read.Fill = new(1 - stats.Low)
		stats.AddCopies(*read.Fill, gaps)
	}
	if col.Period == 0 { // a cycle is between -1 and 1 already
		col.normalize(r.Normalize, stats)
		col.Clamp = slices.Contains(r.Trends, col.Name)
	}
	mean, _ := stats.Moments()
	if !numerics.NoColumnRanges.In(r.Numerics) {
		col.Seen = &column.Range{Low: stats.Low, High: stats.High, Median: mean, Missing: gaps > 0} // see estimateMedians
	}
	if read.Fill == nil || p.checkbox {
		return col, nil
	}
	read.Fill = &mean
	if r.Missing == "median" {
		*read.Fill = found.median
	}
	if gaps > 0 {
		r.log.Detail("column %s: imputed %d missing values with %.6g, the %s of the column", col.Name, gaps, *read.Fill, r.Missing)
	}
	return col, nil
}

// findCategories sets the categories of a column.
func (r *Fitted) findCategories(col *Column, s *column.Survey) error {
	seen := s.Names()
	if s.Many {
		return fmt.Errorf("column %s: more than %d categories (reduce their number, or add the column to ignore)", col.Name, column.MaxNames)
	}
	for name := range seen {
		col.Read.Signs = col.Read.Signs || column.HasSign(name) && r.foldsSigns()
	}
	rules := r.spelling(col.Read.Signs)
	same, merged := rules.mergeCategories(seen)
	for _, m := range merged {
		r.log.Note("column %s: merged %q into one category", col.Name, []string(m))
	}
	absent := s.Blank.N
	for name, t := range seen {
		switch {
		case col.Read.Marks && column.IsMissing([]byte(name)):
			absent += t.N
		case same[name] == "":
			col.Names = append(col.Names, name)
		}
	}
	if absent > 0 {
		col.Names = append(col.Names, "") // missing is its own category
	}
	slices.Sort(col.Names)
	col.Usual = rules.usual(col.Names, seen)
	return nil
}

// problem returns why a row is invalid.
func (r *Fitted) problem(ctx context.Context, row int, plans []featurePlan) error {
	fields, err := r.Fields(row, nil)
	if err != nil {
		return err
	}
	for _, p := range plans {
		if p.accepts(fields[p.at]) {
			continue
		}
		if _, _, err = p.read.Number(fields[p.at]); err == nil || p.kind == column.Name {
			err = column.ErrMissing
		}
		return fmt.Errorf("column %s: %w", r.Header[p.at], err)
	}
	if _, err := r.target.encode(fields, make([]float32, r.target.width())); err != nil || len(r.Pictures) == 0 {
		return err
	}
	x := make([]float32, ImagesLen(r.images.columns))
	_, err = r.images.values(ctx, r.ImageDir(r.Directory, row), fields, x)
	return err
}

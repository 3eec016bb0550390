package tabular

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/nested"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
)

// Options control how the preprocessing is fitted. Fields without a comment are those of dataset.CSV, with defaults filled in.
type Options struct {
	Target, TargetType                                     string
	Targets, Numeric, Categorical, Names, Pictures, Ignore []string
	Normalize, NormalizeTarget, Missing                    string
	Decimal, Dates, DateOrder, Directory                   string
	NAValues                                               []NAValue
	Indicator                                              bool
	Texts                                                  []string
	TextOptions                                            text.Options
	MultiLabel, SampleWeight                               string
	IDs                                                    []string
	Log1p, NonNegative                                     []string
	IDBins                                                 int
	Trends                                                 []string
	Cycles                                                 map[string][]string

	IDLists []IDListColumn // with only their names and sizes

	Grouping   Grouping
	Given      Given
	Numerics   int               // version of the rules, at least 3
	Grows      bool              // later rows are trained on too, and may exceed the range of the fitted ones
	OnlyText   bool              // the job has no fields for missing values, so messages must not suggest them
	ImageSteps picture.Steps     // preprocessing of the image columns
	Loss       string            // "number" for a regression loss, "class" for a classification loss, empty if unknown
	Losses     map[string]string // Loss for each target column, if the model has several outputs
}

// Lists returns the job fields that list columns.
func (c *Options) Lists() []columnList {
	return []columnList{
		{"targets", c.Targets}, {"numeric", c.Numeric}, {"categorical", c.Categorical}, {"names", c.Names},
		{"pictures", c.Pictures}, {"texts", c.Texts}, {"ids", c.IDs}, {"id_lists", listNames(c.IDLists)},
		{"ignore", c.Ignore},
	}
}

// embedded returns the columns that are not part of the input "table": images, texts, IDs and lists of IDs.
func (c *Options) embedded() []string {
	return slices.Concat(c.Pictures, c.Texts, c.IDs, listNames(c.IDLists))
}

// TargetNames returns the names of the target columns.
func (c *Options) TargetNames() []string {
	if len(c.Targets) > 0 {
		return c.Targets
	}
	return []string{c.Target}
}

// Listed reports whether the job lists the features explicitly. It does not if numeric only says which ID columns are
// also numeric.
func (c *Options) Listed() bool {
	isOther := func(name string) bool { return !slices.Contains(c.IDs, name) }
	onlyIDs := len(c.Numeric) > 0 && !slices.ContainsFunc(c.Numeric, isOther)
	return c.Numeric != nil && !onlyIDs || c.Categorical != nil
}

// guessesFields reports whether doubtful fields are still read as an older run has read them. Other data on which its
// model is evaluated need not be.
func (c *Options) guessesFields() bool {
	return numerics.GuessedFields.In(c.Numerics) && !c.Given.Evaluation
}

// imputes reports whether missing features are imputed.
func (c *Options) imputes() bool { return c.Missing == "mean" || c.Missing == "median" }

// hasRole reports whether a column is a target or holds the sample weights or groups.
func (c *Options) hasRole(name string) bool {
	return slices.Contains(c.TargetNames(), name) || name != "" && (name == c.SampleWeight || name == c.Grouping.Group)
}

// columnList is a job field that lists columns.
type columnList struct {
	Field   string
	Columns []string
}

// NAValue is a missing-value marker.
type NAValue struct {
	Column string `json:"column,omitempty"` // empty means every column
	Value  string `json:"value"`
}

// Fitted fits the preprocessing of a table and then encodes its rows:
//
//	split ─► survey the columns ─► select targets and features ─► find valid rows ─► statistics ─► samples
//
// Only valid training rows contribute to the statistics. The parts of the preprocessing that are in [Options.Given] are not fitted.
type Fitted struct {
	Transform *Transform   // the fitted preprocessing
	TextStats text.Stats   // of the texts that the vocabulary was built from
	Groups    split.Groups // of the training samples; set by Write

	Options
	Table
	log    *diag.Log
	header match.Header // of Table

	features []string         // the columns that identify a row; nil until they are selected
	nested   []nested.Shape   // the columns that were spread for fitting
	surveys  []column.Survey  // of the training rows; empty for an ignored column
	labels   []*column.Survey // distinct values of each target in all training rows; nil for a regression target
	comma    []bool           // for each column, whether its decimal separator is a comma; nil until that is known
	open     []bool           // for each column, whether no row shows its decimal separator
	keys     []float64        // time or group of each row; nil without a Grouping
	adapted  []Column         // the given targets and features, with the decimal separators of this table
	target   target
	images   rowImages
	broken   []rejected    // invalid rows, other than those that cannot be parsed
	dropped  []rejected    // rows skipped by missing: drop
	drops    diag.Failures // the report of dropped

	unused []int // the columns that plan has found uninformative
}

// Fit fits the preprocessing to the training rows of t, and records its decisions in log.
func Fit(ctx context.Context, t *source.Records, o Options, budget *imagefile.Budget, log *diag.Log) (*Fitted, error) {
	shapes, err := spreadNested(ctx, t, &o)
	if err != nil {
		return nil, err
	}
	attempt := func(features []string) (*Fitted, error) {
		r := &Fitted{Options: o, Table: Table{t}, log: log, features: features, images: rowImages{room: budget}}
		r.nested = shapes
		r.header = match.NewHeader(t.Header)
		r.drops = diag.Failures{Skip: true, Total: t.Failures.Total}
		return r, r.fit(ctx)
	}
	before, failures, notes := *t, *t.Failures, len(*log)
	r, err := attempt(nil)
	if !errors.Is(err, errOtherFeatures) {
		return r, err
	}
	t.Train, t.Test, t.Clean = before.Train, before.Test, before.Clean
	*t.Failures = failures
	*log = (*log)[:notes]
	return attempt(r.features)
}

func (r *Fitted) fit(ctx context.Context) error {
	r.spell()
	wanted, err := r.selectColumns(ctx)
	if err != nil {
		return err
	}
	if r.surveys, err = r.surveyColumns(ctx, r.Train, wanted); err != nil {
		return err
	}
	if err := r.repeatedHeader(r.surveys...); err != nil {
		return err
	}
	if r.comma, r.open, err = r.findDecimals(r.surveys[:r.OwnColumns()], r.Decimal); err != nil {
		return err
	}
	parts := make([]bool, len(r.Header)-r.OwnColumns()) // they have decimal points
	r.comma, r.open = append(r.comma, parts...), append(r.open, parts...)
	if len(r.NAValues) > 0 && slices.Contains(r.comma, true) { // now markers such as -999,000 match too
		if r.surveys, err = r.surveyColumns(ctx, r.Train, wanted); err != nil {
			return err
		}
	}
	if err := r.findTarget(ctx); err != nil {
		return err
	}
	plans, err := r.plan(ctx)
	if err == nil {
		err = r.confirmFeatures(ctx, plans)
	}
	if err == nil {
		err = r.rejectFeatureMarkers(ctx, plans)
	}
	if err == nil {
		err = r.warnAboutMarkers(ctx, plans)
	}
	if err != nil {
		return err
	}
	usable, err := r.validRows(ctx, plans)
	if err != nil {
		return err
	}
	if len(usable) < len(r.Train) && len(usable) > 0 {
		if r.surveys, err = r.surveyColumns(ctx, usable, wanted); err != nil {
			return err
		}
	}
	r.Transform, err = r.measure(ctx, plans, usable)
	return err
}

// selectColumns splits the rows, applies the given preprocessing, and returns how the columns that remain to be fitted are surveyed.
func (r *Fitted) selectColumns(ctx context.Context) ([]use, error) {
	if err := r.adoptTargets(); err != nil {
		return nil, err
	}
	uses, err := r.columnUses()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(r.applyMarkers(), r.adoptFeatures(uses)); err != nil {
		return nil, err
	}
	if err := r.splitByRecord(ctx); err != nil {
		return nil, err
	}
	if err := r.arrange(ctx); err != nil {
		return nil, err
	}
	if r.Given.Evaluation {
		r.Select(r.Given.Part)
		r.keys = nil
	}
	if err := r.adaptGiven(ctx); err != nil {
		return nil, err
	}
	if r.Given.Features != nil {
		return uses, r.checkGivenDates(ctx)
	}
	return uses, r.findImages(ctx)
}

// places returns the index of each of the named columns, which must exist.
func (r *Fitted) places(names []string) (all []int) {
	for _, name := range names {
		all = append(all, r.header.Find(name))
	}
	return all
}

// spell replaces column names in the options by the table's spelling where they differ only in case or whitespace.
func (r *Fitted) spell() {
	one := func(name string) string {
		if i := r.header.Find(name); i >= 0 && name != "" {
			return r.Header[i]
		}
		return name
	}
	spellAll := func(list *[]string) {
		*list = slices.Clone(*list)
		for i, name := range *list {
			(*list)[i] = one(name)
		}
	}
	spec := &r.Options
	spec.Target, spec.SampleWeight = one(spec.Target), one(spec.SampleWeight)
	spec.Grouping.Group = one(spec.Grouping.Group)
	for _, list := range []*[]string{
		&spec.Targets, &spec.Numeric, &spec.Categorical, &spec.Names,
		&spec.Pictures, &spec.Texts, &spec.IDs, &spec.Ignore,
	} {
		spellAll(list)
	}
	spellAll(&spec.Trends)
	spellAll(&spec.NonNegative)
	spec.IDLists = slices.Clone(spec.IDLists)
	for i := range spec.IDLists {
		spec.IDLists[i].Name = one(spec.IDLists[i].Name)
	}
	cycles := map[string][]string{}
	for _, name := range spec.cycleColumns() {
		cycles[one(name)] = append(cycles[one(name)], spec.Cycles[name]...)
	}
	spec.Cycles = cycles
	if r.SplitColumn != "" {
		spec.Ignore = slices.DeleteFunc(spec.Ignore, func(name string) bool { return match.SameColumn(name, r.SplitColumn) })
	}
	spec.NAValues = slices.Clone(spec.NAValues)
	for i := range spec.NAValues {
		spec.NAValues[i].Column = one(spec.NAValues[i].Column)
	}
}

// use selects how a column is surveyed.
type use uint8

const (
	noInput     use = iota
	inferred        // infer the type
	categorical     // treat as categorical
)

// columnUses returns how each column is surveyed, and checks that the columns in the options exist.
func (r *Fitted) columnUses() ([]use, error) {
	uses := make([]use, len(r.Header))
	if !r.Listed() {
		for i := range uses {
			uses[i] = inferred
		}
	}
	set := func(field string, names []string, u use) (err error) {
		for _, name := range names {
			if i := r.header.Find(name); i >= 0 {
				uses[i] = u
				continue
			}
			_, missing := r.Column(field, name)
			err = errors.Join(err, missing)
		}
		return err
	}
	given := func(name string) []string {
		return slices.DeleteFunc([]string{name}, func(s string) bool { return s == "" })
	}
	ignored := r.Ignore
	if r.Given.Features != nil { // the features are known, so a misspelled name cannot let a column in
		ignored = slices.DeleteFunc(slices.Clone(ignored), func(name string) bool { return r.header.Find(name) < 0 })
	}
	err := errors.Join(set("split_by_group", given(r.Grouping.Group), noInput), set("ids", r.IDs, noInput),
		set("id_lists", listNames(r.IDLists), noInput),
		set("trends", r.Trends, inferred), set("cycles", r.cycleColumns(), inferred),
		set("numeric", r.Numeric, inferred), set("categorical", r.Categorical, categorical),
		set("names", r.Names, categorical), set("pictures", r.Pictures, noInput), set("texts", r.Texts, noInput), set("ignore", ignored, noInput),
		set("sample_weight", given(r.SampleWeight), inferred))
	field := "target"
	if len(r.Targets) > 0 {
		field = "targets"
	}
	if err := errors.Join(err, set(field, r.TargetNames(), noInput)); err != nil {
		return nil, err
	}
	isInput := func(u use) bool { return u != noInput }
	if len(r.embedded()) == 0 && r.Given.Features == nil && !slices.ContainsFunc(uses, isInput) {
		return nil, errors.New("the table has no feature columns besides the target")
	}
	if r.Given.Targets == nil && r.MultiLabel == "" {
		for _, at := range r.places(r.TargetNames()) {
			uses[at] = inferred
		}
	}
	return uses, nil
}

// surveyColumns surveys the columns in the given rows.
func (r *Fitted) surveyColumns(ctx context.Context, rows []int, uses []use) ([]column.Survey, error) {
	var at []int
	for i, u := range uses {
		if u != noInput {
			at = append(at, i)
		}
	}
	inputs := len(at)
	if r.mayHaveClasses() { // survey the targets again, for class names
		at = append(at, r.places(r.TargetNames())...)
	}
	some, err := r.survey(ctx, rows, at, func(k int) column.Survey {
		if k >= inputs {
			return column.Survey{Exact: true, Limit: match.MaxClasses}
		}
		return column.Survey{Exact: uses[at[k]] == categorical}
	})
	all := make([]column.Survey, len(uses))
	for k, i := range at[:inputs] {
		all[i] = some[k]
	}
	if len(rows) == len(r.Train) {
		r.labels = make([]*column.Survey, len(r.TargetNames()))
		for k := range some[inputs:] {
			r.labels[k] = &some[inputs+k]
		}
	}
	return all, err
}

// unit returns the unit of a numeric column.
func (r *Fitted) unit(i int) (string, error) {
	s := &r.surveys[i]
	units, bare := s.Units(), s.Unit("")
	if len(units) == 0 || len(units) == 1 && (bare.N == 0 || !column.Scales(units[0])) {
		return strings.Join(units, ""), nil
	}
	var seen []string
	for _, u := range units {
		seen = append(seen, r.example(s.Unit(u)))
	}
	if bare.N > 0 {
		seen = append(seen, fmt.Sprintf("%d without a unit", bare.N))
	}
	return "", fmt.Errorf("column %s: mixed units: %s (convert the values to one unit, add the column to ignore, or add it to names if it is categorical)",
		r.Header[i], strings.Join(seen, ", "))
}

// validRows returns the valid training rows. It does not read them if the surveys show that all are valid.
func (r *Fitted) validRows(ctx context.Context, plans []featurePlan) ([]int, error) {
	if r.Given.Features != nil && r.Given.Targets != nil { // there is nothing to fit
		return r.Train, nil
	}
	if !r.mayHaveInvalidRows(plans) {
		return r.withImages(ctx, r.Train, plans)
	}
	if r.lacksOnlyImputedValues(plans) { // the order of the result decides which rows estimateMedians reads
		return r.withImages(ctx, source.InFileOrder(r.Train), plans)
	}
	rows := make([]int, 0, len(r.Train))
	chunk := source.RowsPerTask(len(plans))
	err := parallel.Chunks(ctx, source.InFileOrder(r.Train), chunk, func(rows []int) ([]int, error) {
		return r.keepValid(ctx, rows, plans)
	}, func(valid []int) error {
		rows = append(rows, valid...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return r.withImages(ctx, rows, plans)
}

// keepValid returns those of some rows whose features and targets are valid.
func (r *Fitted) keepValid(ctx context.Context, rows []int, plans []featurePlan) (valid []int, err error) {
	labels := r.target.places()
	fields, y := make([][]byte, len(r.Header)), make([]float32, r.target.width())
	err = r.EachBatch(ctx, rows, append(placesOf(plans), labels...), func(b *source.Batch) error {
		invalid := make([]bool, len(b.Rows))
		for k := range plans {
			plans[k].markInvalid(invalid, &b.Columns[k])
		}
		for i, row := range b.Rows {
			for k, at := range labels {
				fields[at] = b.Columns[len(plans)+k].Field(i)
			}
			if _, err := r.target.encode(fields, y); err == nil && !invalid[i] {
				valid = append(valid, row)
			}
		}
		return nil
	})
	return valid, err
}

// rejected is an invalid row.
type rejected struct {
	row int
	err error
}

// reject records an invalid row. Rows arrive in sample order, so the first ones in file order are selected later.
func (r *Fitted) reject(row int, err error) {
	var unknown *unknownClass
	if r.Given.Evaluation && r.target.width() == 1 && errors.As(err, &unknown) {
		unknown.of.given.Unknown[unknown.name]++
		return
	}
	list, all := &r.broken, r.Failures
	if errors.Is(err, column.ErrMissing) && r.Missing == "drop" || errors.Is(err, errNoTarget) && r.Given.Evaluation {
		list, all = &r.dropped, &r.drops
	}
	all.Count++
	if *list = append(*list, rejected{row, err}); len(*list) >= 2*diag.MaxListed {
		*list = firstRows(*list)
	}
}

func firstRows(all []rejected) []rejected {
	slices.SortFunc(all, func(a, b rejected) int { return a.row - b.row })
	return all[:min(len(all), diag.MaxListed)]
}

// Skipped returns the errors of the first skipped rows and the number of all. It fails if skipping is not allowed or least, the
// size of the smallest split, is 0.
func (r *Fitted) Skipped(least int) (skipped []string, n int, err error) {
	for _, part := range []struct {
		rows []rejected
		all  *diag.Failures
	}{{r.broken, r.Failures}, {r.dropped, &r.drops}} {
		for _, b := range firstRows(part.rows) {
			fillable := errors.Is(b.err, column.ErrMissing) && !errors.Is(b.err, errNoTarget) && !errors.Is(b.err, imagefile.ErrMissing)
			if fillable && r.Missing == "error" {
				part.all.Hint = "; to handle missing values, set missing: mean, median or drop"
			}
			if marked, ok := errors.AsType[*markedTarget](b.err); ok {
				part.all.Hint = "; " + r.keepRemedy(marked.column, marked.value)
			}
			if errors.Is(b.err, ErrAmbiguousDate) {
				part.all.Hint = "; to read their dates, set date_order: day or month"
			}
			if errors.Is(b.err, ErrAmbiguousNumber) {
				part.all.Hint = "; to read their numbers, set decimal: point or comma"
			}
			if errors.As(b.err, new(*unknownClass)) && r.Given.Features != nil && r.Given.Targets != nil && !r.Given.Evaluation {
				part.all.Hint = "; to learn other classes, replace the last layer of the model"
			}
			if len(part.all.Errors) < diag.MaxListed {
				part.all.Errors = append(part.all.Errors, r.Errorf(b.row, "%w", b.err).Error())
			}
		}
	}
	return slices.Concat(r.Failures.Listed(), r.drops.Listed()), r.Failures.Count + r.drops.Count, errors.Join(r.Failures.Err(least), r.drops.Err(least))
}

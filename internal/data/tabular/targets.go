package tabular

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
)

// target describes the labels of a table: one or more class or regression targets, or one multi-label target.
type target struct {
	columns []labelColumn
	weight  *labelColumn // of the sample weights; nil if there are none
	marks   bool         // whether NA, ? and similar values mean a missing label rather than a class
}

// labelColumn is a target column.
type labelColumn struct {
	name      string
	at        int            // index in the table
	seen      *column.Survey // distinct values in all training rows; nil if no classes are fitted
	number    *Column        // preprocessing of a regression target; nil for classes
	classes   []string       // class names, set by findClasses
	class     map[string]int // class ID of each spelling
	given     *match.Classes // matches the spellings that class lacks; nil if only those of the training rows are valid
	separator string         // between the labels of a multi-label target; empty for any other

	markers  column.Marks // the undeclared missing-value markers in the training rows
	isStrict bool         // number is that of a trained model, and a marker that it does not list is invalid too
}

// errNoTarget is the error of a row without a label, which cannot be imputed.
var errNoTarget = fmt.Errorf("%w in the target column", column.ErrMissing)

// unknownClass is the error for a label that matches no class.
type unknownClass struct {
	name string
	of   *labelColumn
}

func (e *unknownClass) Error() string {
	return fmt.Sprintf("unknown class %q (expected one of %s)", diag.Short(e.name), diag.List(e.of.classes))
}

// width returns the length of y.
func (t *target) width() int {
	if l := &t.columns[0]; l.separator != "" {
		return max(1, len(l.classes))
	}
	return len(t.columns)
}

// places returns the indices of the columns that encode reads.
func (t *target) places() (all []int) {
	for _, l := range t.columns {
		all = append(all, l.at)
	}
	if t.weight != nil {
		all = append(all, t.weight.at)
	}
	return all
}

// storedTargets returns the value of [Transform.Targets].
func (r *Fitted) storedTargets() (all []Column) {
	for k, l := range r.target.columns {
		switch {
		case l.separator != "":
			all = append(all, Column{Name: l.name, Names: l.classes, Scale: 1, Read: &column.Reading{Separator: l.separator}})
		case l.number != nil && r.Given.Targets != nil:
			all = append(all, r.Given.Targets[k].Column)
		case l.number != nil:
			all = append(all, *l.number)
		}
	}
	return all
}

// encode fills y from the fields of a row and returns the row's weight. Until the classes are known, every label is class 0.
func (t *target) encode(fields [][]byte, y []float32) (weight float32, err error) {
	for k := range t.columns {
		l := &t.columns[k]
		if err := l.encode(fields[l.at], t.marks, y[k:]); err != nil {
			return 0, fmt.Errorf("column %s: %w", l.name, err)
		}
	}
	if t.weight == nil {
		return 1, nil
	}
	field := fields[t.weight.at]
	v, _, err := t.weight.number.Read.Number(field)
	if err != nil || v < 0 || v > math.MaxFloat32 {
		return 0, fmt.Errorf("column %s: %q is not a sample weight (expected a number of at least 0)", t.weight.name, column.Short(field))
	}
	return float32(v), nil
}

// encode fills the start of y from a field.
func (l *labelColumn) encode(field []byte, marks bool, y []float32) error {
	switch {
	case l.separator != "":
		return l.encodeLabels(field, y)
	case l.number != nil && l.number.Read == nil:
		v, err := l.number.encodeNumerics2(string(column.Trim(field)))
		y[0] = v
		return err
	case l.number != nil:
		v, _, err := l.number.Read.Number(field)
		switch isMissing := errors.Is(err, column.ErrMissing); {
		case isMissing && column.IsMissing(column.Trim(field)):
			return errNoTarget
		case isMissing, err == nil && l.isStrict && l.number.marksTarget(v):
			return &markedTarget{l.name, column.Short(field)}
		case err == nil:
			y[0], err = l.number.normalized(v, field)
		}
		return err
	}
	name := column.Trim(field)
	if len(name) == 0 || marks && isNoClass(name) {
		return errNoTarget
	}
	if l.markers != nil && slices.Contains(l.markers, string(name)) {
		return &markedTarget{l.name, column.Short(name)}
	}
	class, err := l.find(name)
	y[0] = float32(class)
	return err
}

// find returns the class ID of a label.
func (l *labelColumn) find(name []byte) (int, error) {
	if class, known := l.class[string(name)]; known || l.class == nil {
		return class, nil
	}
	if l.given != nil {
		if class := l.given.Find(string(name)); class >= 0 {
			return class, nil
		}
	}
	return 0, &unknownClass{string(name), l}
}

// isNoClass reports whether a field marks a missing label. "None" is a valid class.
func isNoClass(name []byte) bool {
	return column.IsMissing(name) && !strings.EqualFold(string(name), "none")
}

const (
	// MaxIntegerClasses is the maximum number of distinct integers treated as class labels when the loss is unknown.
	MaxIntegerClasses = 20
	// RowsPerClass is the minimum average number of samples per class that is plausible.
	RowsPerClass = 3
	// rowsPerDecimal is the same minimum for many classes with fractional names such as 7.25, which may be prices.
	rowsPerDecimal = 10
)

// AreClasses reports whether a target with so many distinct integers has classes, if no loss or task decides that.
func AreClasses(distinct, rows int) bool {
	return distinct <= MaxIntegerClasses && RowsPerClass*distinct <= rows
}

// lossFor returns the type of a target's loss: "number", "class", or "" if it is unknown.
func (r *Fitted) lossFor(name string) string {
	if r.Losses == nil {
		return r.Loss
	}
	for column, loss := range r.Losses {
		if match.SameColumn(column, name) {
			return loss
		}
	}
	return ""
}

// alwaysRegression reports whether the targets are regression targets regardless of their content. For a model with a single output,
// several target columns form one regression target.
func (r *Fitted) alwaysRegression() bool {
	return r.Losses == nil && (r.TargetType == "number" || len(r.Targets) > 1 && r.Loss != "")
}

// mayHaveClasses reports whether the distinct values of the target columns may become their classes.
func (r *Fitted) mayHaveClasses() bool {
	return r.Given.Targets == nil && r.MultiLabel == "" && !r.alwaysRegression()
}

// findTarget decides how each target column and the sample weights are read.
func (r *Fitted) findTarget(ctx context.Context) (err error) {
	if err := r.FindCodes(ctx, r.surveys); err != nil {
		return err
	}
	r.target = target{marks: r.Missing == "drop"}
	for k, name := range r.TargetNames() {
		l := labelColumn{name: name, at: slices.Index(r.Header, name), seen: r.labels[k]}
		switch {
		case r.Given.Targets != nil:
			l = r.givenTarget(k, l.at)
		case r.MultiLabel != "":
			l.separator = r.MultiLabel
			l.seen, err = r.surveyLabels(ctx, l.at)
		default:
			if err = r.findType(&l); err == nil {
				err = r.findTargetMarkers(ctx, &l)
			}
		}
		if err != nil {
			return err
		}
		r.target.columns = append(r.target.columns, l)
	}
	if r.SampleWeight != "" {
		r.target.weight = &labelColumn{name: r.SampleWeight, at: slices.Index(r.Header, r.SampleWeight)}
		err = r.readAsNumber(r.target.weight)
	}
	return err
}

// findType decides whether a target column is for regression or classification.
func (r *Fitted) findType(l *labelColumn) error {
	if r.target.marks && l.seen != nil {
		maps.DeleteFunc(l.seen.Names(), func(name string, _ *column.Tally) bool { return isNoClass([]byte(name)) })
	}
	if !r.alwaysRegression() {
		if number, err := r.isRegression(l); err != nil || !number {
			return err
		}
	}
	return r.readAsNumber(l)
}

func (r *Fitted) readAsNumber(l *labelColumn) error {
	unit, err := r.unit(l.at)
	read := &column.Reading{Comma: r.comma[l.at], Open: r.open[l.at], Unit: unit, Truth: r.surveys[l.at].Kind() == column.Truth, NA: r.marksOf(l.name)}
	l.number = &Column{Name: l.name, Scale: 1, Read: read}
	return err
}

// isRegression reports whether a column is a regression target, judging by the loss and the column's content.
func (r *Fitted) isRegression(l *labelColumn) (bool, error) {
	s, wanted := &r.surveys[l.at], r.lossFor(l.name)
	kind, name := s.Kind(), l.name
	different := len(l.seen.Names())
	parts := s.Parts(r.comma[l.at])
	fewRowsEach := RowsPerClass*different > s.Rows
	continuous := l.seen.Many || fewRowsEach && different > 2 || different > MaxIntegerClasses && rowsPerDecimal*different > s.Rows
	switch {
	case (wanted == "number" || wanted == "" && len(r.Targets) > 1) && (kind == column.Number || kind == column.Truth):
		return true, nil
	case wanted == "number" && different > 2:
		return false, fmt.Errorf("target: column %s has %d categories, such as %s, but the loss is a regression loss (for classification, use sparse_categorical_crossentropy)",
			name, different, r.example(s.Others))
	case kind == column.Text && 2*different > s.Rows:
		return false, fmt.Errorf("target: column %s has %d distinct values in %d rows, such as %s, which is free text rather than class labels", name, different, s.Rows, r.example(s.Others))
	case kind != column.Number, wanted == "" && r.Type(l.at).Categorical:
		return false, nil
	case wanted == "" && (parts.N > 0 || !AreClasses(different, s.Rows)):
		return true, nil
	case wanted == "class" && parts.N > 0 && continuous:
		return false, fmt.Errorf("target: column %s has continuous values such as %s, but the loss is a classification loss (for regression, use mean_squared_error)",
			name, r.example(parts))
	case wanted == "class" && different > MaxIntegerClasses && fewRowsEach && farApart(s.Stats(r.comma[l.at]), different):
		return false, fmt.Errorf("target: column %s has %d distinct numeric values, but the loss is a classification loss (for regression, use mean_squared_error; if they are classes, use labels such as c17)",
			name, different)
	case wanted == "class" && (l.seen.Many || different > MaxIntegerClasses && fewRowsEach):
		r.log.Warn("column %s: %d distinct numeric values are treated as classes; for regression, use the loss mean_squared_error", name, different)
	}
	return false, nil
}

// farApart reports whether integers are too sparse to be class IDs.
func farApart(s *column.Stats, different int) bool { return s.High-s.Low > float64(10*different) }

// normalizeTargets fits the normalization of the regression targets. Binary labels stay 0 and 1.
func (r *Fitted) normalizeTargets(ctx context.Context, usable []int) error {
	if r.Given.Targets != nil {
		return r.checkGivenFloors(ctx, usable)
	}
	for _, l := range r.target.columns {
		if l.number == nil || l.number.Read.Truth || r.lossFor(l.name) == "class" {
			continue
		}
		stats := r.surveys[l.at].Stats(l.number.Read.Comma)
		if stats.N == 0 {
			return fmt.Errorf("column %s: no row has a numeric value", l.name)
		}
		r.log.Detail("target: %s, numeric, from %.6g to %.6g", l.name, stats.Low, stats.High)
		if r.NormalizeTarget != "log" {
			l.number.normalize(r.NormalizeTarget, stats)
			l.number.NonNegative = r.isNonNegative(l.name, stats.Low)
		} else if err := r.normalizeLogarithm(ctx, l, usable); err != nil {
			return err
		}
	}
	return nil
}

// isNonNegative reports whether the options declare a target non-negative, and its lowest value agrees.
func (r *Fitted) isNonNegative(name string, lowest float64) bool {
	isListed := slices.Contains(r.NonNegative, name)
	if isListed && lowest < 0 {
		const text = "non_negative lists the target %s, but a training row has %v, so predictions may be negative too"
		r.log.Warn(text, name, lowest)
	}
	return isListed && lowest >= 0
}

// checkGivenFloors reports the training rows that a model with given targets cannot predict, since they are negative.
// A few of them, such as refunds, leave the expected value positive, and only get a warning.
func (r *Fitted) checkGivenFloors(ctx context.Context, rows []int) error {
	const rowsPerNegative = 20
	for _, l := range r.target.columns {
		if l.number == nil || !l.number.NonNegative || r.Given.Evaluation {
			continue
		}
		values, err := r.values(ctx, rows, featurePlan{at: l.at, read: *l.number.Read})
		if err != nil {
			return err
		}
		all := len(values[0])
		negative := slices.DeleteFunc(values[0], func(v float64) bool { return v >= 0 })
		const reason = "but the model was fitted with non_negative, and predicts at least 0 " +
			"(to learn negative values, train a new model)"
		if n := len(negative); n > 1 && rowsPerNegative*n > all && !numerics.FlooredForks.In(r.Numerics) {
			return fmt.Errorf("%d of %d training rows are negative in %s, %s", n, all, l.name, reason)
		}
		if len(negative) > 0 {
			r.log.Warn("a training row has %v in %s, %s", negative[0], l.name, reason)
		}
	}
	return nil
}

// normalizeLogarithm standardizes the logarithm of a target. Rows in which it is not positive are rejected when they are encoded.
func (r *Fitted) normalizeLogarithm(ctx context.Context, l labelColumn, rows []int) error {
	values, err := r.values(ctx, rows, featurePlan{at: l.at, read: *l.number.Read})
	var stats column.Stats
	for _, v := range values[0] {
		if v > 0 {
			stats.Add(fmath.Log(v))
		}
	}
	l.number.Log = true
	l.number.normalize("standard", &stats)
	return err
}

// findClasses finds the classes of each classification target.
func (r *Fitted) findClasses() (err error) {
	for k := range r.target.columns {
		l := &r.target.columns[k]
		if l.number != nil || l.given != nil {
			continue
		}
		remedy := r.labelRemedy("set missing: drop to skip these rows")
		if l.classes, l.class, err = r.classes(r.log, l.at, l.seen, r.spelling(r.foldsSigns()), remedy); err != nil {
			return err
		}
		l.nameClasses(r.Type(l.at).Classes)
		if !numerics.SeenLabelSpellings.In(r.Numerics) {
			l.given = match.NewClasses(l.classes, 0)
		}
		if r.foldsSigns() {
			l.given.AllowSigns()
		}
	}
	return nil
}

// ClassNames returns the name of each target and its class names, which are nil for a regression target.
func (r *Fitted) ClassNames() (targets []string, classes [][]string) {
	for _, l := range r.target.columns {
		classes = append(classes, l.classes)
	}
	return r.TargetNames(), classes
}

// outOfRange reports whether a column has values out of range for float32.
func outOfRange(s *column.Stats) bool {
	return s.N > 0 && max(math.Abs(s.Low), math.Abs(s.High)) > math.MaxFloat32
}

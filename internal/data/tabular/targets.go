package tabular

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
)

// target describes the labels of a table: one or more class or regression targets.
type target struct {
	columns []labelColumn
	marks   bool // whether NA, ? and similar values mean a missing label rather than a class
}

// labelColumn is a target column.
type labelColumn struct {
	name    string
	at      int            // index in the table
	seen    *column.Survey // distinct values in all training rows; nil if it is known to be a regression target
	number  *Column        // preprocessing of a regression target; nil for classes
	classes []string       // class names, set by findClasses
	class   map[string]int // class ID of each spelling
}

// errNoTarget is the error of a row without a label, which cannot be imputed.
var errNoTarget = fmt.Errorf("%w in the target column", column.ErrMissing)

func (t *target) width() int { return len(t.columns) }

// numbers returns the preprocessing of the regression targets.
func (t *target) numbers() (all []Column) {
	for _, l := range t.columns {
		if l.number != nil {
			all = append(all, *l.number)
		}
	}
	return all
}

// encode fills y from the fields of a row. Until the classes are known, every label is class 0.
func (t *target) encode(fields [][]byte, y []float32) error {
	for k := range t.columns {
		l := &t.columns[k]
		if err := l.encode(fields[l.at], t.marks, &y[k]); err != nil {
			return fmt.Errorf("column %s: %w", l.name, err)
		}
	}
	return nil
}

func (l *labelColumn) encode(field []byte, marks bool, y *float32) (err error) {
	if l.number != nil {
		v, _, err := l.number.Read.Number(field)
		if errors.Is(err, column.ErrMissing) {
			return errNoTarget
		}
		if err == nil {
			*y, err = l.number.normalized(v, field)
		}
		return err
	}
	name := column.Trim(field)
	if len(name) == 0 || marks && isNoClass(name) {
		return errNoTarget
	}
	class, known := l.class[string(name)]
	if !known && l.class != nil {
		return fmt.Errorf("unknown class %q (expected one of %s)", column.Short(name), diag.List(l.classes))
	}
	*y = float32(class)
	return nil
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

// alwaysRegression reports whether a column is a regression target regardless of its content. For a model with a single output, several
// target columns form one regression target.
func (r *Fitted) alwaysRegression(name string) bool {
	if r.Losses != nil {
		return false
	}
	return r.TargetType == "number" || len(r.Targets) > 1 && r.Loss != ""
}

// findTarget decides whether each target column is for regression or classification.
func (r *Fitted) findTarget() error {
	r.target = target{marks: r.Missing == "drop"}
	for k, name := range r.TargetNames() {
		l := labelColumn{name: name, at: slices.Index(r.Header, name), seen: r.labels[k]}
		if r.target.marks && l.seen != nil {
			maps.DeleteFunc(l.seen.Names(), func(name string, _ *column.Tally) bool { return isNoClass([]byte(name)) })
		}
		number := r.alwaysRegression(name)
		if !number {
			var err error
			if number, err = r.isRegression(&l); err != nil {
				return err
			}
		}
		if number {
			unit, err := r.unit(l.at)
			if err != nil {
				return err
			}
			read := &column.Reading{Comma: r.comma[l.at], Open: r.open[l.at], Unit: unit, Truth: r.surveys[l.at].Kind() == column.Truth, NA: r.marksOf(name)}
			l.number = &Column{Name: name, Scale: 1, Read: read}
		}
		r.target.columns = append(r.target.columns, l)
	}
	return nil
}

// isRegression reports whether a column is a regression target, judging by the loss and the column's content.
func (r *Fitted) isRegression(l *labelColumn) (bool, error) {
	s, loss := &r.surveys[l.at], r.lossFor(l.name)
	kind, name := s.Kind(), l.name
	different := len(l.seen.Names())
	parts := s.Parts(r.comma[l.at])
	switch {
	case loss == "number" && (kind == column.Number || kind == column.Truth):
		return true, nil
	case loss == "" && len(r.Targets) > 1 && (kind == column.Number || kind == column.Truth):
		return true, nil
	case loss == "number" && different > 2:
		return false, fmt.Errorf("target: column %s has %d categories, such as %s, but the loss is a regression loss (for classification, use sparse_categorical_crossentropy)",
			name, different, r.example(s.Others))
	case kind == column.Text && 2*different > s.Rows:
		return false, fmt.Errorf("target: column %s has %d distinct values in %d rows, such as %s, which is free text rather than class labels", name, different, s.Rows, r.example(s.Others))
	case kind != column.Number:
		return false, nil
	case loss == "" && (parts.N > 0 || different > MaxIntegerClasses || RowsPerClass*different > s.Rows):
		return true, nil
	case loss == "class" && parts.N > 0 && (l.seen.Many || RowsPerClass*different > s.Rows && different > 2 || different > MaxIntegerClasses && rowsPerDecimal*different > s.Rows):
		return false, fmt.Errorf("target: column %s has continuous values such as %s, but the loss is a classification loss (for regression, use mean_squared_error)",
			name, r.example(parts))
	case loss == "class" && different > MaxIntegerClasses && RowsPerClass*different > s.Rows && farApart(s.Stats(r.comma[l.at]), different):
		return false, fmt.Errorf("target: column %s has %d distinct numeric values, but the loss is a classification loss (for regression, use mean_squared_error; if they are classes, use labels such as c17)",
			name, different)
	case loss == "class" && (l.seen.Many || different > MaxIntegerClasses && RowsPerClass*different > s.Rows):
		r.log.Warn("column %s: %d distinct numeric values are treated as classes; for regression, use the loss mean_squared_error", name, different)
	}
	return false, nil
}

// farApart reports whether integers are too sparse to be class IDs.
func farApart(s *column.Stats, different int) bool { return s.High-s.Low > float64(10*different) }

// normalizeTargets fits the normalization of the regression targets. Binary labels stay 0 and 1.
func (r *Fitted) normalizeTargets() error {
	for _, l := range r.target.columns {
		if l.number == nil || l.number.Read.Truth || r.lossFor(l.name) == "class" {
			continue
		}
		stats := r.surveys[l.at].Stats(l.number.Read.Comma)
		if stats.N == 0 {
			return fmt.Errorf("column %s: no row has a numeric value", l.name)
		}
		l.number.normalize(r.NormalizeTarget, stats)
		r.log.Note("target: %s, numeric, from %.6g to %.6g", l.name, stats.Low, stats.High)
	}
	return nil
}

// findClasses finds the classes of each classification target.
func (r *Fitted) findClasses() (err error) {
	for k := range r.target.columns {
		l := &r.target.columns[k]
		if l.number != nil {
			continue
		}
		if l.classes, l.class, err = r.classes(r.log, l.at, l.seen, "set missing: drop to skip these rows"); err != nil {
			return err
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

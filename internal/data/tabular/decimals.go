package tabular

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
)

// findDecimals decides for each column whether its decimal separator is a comma, so that 1.234 is not read as 1234. The declared
// separator ("point", "comma" or "auto") takes precedence, then the column's values, then the other columns. open reports the
// columns in which no row shows the separator.
func (g Table) findDecimals(surveys []column.Survey, declared string) (comma, open []bool, err error) {
	comma, open = make([]bool, len(surveys)), make([]bool, len(surveys))
	points, commas := decimalSigns(surveys)
	var errs []error
	for i := range surveys {
		s := &surveys[i]
		point, withComma := s.Seen(column.Point), s.Seen(column.Comma)
		either := eitherSign(s)
		switch {
		case declared != "auto":
			comma[i] = declared == "comma"
		case s.Kind() != column.Number:
		case point.N > 0 && withComma.N > 0:
			errs = append(errs, fmt.Errorf("column %s has both decimal points (%s) and decimal commas (%s); set decimal: point or decimal: comma (rows with the other separator are then invalid)",
				g.Header[i], g.example(point), g.example(withComma)))
		case point.N+withComma.N > 0:
			comma[i] = withComma.N > 0
		case either.N == 0:
			open[i] = true
		case points > 0 && commas == 0, commas > 0 && points == 0:
			comma[i] = commas > 0
		case g.writtenByProgram(s):
		default:
			errs = append(errs, fmt.Errorf("%w (set decimal: point or decimal: comma)", g.ambiguous(i, either)))
		}
	}
	return comma, open, errors.Join(errs...)
}

// decimalSigns counts the columns that have decimal points and those that have decimal commas.
func decimalSigns(surveys []column.Survey) (points, commas int) {
	for i := range surveys {
		if surveys[i].Seen(column.Point).N > 0 {
			points++
		} else if surveys[i].Seen(column.Comma).N > 0 {
			commas++
		}
	}
	return points, commas
}

// eitherSign returns the ambiguous values, such as 1.234 and 1,234.
func eitherSign(s *column.Survey) column.Tally {
	if t := s.Seen(column.PointOrGroup); t.N > 0 {
		return t
	}
	return s.Seen(column.CommaOrGroup)
}

// writtenByProgram reports whether all values of a column look like 1.234 in a comma-separated file, which is how software writes
// numbers with three decimals.
func (g Table) writtenByProgram(s *column.Survey) bool {
	return s.Seen(column.CommaOrGroup).N == 0 && s.Seen(column.Whole).N == 0 && g.Commas
}

func (g Table) ambiguous(at int, t column.Tally) error {
	return fmt.Errorf("column %s: %s is ambiguous: %w", g.Header[at], g.example(t), ErrAmbiguousNumber)
}

// AdaptDecimals adapts fitted columns to the rows of another file, which may use a different decimal separator. declared is
// "point", "comma" or "auto". If the separator is ambiguous, the error ends with remedy, which tells the user how to declare it.
func (g Table) AdaptDecimals(ctx context.Context, rows []int, columns []Column, declared, remedy string) ([]Column, error) {
	isNumber := func(c Column) bool {
		return len(c.Names) == 0 && c.Read != nil && !c.Read.Truth && !c.Read.Absent && c.Read.Date == ""
	}
	if !slices.ContainsFunc(columns, isNumber) {
		return columns, nil
	}
	own := split.Permutation(0, 0, g.OwnColumns()) // the parts of nested columns have decimal points
	surveys, err := g.survey(ctx, rows, own, func(int) column.Survey { return column.Survey{} })
	if err != nil {
		return nil, err
	}
	points, commas := decimalSigns(surveys)
	columns = slices.Clone(columns)
	var errs []error
	header := match.NewHeader(g.Header)
	for k, c := range columns {
		at := header.Find(c.Name)
		if at < 0 || at >= len(own) || !isNumber(c) {
			continue
		}
		s, read := &surveys[at], *c.Read
		point, comma, either := s.Seen(column.Point).N, s.Seen(column.Comma).N, eitherSign(s)
		read.Open = false
		switch {
		case declared != "auto":
			read.Comma = declared == "comma"
		case point > 0 && comma > 0: // rows that differ from the training set are invalid
		case point+comma > 0:
			read.Comma = comma > 0
		case points > 0 && commas == 0, commas > 0 && points == 0:
			read.Comma = commas > 0
		case either.N == 0: // the encoder reports later ambiguous values, unless the delimiter fits the training set
			read.Open = c.Read.Open || read.Comma == g.Commas
		case !c.Read.Open && g.fits(s, read.Comma):
		default:
			errs = append(errs, fmt.Errorf("%w, and the training set does not resolve the ambiguity (%s)", g.ambiguous(at, either), remedy))
		}
		columns[k].Read = &read
	}
	return columns, errors.Join(errs...)
}

// fits reports whether the field delimiter is consistent with the decimal separator of the training set: semicolon-separated files
// tend to have decimal commas, and comma-separated files decimal points.
func (g Table) fits(s *column.Survey, comma bool) bool {
	if comma {
		return !g.Commas || s.Seen(column.PointOrGroup).N == 0
	}
	return g.Commas || s.Seen(column.CommaOrGroup).N == 0
}

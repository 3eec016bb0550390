package tabular

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
)

// This file reads the columns of a batch that hold numbers. Text is the definition: only an ordinary number is taken as
// it is, and any other is printed and treated like a field of a text file.

// A surveyor adds the columns of batches to surveys.
type surveyor struct {
	occurrences []columnar.Occurrence
	byRow       []float64
}

// add adds a column with the given rows. Unless asText is set, [column.Survey.Distinct] may miss fractions.
func (w *surveyor) add(s *column.Survey, c *columnar.Column, rows []int, asText bool) {
	fractions := 0
	if c.Numbers != nil && !asText && !s.Exact && !s.Opaque {
		fractions = s.AddFractions(w.numbersByRow(c), func(i int) (int, []byte) { return rows[i], c.Field(i) })
	}
	if fractions == len(rows) {
		return
	}
	w.occurrences = c.Occurrences(w.occurrences)
	for k, o := range w.occurrences {
		if o.Count > 0 && (fractions == 0 || !column.IsFraction(c.Numbers[k])) {
			s.AddCopies(rows[o.First], c.Value(k), int(o.Count))
		}
	}
}

// numbersByRow returns the number in each row of a column.
func (w *surveyor) numbersByRow(c *columnar.Column) []float64 {
	if len(c.Numbers) == len(c.Index) {
		return c.Numbers
	}
	w.byRow = resized(w.byRow, len(c.Index))
	for i, k := range c.Index {
		w.byRow[i] = c.Numbers[k]
	}
	return w.byRow
}

// markers holds the missing-value markers of a column that are numbers.
type markers []float64

func markersOf(marks column.Marks) (all markers) {
	for _, mark := range marks {
		if n, ok := column.Parse([]byte(mark)); ok && n.Unit == "" {
			all = append(all, n.Value(false))
		}
	}
	return all
}

// isMissing reports whether a number of a column stands for an empty field or a marker.
func (m markers) isMissing(v float64) bool { return math.IsNaN(v) || slices.Contains(m, v) }

// blank replaces the markers among some numbers by NaN.
func (m markers) blank(numbers []float64) {
	for k := 0; len(m) > 0 && k < len(numbers); k++ {
		if m.isMissing(numbers[k]) {
			numbers[k] = math.NaN()
		}
	}
}

// keepsNumbers reports whether r reads the text of a number as that number, unless it is a marker.
func keepsNumbers(r *column.Reading) bool { return !r.Comma && !r.Truth && !r.Absent && r.Date == "" }

// markInvalid sets invalid[i] for each row i of a column whose field the feature does not accept.
func (p *featurePlan) markInvalid(invalid []bool, c *columnar.Column) {
	if c.Numbers == nil || !keepsNumbers(&p.read) {
		c.Mark(invalid, func(value []byte) bool { return !p.accepts(value) })
		return
	}
	marks := markersOf(p.read.NA)
	c.MarkValues(invalid, func(k int) bool {
		v := c.Numbers[k]
		return (marks.isMissing(v) || math.Abs(v) > math.MaxFloat32) && !p.accepts(c.Value(k))
	})
}

// takesNumbers reports whether encodeNumbers can encode a feature.
func (c *Column) takesNumbers() bool {
	return c.Read != nil && len(c.Names) == 0 && (keepsNumbers(c.Read) || c.Read.Absent)
}

// encodeNumbers stores the feature of each number in dst, or NaN if it is invalid or doubtful. missing is the result
// for an empty field.
func (c *Column) encodeNumbers(dst []float32, numbers []float64, missing float32) {
	marks := markersOf(c.Read.NA)
	low, high := c.linearRange()
	for k, v := range numbers {
		if low <= v && v <= high && marks == nil { // fast path
			dst[k] = float32((v - c.Center) / c.Scale)
			continue
		}
		if marks.isMissing(v) {
			dst[k] = missing
			continue
		}
		if c.Read.Absent {
			v = 0
		}
		x, err := c.normalized(v, nil)
		if err != nil || c.isFar(v) {
			x = float32(math.NaN())
		}
		dst[k] = x
	}
}

// linearRange returns a range, which may be empty, whose numbers are valid and are only centered and scaled.
func (c *Column) linearRange() (low, high float64) {
	isValid := func(v float64) bool {
		_, err := c.normalized(v, nil)
		return err == nil
	}
	isCurved := c.Log || c.Log1p || c.Asinh || c.Limits != nil
	if c.Seen == nil || isCurved || c.Read.Absent || !isValid(c.Seen.Low) || !isValid(c.Seen.High) {
		return 1, 0
	}
	return c.Seen.Low, c.Seen.High
}

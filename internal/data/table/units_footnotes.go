package table

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// This file finds rows that are not samples: a row of units below the header, and footnotes below the table. Totals are handled
// in totals.go.

// isNumber reports whether a field is written as a number, with a decimal point or comma.
func isNumber(b []byte) bool {
	_, ok := number(b)
	return ok
}

func number(b []byte) (float64, bool) {
	s := string(bytes.TrimSpace(b))
	if s == "" || strings.IndexByte("0123456789+-.,", s[0]) < 0 { // NaN and infinities
		return 0, false
	}
	v, err := strconv.ParseFloat(s, 64)
	if err != nil && strings.Count(s, ",") == 1 {
		v, err = strconv.ParseFloat(strings.Replace(s, ",", ".", 1), 64)
	}
	return v, err == nil
}

// hasUnits reports whether the row after the header holds units: each of its non-empty fields is either a plausible unit in a
// numeric column, or in brackets.
func (l *layout) hasUnits() bool {
	body := l.body()
	if l.header < 0 || len(body) < 3 || len(body[0].fields) != l.width {
		return false
	}
	units, brackets, dashes := 0, 0, 0
	for i, unit := range body[0].fields {
		if unit = bytes.TrimSpace(unit); len(unit) == 0 {
			continue
		}
		bracketed := unit[0] == '[' && unit[len(unit)-1] == ']' || unit[0] == '(' && unit[len(unit)-1] == ')'
		if bracketed {
			brackets++
		}
		switch numbers, others := l.count(body[1:], i); {
		case numbers > 0 && numbers >= 4*others && isUnit(string(unit)):
			units++
		case string(unit) == "-": // dimensionless
			dashes++
		case !bracketed:
			return false
		}
	}
	return units > 0 || dashes > 0 || brackets == l.width
}

// looksLikeValues reports whether the header has a number above every numeric column.
func (l *layout) looksLikeValues() bool {
	numeric := 0
	for i, name := range l.rows[l.header].fields[:min(l.width, len(l.rows[l.header].fields))] {
		if numbers, others := l.count(l.body(), i); numbers > others {
			if !isNumber(name) {
				return false
			}
			numeric++
		}
	}
	return numeric > 0
}

// count returns the number of numeric and non-numeric fields in a column.
func (l *layout) count(rows []headRow, column int) (numbers, others int) {
	for _, r := range rows {
		switch {
		case len(r.fields) != l.width || isEmpty(r.fields[column]):
		case isNumber(r.fields[column]):
			numbers++
		default:
			others++
		}
	}
	return numbers, others
}

// noUnits lists missing-value markers and similar words that are not units, in lower case.
var noUnits = strings.Fields("na n/a nan null nil none ? - -- . missing unknown inf true false yes no x")

// isUnit reports whether a field in a numeric column may be its unit.
func isUnit(s string) bool {
	const longest = 16
	return len(s) <= longest && !isNumber([]byte(s)) && s[0] != '#' && !slices.Contains(noUnits, strings.ToLower(s))
}

const (
	maxFootnotes  = 5     // lines; any more are probably incomplete rows
	footnoteMarks = " (`" // a footnote contains one of these characters
)

// dropFootnotes removes trailing malformed rows that are footnotes: they have a single field, or are in parentheses, such as (60
// rows). at holds the offsets of the malformed rows.
func (t *Table) dropFootnotes(at []int) {
	n, notes := len(t.gaps), t.notes
	for ; n > 0 && n <= len(at) && int(t.gaps[n-1]) == len(t.starts) && t.width > 1; n-- {
		row, _ := line(t.text[at[n-1]:])
		fields, _, err := t.format.split(row, nil)
		if bracketed := len(row) > 0 && row[0] == '(' && row[len(row)-1] == ')'; !bracketed && (err != nil || filled(fields) != 1 || !bytes.ContainsAny(fields[0], footnoteMarks)) {
			break
		}
		t.notes = append(t.notes, diag.Note{Warning: true, Skipped: 1, Text: fmt.Sprintf("line %d below the table is skipped: %q", t.broken[n-1].Line, short(row))})
	}
	if len(t.gaps)-n > maxFootnotes {
		t.notes = notes
		return
	}
	t.gaps, t.broken = t.gaps[:n], t.broken[:min(n, len(t.broken))]
}

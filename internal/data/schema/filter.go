package schema

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
)

// A Filter keeps the rows that meet all of its conditions. A condition on the key of a list of objects removes the
// entries in which that key has another value, and removes the row only if no entry remains.
type Filter []Condition

// A Condition is FIELD=VALUE. VALUE is a single value, several values that are separated by commas, or anyValue.
type Condition struct {
	Field  string
	values []string // nil for anyValue

	ignoresCase bool // also that of codes

	column int    // of the field, after Filter.In
	key    string // within that column, or ""
}

const anyValue = "*"

// NotSelected is the reason for leaving out a row that a filter does not keep.
const NotSelected = "rows that where does not select"

// ParseFilter parses conditions that are separated by semicolons, for a numerics version.
// An empty text has no conditions.
func ParseFilter(text string, version int) (f Filter, err error) {
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ';' }) {
		name, value, found := strings.Cut(part, "=")
		c := Condition{Field: strings.TrimSpace(name), ignoresCase: numerics.MergedSpellings.In(version)}
		if !found || c.Field == "" || strings.ContainsAny(c.Field[len(c.Field)-1:], "!<>") || strings.HasPrefix(value, "=") {
			return nil, fmt.Errorf("%q is not a condition (want COLUMN=VALUE, such as label=1 or rating=4,5)", strings.TrimSpace(part))
		}
		if value = strings.TrimSpace(value); value != anyValue {
			c.values = []string{value} // which may itself have a comma
			for one := range strings.SplitSeq(value, ",") {
				c.values = append(c.values, strings.TrimSpace(one))
			}
		}
		f = append(f, c)
	}
	return f, nil
}

// Names reports whether the filter has a condition on a column.
func (f Filter) Names(column string) bool {
	return slices.ContainsFunc(f, func(c Condition) bool { return match.SameColumn(c.Field, column) })
}

// Rejects reports whether the filter keeps no row that has a value in a column.
func (f Filter) Rejects(column, value string) bool {
	return slices.ContainsFunc(f, func(c Condition) bool {
		return match.Column([]string{column}, c.Field) == 0 && !c.accepts([]byte(value))
	})
}

// Reads reports whether the filter has a condition on a column, or on a key in it.
func (f Filter) Reads(column string) bool {
	return f.Names(column) || slices.ContainsFunc(f, func(c Condition) bool {
		dot := strings.LastIndex(c.Field, ".")
		return dot > 0 && match.SameColumn(c.Field[:dot], column)
	})
}

// In binds the filter to the columns of a table, and records the filter's fields in usage. If lenient is set, the
// filter was written for another table, and a condition on a missing column is dropped with a note instead of being an
// error.
func (f Filter) In(header []string, lenient bool, usage *Usage, log *diag.Log) (own Filter, err error) {
	for _, c := range f {
		name := c.Field
		if dot := strings.LastIndex(name, "."); dot > 0 && match.Column(header, name) < 0 {
			name, c.key = name[:dot], name[dot+1:]
		}
		switch c.column = match.Column(header, name); {
		case c.column >= 0:
			own = append(own, c)
			usage.Assign(Selector, strings.TrimSuffix(header[c.column]+"."+c.key, "."))
		case lenient:
			log.Note(noColumn+"%s"+notApplied, name)
		default:
			return nil, fmt.Errorf("where: there is no column %q (expected one of %s)", name, diag.List(header))
		}
	}
	return own, nil
}

// CheckKeys looks for the keys that the conditions name in the n rows of a table. The filter must be a result of [Filter.In]. A key that no
// entry of a column has is probably mistyped, since its condition would keep every entry. It is recorded in usage.
func (f Filter) CheckKeys(header []string, n int, row func(i int, dst [][]byte) ([][]byte, error), usage *Usage) error {
	for _, c := range f {
		keys := map[string]bool{}
		for i := 0; i < n && c.key != "" && !keys[c.key]; i++ {
			fields, err := row(i, nil)
			if err != nil {
				return err
			}
			entries, _ := entriesOf(fields[c.column])
			for _, entry := range entries {
				for key := range objectOf(entry) {
					keys[key] = true
				}
			}
		}
		if c.key != "" && !keys[c.key] {
			usage.field(header[c.column] + "." + c.key).Problem = fmt.Sprintf("where: no entry of column %s has the key %q (expected one of %s)",
				header[c.column], c.key, diag.List(slices.Sorted(maps.Keys(keys))))
		}
	}
	return nil
}

const noColumn, notApplied = "where: there is no column ", ", so its condition is not applied"

// MissingColumn returns the column of a condition that a note of [Filter.In] has dropped.
func MissingColumn(note string) (name string, ok bool) {
	_, name, _ = strings.Cut(note, noColumn)
	return strings.CutSuffix(name, notApplied)
}

func (c Condition) accepts(field []byte) bool {
	value := textOf(field)
	isSpelling := func(wanted string) bool {
		return same(wanted, value) && (c.ignoresCase || !areOtherCodes(wanted, value))
	}
	return c.values == nil || slices.Contains(c.values, value) || slices.ContainsFunc(c.values, isSpelling)
}

// areOtherCodes reports whether two spellings of a category differ in a case that has a meaning, as AA and aa do.
func areOtherCodes(a, b string) bool {
	_, isTruth := column.ParseTruth([]byte(a))
	_, err := strconv.ParseFloat(a, 64)
	isName := !isTruth && err != nil
	isCode := match.IsCode(a) || match.IsCode(b) || utf8.RuneCountInString(a) == 1
	return isName && isCode && match.Letters(a) != match.Letters(b)
}

// MayAccept reports whether a value of the condition lies between two bounds, as a number or as a text.
func (c Condition) MayAccept(low, high string) bool {
	isBetween := func(value string) bool {
		v, err := strconv.ParseFloat(value, 64)
		least, lowErr := strconv.ParseFloat(low, 64)
		greatest, highErr := strconv.ParseFloat(high, 64)
		areNumbers := err == nil && lowErr == nil && highErr == nil
		return value == "" || low <= value && value <= high || areNumbers && least <= v && v <= greatest
	}
	return c.accepts([]byte(low)) || c.accepts([]byte(high)) || slices.ContainsFunc(c.values, isBetween)
}

// Apply reports whether a row is kept, and removes the list entries that don't match from its fields. The filter must
// be a result of [Filter.In].
func (f Filter) Apply(fields [][]byte) (kept bool) {
	for _, c := range f {
		if c.key == "" {
			kept = c.accepts(fields[c.column])
		} else {
			fields[c.column], kept = c.prune(fields[c.column])
		}
		if !kept {
			return false
		}
	}
	return true
}

// Columns returns the indices of the fields that Apply reads.
func (f Filter) Columns() (all []int) {
	for _, c := range f {
		all = append(all, c.column)
	}
	return all
}

// Prunes reports whether Apply may change the fields of a row.
func (f Filter) Prunes() bool {
	return slices.ContainsFunc(f, func(c Condition) bool { return c.key != "" })
}

// prune applies a condition on a key to the field of its column.
func (c Condition) prune(field []byte) (_ []byte, kept bool) {
	entries, isList := entriesOf(field)
	if !isList && entries != nil {
		return field, c.accepts(objectOf(entries[0])[c.key])
	}
	var rest [][]byte
	for _, entry := range entries {
		if value, has := objectOf(entry)[c.key]; !has || c.accepts(value) {
			rest = append(rest, entry)
		}
	}
	if len(rest) == len(entries) {
		return field, true
	}
	return fmt.Appendf(nil, "[%s]", bytes.Join(rest, []byte(","))), rest != nil
}

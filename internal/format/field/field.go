// Package field reports invalid configuration fields. An error names the field, its value and the allowed values. The
// Validate methods of layers, optimizers and datasets return these errors, joined by errors.Join, and package job adds the
// file and the line.
package field

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Error describes a field that is missing or has an invalid value.
type Error struct {
	Field string // path below the section that was checked, such as "units" or "learning_rate.alpha"
	Value any    // the value seen; nil if the field is missing
	Want  string // the values allowed, such as "at least 1"
}

// Error returns "units: 0 is not allowed (want at least 1)".
func (e *Error) Error() string { return e.Field + ": " + e.Problem() }

// Problem is Error without the name of the field.
func (e *Error) Problem() string {
	if e.Value == nil {
		return "missing (want " + e.Want + ")"
	}
	return show(reflect.ValueOf(e.Value)) + " is not allowed (want " + e.Want + ")"
}

// show formats a value as in a job file.
func show(v reflect.Value) string {
	switch v.Kind() {
	case reflect.String:
		if s := v.String(); len(s) > 100 {
			return fmt.Sprintf("%q… (%d bytes)", strings.ToValidUTF8(s[:50], ""), len(s))
		}
		return fmt.Sprintf("%q", v)
	case reflect.Slice, reflect.Array:
		items := make([]string, v.Len())
		for i := range items {
			items[i] = show(v.Index(i))
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	return fmt.Sprint(v)
}

// Check returns an Error unless ok. want is a format for args.
func Check(ok bool, name string, value any, want string, args ...any) error {
	if ok {
		return nil
	}
	return &Error{name, value, fmt.Sprintf(want, args...)}
}

// Missing returns the Error for a missing required field.
func Missing(name, want string, args ...any) error {
	return &Error{name, nil, fmt.Sprintf(want, args...)}
}

// Given returns an Error if a required string field is empty.
func Given(name, value, want string) error {
	if value != "" {
		return nil
	}
	return Missing(name, "%s", want)
}

// Number is a type that AtLeast and Between compare.
type Number interface {
	~int | ~uint8 | ~uint64 | ~float64
}

// AtLeast returns an Error if value is below least or is NaN.
func AtLeast[T Number](name string, value, least T) error {
	return Check(value >= least, name, value, "at least %v", least)
}

// Between returns an Error if value is not in [low, high].
func Between[T Number](name string, value, low, high T) error {
	return Check(value >= low && value <= high, name, value, "%v to %v", low, high)
}

// OneOf returns an Error if value is not in allowed. The error suggests a correction if value looks misspelled.
func OneOf(name, value string, allowed ...string) error {
	if slices.Contains(allowed, value) {
		return nil
	}
	return &Error{name, value, Options(value, allowed)}
}

// Within prefixes the field of each Error in err with the name of the enclosing field: "l2" becomes
// "kernel_regularizer.l2".
func Within(name string, err error) error {
	all := List(err)
	for i, one := range all {
		if e, ok := one.(*Error); ok {
			all[i] = &Error{name + "." + e.Field, e.Value, e.Want}
		}
	}
	return errors.Join(all...)
}

// List flattens errors joined by errors.Join. It returns nil if err is nil.
func List(err error) []error {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var all []error
	for _, e := range joined.Unwrap() {
		all = append(all, List(e)...)
	}
	return all
}

// FirstFew lists the first few names, and counts the others.
func FirstFew(names []string) string {
	const limit = 6
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}

// Either  lists names in their order: "a, b or c".
func Either(names []string) string {
	if len(names) < 2 {
		return cmp.Or(strings.Join(names, ""), "nothing")
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

// Options is like Either, and appends "did you mean …?" if one of names is close to name.
func Options(name string, names []string) string {
	if near := Nearest(name, names); near != "" {
		return Either(names) + "; did you mean " + near + "?"
	}
	return Either(names)
}

// Nearest returns the element of names with the smallest edit distance to name, if that is at most max(1, len(name)/3).
// Otherwise it returns the first element that starts with name, or "".
func Nearest(name string, names []string) string {
	best, least := "", 1+max(1, len(name)/3)
	for _, candidate := range names {
		if d := distance(strings.ToLower(name), candidate); d < least {
			best, least = candidate, d
		}
	}
	if best == "" && len(name) >= 3 {
		if i := slices.IndexFunc(names, func(s string) bool { return strings.HasPrefix(s, name) }); i >= 0 {
			best = names[i]
		}
	}
	return best
}

// distance returns the optimal string alignment distance: the number of byte insertions, deletions, substitutions and
// adjacent transpositions that turn a into b.
func distance(a, b string) int {
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		before, last, row = last, row, before
		row[0] = i
		for j := 1; j <= len(b); j++ {
			if a[i-1] == b[j-1] {
				row[j] = last[j-1]
			} else {
				row[j] = min(last[j], row[j-1], last[j-1]) + 1
			}
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
	}
	return row[len(b)]
}

// Package nested spreads the nested values of a table's column over several columns, its parts. A vector, which is a
// list of numbers, has a part for each element, and a JSON object has the parts of each of its keys:
//
//	user: {"age": 41, "home": {"zip": "89073"}, "taste": [0.5, 2]}
//	  ─►  user.age: 41   user.home.zip: 89073   user.taste.0: 0.5   user.taste.1: 2
package nested

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/pyliteral"
)

// The limits on a [Shape].
const (
	MaxParts = 1 << 12
	maxDepth = 8
)

// A Shape describes the values of a column, or of a key. A value without Len and Keys is a single part.
type Shape struct {
	Name string  `json:"name"`
	Len  int     `json:"len,omitempty"`  // of a vector
	Keys []Shape `json:"keys,omitempty"` // of an object
}

// Width returns the number of parts.
func (s *Shape) Width() (n int) {
	for i := range s.Keys {
		n += s.Keys[i].Width()
	}
	return max(1, n, s.Len)
}

// Validate checks a decoded shape.
func (s *Shape) Validate() error {
	for i := range s.Keys {
		if err := s.Keys[i].Validate(); err != nil {
			return err
		}
	}
	if s.Len < 0 || s.Len > 0 && len(s.Keys) > 0 || s.Width() > MaxParts {
		return fmt.Errorf("%q has %d elements and %d keys, want either, with at most %d parts",
			column.Short([]byte(s.Name)), s.Len, len(s.Keys), MaxParts)
	}
	return nil
}

// Parts returns the names of the parts.
func (s *Shape) Parts() (names []string) {
	for i := range s.Len {
		names = append(names, s.Name+"."+strconv.Itoa(i))
	}
	for i := range s.Keys {
		for _, name := range s.Keys[i].Parts() {
			names = append(names, s.Name+"."+name)
		}
	}
	if names == nil {
		return []string{s.Name}
	}
	return names
}

// Elements returns the names of those parts that are elements of vectors.
func (s *Shape) Elements() (names []string) {
	if s.Len > 0 {
		return s.Parts()
	}
	for i := range s.Keys {
		for _, name := range s.Keys[i].Elements() {
			names = append(names, s.Name+"."+name)
		}
	}
	return names
}

// String describes the values for the user.
func (s *Shape) String() string {
	if s.Len > 0 {
		return fmt.Sprintf("lists of %d numbers", s.Len)
	}
	return fmt.Sprintf("objects with %d values", s.Width())
}

// Append appends the field of each part of a value. All are empty for a missing value. For a value of another shape,
// they hold a text that is no number.
func (s *Shape) Append(dst [][]byte, value []byte) [][]byte {
	value = column.Trim(value)
	switch {
	case s.Len == 0 && len(s.Keys) == 0:
		return append(dst, scalar(value))
	case isAbsent(value):
		value = nil
	case s.Len > 0:
		all, n := appendVector(dst, value)
		if n == s.Len {
			return all
		}
		if n > 0 {
			value = fmt.Appendf(nil, "a list of %d instead of %d numbers", n, s.Len)
		}
	default:
		if keys := objectOf(value); keys != nil {
			for i := range s.Keys {
				dst = s.Keys[i].Append(dst, keys[s.Keys[i].Name])
			}
			return dst
		}
	}
	for range s.Width() {
		dst = append(dst, value)
	}
	return dst
}

// isAbsent reports whether a value stands for a missing vector or object.
func isAbsent(value []byte) bool { return column.IsMissing(value) || string(value) == "[]" }

// objectOf returns the members of a JSON object or of a dictionary that Python has printed, or nil for any other value.
func objectOf(value []byte) (keys map[string]json.RawMessage) {
	if !bytes.HasPrefix(value, []byte{'{'}) {
		return nil
	}
	if json.Unmarshal(value, &keys) != nil && json.Unmarshal(pyliteral.ToJSON(string(value)), &keys) != nil {
		return nil
	}
	return keys
}

// scalar converts a JSON value to a field.
func scalar(value []byte) []byte {
	var text string
	switch {
	case len(value) == 0, string(value) == "null":
		return nil
	case value[0] == '"' && json.Unmarshal(value, &text) == nil:
		return []byte(text)
	}
	if n := len(value); n > 4 && value[n-4] == '.' && !bytes.ContainsAny(value[n-3:], "eE]}") {
		return append(value[:n:n], '0') // or 1.234 could be read as 1234
	}
	return value
}

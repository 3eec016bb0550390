package schema

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/pyliteral"
)

// This file decodes the fields of a table, which are plain text or JSON.

// textOf returns a field without the quotes of JSON and without surrounding whitespace.
func textOf(field []byte) string {
	var text string
	if !bytes.HasPrefix(field, []byte(`"`)) || json.Unmarshal(field, &text) != nil {
		return string(column.Trim(field))
	}
	return string(column.Trim([]byte(text)))
}

// same reports whether two values are the same category. 1, 1.0, 1e0, true and yes are the same, but 07 and 7 may be
// different codes.
func same(a, b string) bool {
	x, isTruth := column.ParseTruth([]byte(a))
	y, alsoTruth := column.ParseTruth([]byte(b))
	if isTruth && alsoTruth {
		return x == y
	}
	if strings.ContainsAny(a+b, ".eE") {
		x, errA := strconv.ParseFloat(a, 64)
		y, errB := strconv.ParseFloat(b, 64)
		if errA == nil && errB == nil {
			return x == y
		}
	}
	return column.Fold(a) == column.Fold(b)
}

// An object holds the JSON text for each of its keys.
type object map[string]json.RawMessage

// objectOf parses a JSON object. It returns nil for any other value.
func objectOf(text []byte) (o object) {
	if json.Unmarshal(text, &o) != nil {
		return nil
	}
	return o
}

// structure matches the start of an object, or of a list of objects or lists, in JSON or as Python prints it.
var structure = regexp.MustCompile(`^"?\s*(\{\s*\\?["']|\[\s*[\[{])`)

// IsStructured reports whether a field is an object, or a list of objects or lists. It may be truncated.
func IsStructured(field string) bool { return structure.MatchString(field) }

// entriesOf returns the elements of a structured list, or an object as the only entry. The field may spell them in a string, as the cell
// of a CSV file does. For any other value, it returns nil.
func entriesOf(field []byte) (entries []json.RawMessage, isList bool) {
	if !structure.Match(field) {
		return nil, false
	}
	text := []byte(textOf(field))
	if !json.Valid(text) {
		text = pyliteral.ToJSON(string(text))
	}
	if json.Unmarshal(text, &entries) == nil {
		return entries, true
	}
	if objectOf(text) == nil {
		return nil, false
	}
	return []json.RawMessage{text}, false
}

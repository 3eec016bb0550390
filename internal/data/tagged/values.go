package tagged

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/data/pyliteral"
)

// This file decodes the fields of a table. A value is nil, a string, a json.Number, a bool, a []any or a map[string]any.

// decode returns the value of a JSON text, or nil if it is empty or invalid.
func decode(text []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&value) != nil || d.InputOffset() < int64(len(text)) {
		return nil
	}
	return value
}

// structured returns the list or the object that a string spells in JSON or as Python prints it, as in a CSV file from pandas. It returns
// any other value as it is.
func structured(value any) any {
	s, _ := value.(string)
	s = strings.TrimSpace(s)
	if !strings.HasPrefix(s, "[") && !strings.HasPrefix(s, "{") {
		return value
	}
	if inner := decode([]byte(s)); inner != nil {
		return inner
	}
	if inner := decode(pyliteral.ToJSON(s)); inner != nil {
		return inner
	}
	return value
}

// scalar returns the text of a value, without surrounding whitespace.
func scalar(value any) string {
	if value == nil {
		return ""
	}
	return strings.TrimSpace(fmt.Sprint(value))
}

// listOf returns the elements of a list, or the parts of a text between separators.
func listOf(value any, separates func(rune) bool) (all []string) {
	list, isList := value.([]any)
	if !isList {
		return strings.FieldsFunc(scalar(value), separates)
	}
	for _, element := range list {
		all = append(all, scalar(element))
	}
	return all
}

// member returns the value of the first of some keys that an object has, or nil.
func member(object map[string]any, keys ...string) any {
	for _, key := range keys {
		if object[key] != nil {
			return object[key]
		}
	}
	return nil
}

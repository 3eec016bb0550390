package diag

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ErrNested is wrapped by the error for a file that is one nested JSON object, as the exports of many tools are.
var ErrNested = errors.New("the file is one nested JSON object, not a table")

// Nested returns the error for the only record of a file, or nil if none of its values is a JSON object or a list.
func Nested(keys []string, values [][]byte) error {
	object, nested := map[string]json.RawMessage{}, false
	for i, key := range keys {
		object[key] = values[i]
		nested = nested || outline(values[i], 0) != ""
	}
	if !nested {
		return nil
	}
	const levels = 4 // of objects
	return fmt.Errorf("%w: it has %s\nExtract its records into JSON Lines or CSV, with one record per row", ErrNested, outlineKeys(object, levels))
}

// outline shows the keys of a JSON object, or the length and the first entry of a list. It returns "" for any other text.
func outline(value []byte, levels int) string {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	switch {
	case json.Unmarshal(value, &object) == nil && object != nil:
		return outlineKeys(object, levels)
	case json.Unmarshal(value, &list) != nil || len(list) == 0:
		return ""
	}
	return fmt.Sprintf("[%d × %s]", len(list), cmp.Or(outline(list[0], levels), "value"))
}

func outlineKeys(object map[string]json.RawMessage, levels int) string {
	const shown = 8
	var parts []string
	for i, key := range slices.Sorted(maps.Keys(object)) {
		if i == shown || levels == 0 {
			parts = append(parts, "…")
			break
		}
		parts = append(parts, strings.TrimSuffix(Short(key)+": "+outline(object[key], levels-1), ": "))
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

package recipe

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

// structure is the content of an answer that is JSON or calls tools. It is zero for any other answer.
type structure struct {
	values []any    // one object or array, or several calls
	tools  []string // that the values name
	tagged bool     // the values are in toolCall tags
}

// toolCall matches a call in the templates that don't write it as plain JSON.
var toolCall = regexp.MustCompile(`(?s)<tool_call>(.*?)</tool_call>`)

// structureOf parses an answer. Text outside of tagged calls is ignored. Plain JSON must stand alone, as a program needs it.
func structureOf(answer string) (s structure) {
	if calls := toolCall.FindAllStringSubmatch(answer, -1); calls != nil {
		s.tagged, answer = true, ""
		for _, call := range calls {
			answer += call[1]
		}
	}
	if answer = strings.TrimSpace(answer); !strings.HasPrefix(answer, "{") && !strings.HasPrefix(answer, "[") {
		return structure{}
	}
	decoder := json.NewDecoder(strings.NewReader(answer))
	decoder.UseNumber()
	for {
		var v any
		err := decoder.Decode(&v)
		if errors.Is(err, io.EOF) && len(s.values) <= max(1, len(s.tools)) {
			return s
		}
		if err != nil {
			return structure{}
		}
		s.values = append(s.values, v)
		s.tools = append(s.tools, toolsIn(v, s.tagged)...)
	}
}

// toolsIn returns the names of the tools in a call or a list of calls. Without tags or arguments, a name may be that of anything.
func toolsIn(v any, tagged bool) (names []string) {
	switch v := v.(type) {
	case []any:
		for _, call := range v {
			names = append(names, toolsIn(call, tagged)...)
		}
	case map[string]any:
		if name, ok := v["name"].(string); ok && (tagged || v["arguments"] != nil || v["parameters"] != nil) {
			return []string{name}
		}
		if name, ok := v["tool"].(string); ok {
			return []string{name}
		}
		return toolsIn(v["function"], tagged)
	}
	return names
}

// calls returns the JSON values of s or, if its only value is a list of calls, the elements of that list.
func (s structure) calls() []any {
	if list, ok := s.values[0].([]any); ok && len(s.values) == 1 && len(list) == len(s.tools) {
		return list
	}
	return s.values
}

// equals compares two structures that have values. Tool calls run in parallel, so their order is ignored.
func (s structure) equals(other structure) bool {
	if len(s.tools) < 2 || len(s.values) != len(other.values) {
		return sameValue(s.values, other.values)
	}
	rest := slices.Clone(other.calls())
	for _, call := range s.calls() {
		i := slices.IndexFunc(rest, func(candidate any) bool { return sameValue(call, candidate) })
		if i < 0 {
			return false
		}
		rest = slices.Delete(rest, i, i+1)
	}
	return len(rest) == 0
}

// sameTools reports whether two structures call each tool equally often.
func (s structure) sameTools(other structure) bool {
	return slices.Equal(slices.Sorted(slices.Values(s.tools)), slices.Sorted(slices.Values(other.tools)))
}

// sameValue compares JSON values. 1.0 equals 1, but long IDs that round to the same float64 differ.
func sameValue(a, b any) bool {
	switch a := a.(type) {
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameValue)
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameValue)
	case json.Number:
		const bits = 256
		b, _ := b.(json.Number)
		x, okX := new(big.Float).SetPrec(bits).SetString(a.String())
		y, okY := new(big.Float).SetPrec(bits).SetString(b.String())
		return okX && okY && x.Cmp(y) == 0
	}
	return a == b
}

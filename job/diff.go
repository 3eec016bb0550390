package job

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Diff returns one line for each difference between two canonical forms, sorted by field name, or nil if they are equal.
// a is "here" and b is "there":
//
//	optimizer.adam.learning_rate: 0.001 here, 0.002 there
//	model[3]: dense {"units":64} only here
func Diff(a, b []byte) []string {
	if bytes.Equal(a, b) {
		return nil
	}
	x, errA := tree(a)
	y, errB := tree(b)
	if errA != nil || errB != nil {
		return []string{fmt.Sprintf("the whole job: %s here, %s there", state(errA), state(errB))}
	}
	return diff("", x, y)
}

func tree(data []byte) (v any, err error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber() // a seed has 64 bits
	err = dec.Decode(&v)
	return v, err
}

func state(err error) string {
	if err != nil {
		return "unreadable (" + err.Error() + ")"
	}
	return "readable"
}

// diff compares two values at a path.
func diff(path string, a, b any) []string {
	switch x := a.(type) {
	case map[string]any:
		if y, ok := b.(map[string]any); ok && !otherKind(x, y) {
			return diffMaps(path, x, y)
		}
	case []any:
		if y, ok := b.([]any); ok {
			return diffLists(path, x, y)
		}
	}
	if same(a, b) {
		return nil
	}
	return []string{fmt.Sprintf("%s: %s here, %s there", path, brief(a, b), brief(b, a))}
}

// otherKind reports whether two maps are sections of different kinds, whose fields
// can't be compared.
func otherKind(a, b map[string]any) bool {
	ka, okA := kindOf(a)
	kb, okB := kindOf(b)
	return okA && okB && ka != kb
}

// kindOf returns the kind of a section, which is a map with one key and a map below
// it.
func kindOf(m map[string]any) (string, bool) {
	for k, v := range m {
		_, section := v.(map[string]any)
		return k, section && len(m) == 1
	}
	return "", false
}

func diffMaps(path string, a, b map[string]any) []string {
	both := maps.Clone(a)
	maps.Copy(both, b)
	var out []string
	for _, k := range slices.Sorted(maps.Keys(both)) {
		x, here := a[k]
		y, there := b[k]
		at := join(path, k)
		switch {
		case here && there:
			out = append(out, diff(at, x, y)...)
		case here:
			out = append(out, fmt.Sprintf("%s: %s only here", at, brief(x, nil)))
		default:
			out = append(out, fmt.Sprintf("%s: %s only there", at, brief(y, nil)))
		}
	}
	return out
}

// diffLists compares two lists item by item, skipping their common prefix and suffix.
func diffLists(path string, a, b []any) []string {
	lo := 0
	for lo < min(len(a), len(b)) && same(a[lo], b[lo]) {
		lo++
	}
	hiA, hiB := len(a), len(b)
	for hiA > lo && hiB > lo && same(a[hiA-1], b[hiB-1]) {
		hiA, hiB = hiA-1, hiB-1
	}
	var out []string
	for i := lo; i < max(hiA, hiB); i++ {
		at := fmt.Sprintf("%s[%d]", path, i)
		switch {
		case i < min(hiA, hiB):
			out = append(out, diff(at, a[i], b[i])...)
		case i < hiA:
			out = append(out, fmt.Sprintf("%s: %s only here", at, show(a[i])))
		default:
			out = append(out, fmt.Sprintf("%s: %s only there", at, show(b[i])))
		}
	}
	return out
}

// same compares the JSON of two values, whose keys are sorted.
func same(a, b any) bool { return full(a) == full(b) }

// brief formats v, or only its kind if v and other are both sections.
func brief(v, other any) string {
	m, ok := v.(map[string]any)
	if _, section := other.(map[string]any); ok && section {
		if kind, ok := kindOf(m); ok {
			return kind
		}
	}
	const limit = 160 // the origin of a published model has many kilobytes
	if text := show(v); len(text) > limit {
		return strings.ToValidUTF8(text[:limit], "") + "…"
	}
	return show(v)
}

// show formats a value on one line.
func show(v any) string {
	switch x := v.(type) {
	case nil:
		return "none"
	case string:
		return x
	case map[string]any:
		if kind, ok := kindOf(x); ok {
			return strings.TrimSuffix(kind+" "+full(x[kind]), " {}")
		}
	}
	return full(v)
}

func full(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("job: " + err.Error()) // it was decoded from JSON
	}
	return string(text)
}

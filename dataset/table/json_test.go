package table

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// listing returns the rows of a table and then its malformed rows, each with its line.
func listing(t *testing.T, tb *Table) (rows, broken []string) {
	t.Helper()
	for i, row := range rowsOf(t, tb) {
		rows = append(rows, fmt.Sprintf("%d: %s", tb.Line(i), strings.Join(row, "|")))
	}
	all, _ := tb.Broken()
	for _, b := range all {
		broken = append(broken, fmt.Sprintf("%d: %v", b.Line, b.Err))
	}
	return rows, broken
}

func TestJSONObjectsAreRows(t *testing.T) {
	for text, want := range map[string][]string{
		"\ufeff{\"a\": 1, \"b\": \"x\"}\r\n\r\n{\"b\": \"y\", \"a\": 2.5}":             {"a|b", "1: 1|x", "3: 2.5|y"},
		`{"a": 1}` + "\n" + `{"a": null, "b": true}` + "\n" + `{"a": NaN, "b": "NaN"}`: {"a|b", "1: 1|", "2: |true", "3: |NaN"},
		`{"a": ["x", "y"], "b": {"c": 1}}` + "\n" + `{"a": [], "b": 1.234}`:            {"a|b", `1: ["x","y"]|{"c":1}`, "2: []|1.2340"},
		`{"a": "\u00e9 \"q\"\nz", "b": "1.10"}` + "\n" + `{"a": "\ud83d", "b": 1e-5}`:  {"a|b", `1: é "q" z|1.10`, "2: \ufffd|1e-5"},
		"# rows\n{\"a\": 1}\n":                            {"a", "2: 1", `1: invalid JSON in "# rows": invalid character '#' looking for beginning of value`},
		`[{"a": 1}, {"a": 2}]`:                            {"a", "1: 1", "2: 2"},
		"[\n  {\n    \"a\": 1\n  },\n  {\n\"a\": 2}\n]\n": {"a", "2: 1", "5: 2"},
		"{\n \"a\": 1\n}\n{\n \"a\": 2\n}\n":              {"a", "1: 1", "4: 2"},
		"{\"a\": 1}\n{\"a\": 2,\n[3]\n{\"a\": 4}\n": {"a", "1: 1", "4: 4",
			`2: invalid JSON in "{\"a\": 2,": unexpected end of JSON input`, `3: "[3]" is not a JSON object`},
	} {
		tb, _ := read(t, text, Options{})
		rows, broken := listing(t, tb)
		if diff := cmp.Diff(want, append(append([]string{strings.Join(tb.Columns(), "|")}, rows...), broken...)); diff != "" {
			t.Errorf("%q: %s", text, diff)
		}
	}
}

func TestJSONThatIsNotATableIsAnError(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": {"0": 1, "1": 2}}`:        `a.json: the file is a single JSON object, expected one object per row`,
		"[{\"a\": 1},\n{\"a\": x}]":      "a.json:2: invalid JSON: invalid character 'x'",
		"[{\"a\": 1},\n{\"a\": 2}":       "a.json:2: invalid JSON",
		"[{\"a\": 1}]\n\n[{\"a\": 2}]\n": "a.json:3: invalid JSON: unexpected text after the last object",
	} {
		if _, err := Read(t.Context(), strings.NewReader(text), "a.json", t.TempDir(), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

package nested

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func shapeOf(values ...string) (Shape, bool) {
	var s Survey
	for _, value := range values {
		s.Add([]byte(value))
	}
	return s.Shape("c")
}

func TestOnlyValuesOfOneShapeAreSpread(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		`[1,2] | | NA | [] | ["3", null]`:                         "c.0 c.1",
		`{"b": [1, 2], "a": {"x": 1}} | {"t": ["u", "v"]}`:        "c.a.x c.b.0 c.b.1 c.t",
		`{"b": [1, 2]} | {"b": [1]}`:                              "c.b",
		`(2,[1],[5.0]) | {"type": 1, "values": [1, 2]}`:           "c.0 c.1",
		`{"type": 1, "values": [1], "unit": "m"}`:                 "c.type c.unit c.values.0",
		`{'a': 'x', 'v': array([1., 2.])}`:                        "c.a c.v.0 c.v.1",
		`[np.float64(0.5), None] | [1, 2]`:                        "c.0 c.1",
		`{'type': 0, 'size': 2, 'indices': [1], 'values': [5.0]}`: "c.0 c.1",

		`[1,2] | [1,2,3]`:   "",
		`[1,2] | {"a": 1}`:  "",
		`["a","b"]`:         "",
		`[5 kg]`:            "",
		`(2,[2],[5.0])`:     "",
		`(2,[0,1],[5.0])`:   "",
		`(262144,[7],[1])`:  "",
		`{} | {not JSON} |`: "",
	} {
		got := ""
		if shape, ok := shapeOf(strings.Split(values, "|")...); ok {
			got = strings.Join(shape.Parts(), " ")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", values, got, want)
		}
	}
}

func TestEveryValueGivesAFieldForEachPart(t *testing.T) {
	t.Parallel()
	shape := Shape{Name: "c", Keys: []Shape{{Name: "a"}, {Name: "v", Len: 2}}}
	for value, want := range map[string]string{
		`{"a": "x\"y", "v": ["1.234", 2]}`: `x"y|1.2340|2`,
		`{'a': 'x"y', 'v': [1.234, 2]}`:    `x"y|1.2340|2`,
		`{"a": null, "other": 1}`:          "||",
		`{"v": [1]}`:                       "|a list of 1 instead of 2 numbers|a list of 1 instead of 2 numbers",
		`text`:                             "text|text|text",
		``:                                 "||",
	} {
		if got := bytes.Join(shape.Append(nil, []byte(value)), []byte("|")); string(got) != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

func TestAnInvalidShapeIsRejected(t *testing.T) {
	t.Parallel()
	wide := Shape{Name: "v", Len: MaxParts}
	for _, shape := range []Shape{
		{Len: -1}, {Len: 1, Keys: []Shape{{}}}, {Keys: []Shape{wide, {}}}, {Keys: []Shape{{Len: 1 << 30}}},
	} {
		if err := shape.Validate(); !strings.Contains(fmt.Sprint(err), "at most 4096 parts") {
			t.Errorf("%+v: got %v", shape, err)
		}
	}
	if err := wide.Validate(); err != nil {
		t.Error(err)
	}
}

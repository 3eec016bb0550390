package field

import (
	"errors"
	"math"
	"strings"
	"testing"
)

func TestErrorsNameFieldValueAndWhatIsAllowed(t *testing.T) {
	for want, err := range map[string]error{
		"": errors.Join(AtLeast("units", 1, 1), Between("rate", 0.5, 0, 1), OneOf("mode", "min", "max", "min"), Given("path", "a", "a file")),
		"units: 0 is not allowed (want at least 1)":                                                   AtLeast("units", 0, 1),
		"rate: NaN is not allowed (want 0 to 1)":                                                      Between("rate", math.NaN(), 0, 1),
		"path: missing (want a file)":                                                                 Given("path", "", "a file"),
		`mode: "sum" is not allowed (want min or max)`:                                                OneOf("mode", "sum", "min", "max"),
		`mode: "mni" is not allowed (want auto, min or max; did you mean min?)`:                       OneOf("mode", "mni", "auto", "min", "max"),
		"size: [1, 2, 3] is not allowed (want two numbers)":                                           Check(false, "size", []int{1, 2, 3}, "%s numbers", "two"),
		`names: ["a b", "c"] is not allowed (want one)`:                                               Check(false, "names", []string{"a b", "c"}, "one"),
		"l.l2: -1 is not allowed (want at least 0)\nl.l1: -2 is not allowed (want at least 0)\nother": Within("l", errors.Join(AtLeast("l2", -1, 0), AtLeast("l1", -2, 0), errors.New("other"))),
	} {
		got := ""
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	if text := Check(false, "split", strings.Repeat("ä", 200), "a character").Error(); len(text) > 120 || !strings.Contains(text, "(400 bytes)") {
		t.Errorf("a long value is shown as %s", text)
	}
}

func TestMisspelledNamesGetASuggestion(t *testing.T) {
	names := []string{"relu", "leaky_relu", "sigmoid", "softmax", "mean_squared_error"}
	for name, want := range map[string]string{
		"relo": "relu", "ReLU": "relu", "sofmtax": "softmax", "sig": "sigmoid", "mean": "mean_squared_error", "gauss": "", "x": "",
	} {
		if got := Nearest(name, names); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

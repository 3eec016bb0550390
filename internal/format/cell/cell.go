// Package cell formats the values that predictions and evaluations write as JSON and CSV.
package cell

import (
	"cmp"
	"encoding/json"
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Choice is a class with its probability for a sample.
type Choice struct {
	Class       int    `json:"class"`
	Name        string `json:"name,omitempty"`
	Probability Real   `json:"probability"`
}

// String returns the name of the class, or its id if it has none.
func (c Choice) String() string { return cmp.Or(c.Name, strconv.Itoa(c.Class)) }

// ChoiceOf returns a class with its name, if it has one.
func ChoiceOf(class int, probability float32, names []string) Choice {
	c := Choice{Class: class, Probability: Real(probability)}
	if class < len(names) {
		c.Name = names[class]
	}
	return c
}

// Real is a float32 that can be NaN or infinite in JSON.
type Real float32

// MarshalJSON writes a number in its shortest form, or "NaN", "+Inf", "-Inf".
func (r Real) MarshalJSON() ([]byte, error) {
	if f := float64(r); math.IsNaN(f) || math.IsInf(f, 0) {
		return strconv.AppendQuote(nil, r.String()), nil
	}
	return json.Marshal(float32(r))
}

// String formats a number in its shortest form.
func (r Real) String() string { return strconv.FormatFloat(float64(r), 'g', -1, 32) }

// AppendTo appends a number in its shortest form. Only very large and very small numbers have an exponent.
func (r Real) AppendTo(b []byte) []byte { return appendFloat(b, float64(r), 32) }

// Double is like [Real] for a float64.
type Double float64

// MarshalJSON writes a number in its shortest form, or "NaN", "+Inf", "-Inf".
func (d Double) MarshalJSON() ([]byte, error) {
	if f := float64(d); math.IsNaN(f) || math.IsInf(f, 0) {
		return Real(d).MarshalJSON()
	}
	return json.Marshal(float64(d))
}

// String formats a number as AppendTo does.
func (d Double) String() string { return string(d.AppendTo(nil)) }

// AppendTo appends a number in its shortest form. Only very large and very small numbers have an exponent.
func (d Double) AppendTo(b []byte) []byte { return appendFloat(b, float64(d), 64) }

func appendFloat(b []byte, x float64, bits int) []byte {
	if abs := math.Abs(x); abs >= 1e-6 && abs < 1e21 {
		return strconv.AppendFloat(b, x, 'f', -1, bits)
	}
	return strconv.AppendFloat(b, x, 'g', -1, bits)
}

// signedNumber matches what starts like a formula but is a number, such as -1,5, or a sign alone.
var signedNumber = regexp.MustCompile(`^[+-]([0-9.,]*[0-9]\.?([eE][+-]?[0-9]+)?%?)?$`)

// IsFormula reports whether a spreadsheet would evaluate a text.
func IsFormula(text string) bool {
	trimmed := strings.TrimSpace(text)
	first, _ := utf8.DecodeRuneInString(trimmed)
	return strings.ContainsRune("=+-@＝＋－＠", first) && !signedNumber.MatchString(trimmed)
}

// AppendCell appends a text as a CSV field. A text that a spreadsheet would evaluate as a formula gets a leading apostrophe
// (OWASP, "CSV Injection"). Semicolons and tabs are quoted like commas, since spreadsheets may split fields there too.
func AppendCell(b []byte, text string) []byte {
	if IsFormula(text) {
		text = "'" + text
	}
	if !strings.ContainsAny(text, "\",;\t\r\n") {
		return append(b, text...)
	}
	return append(append(append(b, '"'), strings.ReplaceAll(text, `"`, `""`)...), '"')
}

package column

import (
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzField gives any text to the parsers of a field, none of which may change it.
func FuzzField(f *testing.F) {
	for _, text := range []string{"-1.5e3", "1.234,50 €", "(12%)", "2024-01-31T12:30:00+01:00", "31 Jan 24", "yes"} {
		f.Add(text)
	}
	fuzz.Run(f, func(t *testing.T, text string) {
		field := []byte(text)
		Parse(field)
		ParseTruth(field)
		ParseDate(field, AnyOrder)
		if string(field) != text {
			t.Errorf("%q has become %q", text, field)
		}
	})
}

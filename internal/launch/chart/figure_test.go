package chart

import (
	"strings"
	"testing"

	"gonum.org/v1/plot/vg"
)

func TestALineIsShortenedToAnyWidth(t *testing.T) {
	style := sans(9, false, ink)
	for _, line := range []string{"", "a", "units", "[dense, …, dropout]", strings.Repeat("[dense, dropout], ", 20)} {
		for width := vg.Length(8); width < 200; width += 7 {
			got := fit(style, line, width)
			if style.Width(got) > width && got != "…" {
				t.Errorf("%q for %v points: %q has %v", line, width, got, style.Width(got))
			}
			if style.Width(line) <= width && got != line {
				t.Errorf("%q fits into %v points, and became %q", line, width, got)
			}
		}
	}
}

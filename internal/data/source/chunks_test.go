package source

import (
	"testing"
	"unicode/utf8"
)

// A part may end just behind the beginning of a file.
func TestNoCharacterIsCutBetweenParts(t *testing.T) {
	t.Parallel()
	text := "日本語 and more"
	for n := range len(text) {
		p := Chunk{at: 100, Text: []byte(text)}
		before, after := p.Cut(100 + n)
		if !utf8.Valid(before) || !utf8.Valid(after) || string(before)+string(after) != text {
			t.Errorf("%d bytes: %q and %q", n, before, after)
		}
	}
}

package source

import (
	"bufio"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

// A part may end just behind the beginning of a file.
func TestNoCharacterIsCutBetweenParts(t *testing.T) {
	t.Parallel()
	text := "日本語 and more"
	for n := range len(text) {
		p := Chunk{at: 100, Text: []byte(text)}
		before, after := p.Cut(100+n, Nearby)
		if !utf8.Valid(before) || !utf8.Valid(after) || string(before)+string(after) != text {
			t.Errorf("%d bytes: %q and %q", n, before, after)
		}
	}
}

func TestAllLineEndingsAreAccepted(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for _, last := range []string{"", end} {
			text := strings.Join([]string{"one", "", "two"}, end) + last
			s := bufio.NewScanner(iotest.OneByteReader(strings.NewReader(text)))
			s.Split(ScanLines)
			var got []string
			for s.Scan() {
				got = append(got, s.Text())
			}
			if !slices.Equal(got, []string{"one", "", "two"}) || s.Err() != nil {
				t.Errorf("%q: got %q, %v", text, got, s.Err())
			}
		}
	}
}

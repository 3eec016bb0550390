package escape

import (
	"errors"
	"testing"
)

func TestControlCharactersBecomeText(t *testing.T) {
	for _, c := range []struct{ name, text, line string }{
		{"größe\t日本 \\n", "größe\t日本 \\n", "größe\t日本 \\n"},
		{"a\nb\r\nc\rd\r", "a\nb\r\nc\\rd\\r", `a\nb\r\nc\rd\r`},
		{"\x1b]0;x\a\x00\x7f\u009b", `\x1b]0;x\a\x00\x7f\u009b`, `\x1b]0;x\a\x00\x7f\u009b`},
		{"\u0085\u2028\u202e\ufffe", `\u0085\u2028\u202e\ufffe`, `\u0085\u2028\u202e\ufffe`},
		{"\x9b1m\xe6\x97", "\ufffd1m\ufffd\ufffd", "\ufffd1m\ufffd\ufffd"},
	} {
		if text, line := Text(c.name), Line(c.name); text != c.text || line != c.line || Line(line) != line {
			t.Errorf("%q: got %q and %q, want %q and %q", c.name, text, line, c.text, c.line)
		}
		for cut := range len(c.name) {
			var s Stream
			if got := s.Next([]byte(c.name[:cut])) + s.Next([]byte(c.name[cut:])) + s.Rest(); got != c.text {
				t.Errorf("%q, cut at %d: got %q, want %q", c.name, cut, got, c.text)
			}
		}
	}
}

func TestOnlyTheFormatBeginsALine(t *testing.T) {
	got := Sprintf("%s\n%v %v %03d %.1f %s", "a\nb", errors.New("c\n"), []string{"d\n"}, 7, 0.25, Lines("e\nf"))
	if want := "a\\nb\nc\\n [d\\n] 007 0.2 e\nf"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

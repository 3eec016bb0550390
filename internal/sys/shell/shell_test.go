package shell

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEachShellHasItsQuotes(t *testing.T) {
	words := []string{"--dir=a/b", `a\b`, "it's", "", "a&b", `C:\My Data\`, `a\"b`}
	for s, want := range map[Shell]string{
		POSIX:   `--dir=a/b 'a\b' 'it'\''s' '' 'a&b' 'C:\My Data\' 'a\"b'`,
		Windows: `--dir=a/b a\b "it's" "" "a&b" "C:\My Data\\" "a\\\"b"`,
	} {
		if got := s.Join(words); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	if got := Split(POSIX.Join(words)); !slices.Equal(got, words) {
		t.Errorf("split into %q, want %q", got, words)
	}
}

func TestWildcardsAreExpandedUnlessTheShellDoesIt(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range strings.Fields("a.png b.PNG .c.png d[1].txt d1.txt") {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const args = "run *.png d[1].??? *.csv -"
	for s, want := range map[Shell]string{POSIX: args, Windows: "run a.png b.PNG d[1].txt *.csv -"} {
		if got := s.Expand(strings.Fields(args)); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

package advice

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/shell"
)

func TestEachSuggestionHasItsText(t *testing.T) {
	tar := Dlnode("checkpoint tar", "a b")
	for _, c := range []struct{ got, want string }{
		{Dlnode("eval", "-run", "-").For(shell.POSIX), "dlnode eval ./-run -"},
		{Dlnode("run").Flag("dir", "a b").Switch("json").Arg("j").For(shell.POSIX), "dlnode run --dir 'a b' --json j"},
		{tar.Into("c d").For(shell.Windows), `dlnode checkpoint tar "a b" > "c d"`},
		{tar.PipedTo(Program("tar", "xf", "-")).For(shell.POSIX), "dlnode checkpoint tar 'a b' | tar xf -"},
		{To("To test", Dlnode("eval", "a"), Flag("on", "b")), "To test:\n  dlnode eval a\n  --on b"},
		{Set("ignore", []string{"id", "Price [EUR]", "no", ".5"}).String(), `ignore: [id, "Price [EUR]", "no", ".5"]`},
		{YAML(map[string][]float64{"b": {-1}, "a: b": {0.5, 9}}), `{"a: b": [0.5, 9], b: [-1]}`},
		{Set("early_stopping.patience", 5).And("shuffle", true).String(), "early_stopping: {patience: 5}, shuffle: true"},
	} {
		if c.got != c.want {
			t.Errorf("got  %s\nwant %s", c.got, c.want)
		}
	}
}

func TestExtendingACommandLeavesItUnchanged(t *testing.T) {
	base := Dlnode("eval", "a", "b", "c")
	first, _ := base.Arg("first"), base.Arg("second")
	if got := first.String(); got != "dlnode eval a b c first" {
		t.Errorf("got %s", got)
	}
}

func TestARealShellReadsTheWordsOfACommand(t *testing.T) {
	sh, err := exec.LookPath("sh")
	if err != nil || shell.Local() != shell.POSIX {
		t.Skip("this system has no POSIX shell")
	}
	words := []string{"first try", "$(echo x)", "`echo x`", "it's", `"`, `a\b`, "*", "~", "#", "a;b", "Größe", "a\nb", ""}
	out, err := exec.Command(sh, "-c", Program("printf", `%s\0`).With(words...).String()).Output()
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); !slices.Equal(got, words) {
		t.Errorf("the shell has read %q, want %q", got, words)
	}
}

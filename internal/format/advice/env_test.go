package advice

import (
	"testing"

	"github.com/dlnode/dlnode/internal/sys/shell"
)

func TestVariablesPrecedeTheCommand(t *testing.T) {
	t.Parallel()
	command := Program("go", "build").Env("GOOS", "linux").Env("NAME", "it's")
	for s, want := range map[shell.Shell]string{
		shell.POSIX:   `GOOS=linux NAME='it'\''s' go build`,
		shell.Windows: `$env:GOOS='linux'; $env:NAME='it''s'; go build`,
	} {
		if got := command.For(s); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

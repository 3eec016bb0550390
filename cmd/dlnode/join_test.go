package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// lacks FILE OTHER checks that FILE doesn't contain the line in the file OTHER.
func lacks(ts *testscript.TestScript, args []string) {
	if strings.Contains(ts.ReadFile(args[0]), strings.TrimSpace(ts.ReadFile(args[1]))) {
		ts.Fatalf("%s contains the text of %s", args[0], args[1])
	}
}

func TestServiceJoinWritesWhatItsUnitReads(t *testing.T) {
	t.Parallel()
	m, dir := quietMain(), t.TempDir()
	c := newServiceJoinCommand(m)
	check(t, c.ParseFlags([]string{"--insecure", "--threads=2"}))
	check(t, writeJoinService(m, dir, filepath.Join(dir, "unit.d", "join.conf"), "a.lan:7947", c.Flags()))
	for name, want := range map[string]string{
		"join.env":         `DLNODE_FLAGS="--insecure=true --threads=2 a.lan:7947"`,
		"unit.d/join.conf": "ExecStart=\nExecStart=/usr/bin/dlnode join --stay --dir=/var/lib/dlnode/join --left-code=75 $DLNODE_FLAGS",
	} {
		if b, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !strings.Contains(string(b), want+"\n") {
			t.Errorf("%s has %q (%v), want %s", name, b, err, want)
		}
	}
}

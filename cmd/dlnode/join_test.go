package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/internal/rundir"
)

// lacks FILE OTHER checks that FILE doesn't contain the line in the file OTHER.
func lacks(ts *testscript.TestScript, args []string) {
	if strings.Contains(ts.ReadFile(args[0]), strings.TrimSpace(ts.ReadFile(args[1]))) {
		ts.Fatalf("%s contains the text of %s", args[0], args[1])
	}
}

func TestThePortOfAnAddressIsOptional(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:7947", "a.lan:80": "a.lan:80", "fd00::5": "[fd00::5]:7947", "[fd00::5]": "[fd00::5]:7947", "[fd00::5]:1": "[fd00::5]:1",
		"": "", ":7947": "", "a:0": "", "a:b": "", "runs/first": "", "http://a:80": "",
	} {
		if got, err := nodeAddress(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestAJoinedRunRemembersTheInviterAndRecentNodes(t *testing.T) {
	t.Parallel()
	run := &joinedRun{Seeds: []string{"a"}}
	run.met([]string{"a", "b", "c"})
	run.met([]string{"c", "d"})
	record := joinRecord(rundir.Joins(t.TempDir()).Record("[fd00::5]:7947"))
	check(t, record.write(run))
	got, err := record.read()
	if want := []string{"a", "c", "d", "b"}; err != nil || !slices.Equal(got.Seeds, want) {
		t.Errorf("got %+v (%v), want the seeds %v", got, err, want)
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

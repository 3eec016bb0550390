package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestManualHasAPageForEachCommand(t *testing.T) {
	t.Parallel()
	root := newRootCommand(quietMain())
	dir := t.TempDir()
	check(t, writeManual(root, dir))
	for _, name := range []string{"dlnode", "dlnode-run", "dlnode-checkpoint-verify"} {
		if _, err := os.Stat(filepath.Join(dir, name+".1")); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "dlnode-manual.1")); err == nil {
		t.Error("a hidden command has a page")
	}
	b, err := os.ReadFile(filepath.Join(dir, "dlnode-run.1"))
	check(t, err)
	page := string(b)
	for _, want := range []string{".SH NAME\ndlnode\\-run \\- train as one node of a cluster\n", "\\fB\\-\\-threads\\fR \\fInumber\\fR\n", "(default the host name)"} {
		if !strings.Contains(page, want) {
			t.Errorf("dlnode-run.1 lacks %q", want)
		}
	}
}

func TestManualKeepsIndentedLines(t *testing.T) {
	t.Parallel()
	got := paragraphs("First line\nand second.\n\n  a  .b\n  c\n\n.dot's")
	want := "First line\nand second.\n.PP\n.nf\n  a  .b\n  c\n.fi\n.PP\n\\&.dot\\(aqs\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

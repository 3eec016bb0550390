package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestTheReadmeListsEveryDirectoryAndFile(t *testing.T) {
	readme, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	tracked, err := exec.CommandContext(t.Context(), "git", "-C", "..", "ls-files").Output() // users add directories
	if err != nil || len(tracked) == 0 {
		t.Skip("not a clone: ", err)
	}
	for path := range strings.FieldsSeq(string(tracked)) {
		name, _, _ := strings.Cut(path, "/")
		if name != "README.md" && !strings.HasPrefix(name, ".") && !strings.Contains(string(readme), "`"+name+"`") {
			t.Errorf("README.md does not list %s", name)
		}
	}
}

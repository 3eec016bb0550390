package main

import (
	"os"
	"strings"
	"testing"
)

func TestTheReadmeListsEveryDirectoryAndFile(t *testing.T) {
	readme, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		name := entry.Name()
		temporary := entry.IsDir() && strings.HasPrefix(name, "try.") // the working directory of try.sh
		if name == "README.md" || strings.HasPrefix(name, ".") || temporary {
			continue
		}
		if !strings.Contains(string(readme), "`"+name+"`") {
			t.Errorf("README.md does not list %s", name)
		}
	}
}

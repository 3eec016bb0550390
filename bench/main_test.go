package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

func TestCommandsAndScriptsThatPagesNameExist(t *testing.T) {
	isCommand := func(word string) bool {
		return slices.ContainsFunc(commands, func(c command) bool {
			name, _ := c.Describe()
			return name == word
		})
	}
	isPath := func(path string) bool { // relative to bench or to the repository
		return len(glob(t, path, "../"+path)) > 0
	}
	mentions := []struct {
		kind    string
		pattern *regexp.Regexp
		exists  func(string) bool
	}{
		{"benchmark", regexp.MustCompile(`go run \.\s+([a-z][\w-]*)`), isCommand},
		{"package", regexp.MustCompile(`go (?:run|test)\s+(\./[\w/]+)`), isPath},
		{"script", regexp.MustCompile("[\\s`](\\w+/[\\w/*]+\\.(?:py|sh))\\b"), isPath},
		{"path", regexp.MustCompile("`(bench/[\\w/]+)`"), isPath},
	}
	checked := 0
	for _, page := range glob(t, "*.md", "*/*.md", "../*.md", "../docs/*.md", "../docs/*/*.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range mentions {
			for _, match := range m.pattern.FindAllStringSubmatch(string(text), -1) {
				checked++
				if !m.exists(match[1]) {
					t.Errorf("%s names the %s %s, which doesn't exist", page, m.kind, match[1])
				}
			}
		}
	}
	if checked == 0 {
		t.Error("no page names a command or a script")
	}
}

// glob returns the files that match any of the patterns.
func glob(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	for _, pattern := range patterns {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, matches...)
	}
	return files
}

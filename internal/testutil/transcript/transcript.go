// Package transcript runs test cases that are written as commands, each followed by its input and its expected output:
//
//	== A total is not a row
//	# A comment.
//	$ read delimiter=comma
//	| town,size
//	| Total,0
//	  the output, indented by two spaces
//
// Cases run in parallel. The commands above the first case of a file run at the start of each. An argument may contain Go string
// literals. "…"*N repeats a literal for i from 0 to N-1, in which {i%7} stands for the value of an integer expression and
// {i%2:a/b} for the alternative that it selects.
//
// With -update, the tests write their output to the files instead of comparing it. Review the result as a diff.
package transcript

import (
	"flag"
	"fmt"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the expected output in transcripts")

// Command is a line that starts with $.
type Command struct {
	Name  string
	Args  []string
	Input string // the following lines that start with |
}

// Run runs the cases in the files that match a pattern. start returns the function that executes the commands of one case and
// returns their output.
func Run(t *testing.T, pattern string, start func(*testing.T) func(Command) string) {
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s (%v)", pattern, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		cases := strings.Split(string(text), "\n== ")
		for i := 1; i < len(cases); i++ {
			title, _, _ := strings.Cut(cases[i], "\n")
			t.Run(filepath.Base(file)+"/"+title, func(t *testing.T) {
				t.Parallel()
				execute := start(t)
				play(t, cases[0], execute)
				cases[i] = play(t, cases[i], execute)
			})
		}
		t.Cleanup(func() {
			if *update {
				if err := os.WriteFile(file, []byte(strings.Join(cases, "\n== ")), 0o644); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

var (
	step     = regexp.MustCompile(`(?m)^\$ (.*)\n((?:\|.*\n)*)((?:  .*\n)*)`) // command, input and output
	argument = regexp.MustCompile(`("(\\.|[^"\\])*"|[^\s"])+`)
	literal  = regexp.MustCompile(`("(?:\\.|[^"\\])*")(?:\*(\d+))?`)
	formula  = regexp.MustCompile(`\{([-+*/%()i\d]+)(?::([^}]*))?\}`)
	inputBar = regexp.MustCompile(`(?m)^\| ?`)
)

// play executes the commands of a text, and returns the text with their actual output.
func play(t *testing.T, text string, execute func(Command) string) string {
	return step.ReplaceAllStringFunc(text, func(text string) string {
		parts := step.FindStringSubmatch(text)
		args := argument.FindAllString(parts[1], -1)
		for i, arg := range args {
			args[i] = literal.ReplaceAllStringFunc(arg, func(s string) string { return expand(t, s) })
		}
		got, want := "", parts[3]
		for line := range strings.Lines(execute(Command{args[0], args[1:], inputBar.ReplaceAllString(parts[2], "")})) {
			got += "  " + strings.TrimRight(line, " \n") + "\n"
		}
		if got != want && !*update {
			t.Errorf("$ %s\n%sgot:\n%swant:\n%s", parts[1], parts[2], got, want)
		}
		return strings.TrimSuffix(text, want) + got
	})
}

// expand returns the value of a string literal that may be repeated.
func expand(t *testing.T, quoted string) string {
	parts := literal.FindStringSubmatch(quoted)
	text, err := strconv.Unquote(parts[1])
	if err != nil {
		t.Fatalf("%s: %v", quoted, err)
	}
	n, err := strconv.Atoi(parts[2])
	if err != nil {
		return text
	} else if !formula.MatchString(text) {
		return strings.Repeat(text, n)
	}
	var all strings.Builder
	for i := range n {
		all.WriteString(formula.ReplaceAllStringFunc(text, func(s string) string {
			parts := formula.FindStringSubmatch(s)
			v, err := types.Eval(token.NewFileSet(), nil, token.NoPos, strings.ReplaceAll(parts[1], "i", fmt.Sprint(i)))
			if err != nil {
				t.Fatalf("%s: %v", s, err)
			}
			if k, err := strconv.Atoi(v.Value.String()); err == nil && parts[2] != "" {
				return strings.Split(parts[2], "/")[k]
			}
			return v.Value.String()
		}))
	}
	return all.String()
}

package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/job"
)

// awkwardNames are names of files and columns that mean something to a shell, to the parser of flags, or to YAML.
var awkwardNames = []string{
	"first try$(touch ran)", "it's", "-x", "Price [EUR]", "a, b", "a: b", "# of rooms", `"quoted"`, "“curly”", "*", "Größe",
	"no", "null", "1e3", ".5", "007", `back\slash`, "tab\there", " padded ", strings.Repeat("long", 30),
}

// A link is one call in a chain such as advice.Dlnode("run").Flag("dir", dir).
type link struct {
	method string
	name   string // the first argument, if it is a literal
	args   int    // their number; -1 for a slice
}

// chainOf returns the calls of an expression that begins with a function of package advice, or nil.
func chainOf(e ast.Expr) []link {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return nil
	}
	selector, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return nil
	}
	l := link{method: selector.Sel.Name, args: len(call.Args)}
	if l.args > 0 {
		if literal, ok := call.Args[0].(*ast.BasicLit); ok {
			l.name, _ = strconv.Unquote(literal.Value) // a number has no name
		}
	}
	if call.Ellipsis.IsValid() {
		l.args = -1
	}
	if x, ok := selector.X.(*ast.Ident); ok && x.Name == "advice" {
		return []link{l}
	}
	if before := chainOf(selector.X); before != nil {
		return append(before, l)
	}
	if (l.method == "Flag" || l.method == "Switch") && l.name != "" { // it extends a command in a variable
		return []link{l}
	}
	return nil
}

// suggestionsInSource returns the chains of calls with which the product builds its advice, by their places.
func suggestionsInSource(t *testing.T) map[string][]link {
	all := map[string][]link{}
	check(t, filepath.WalkDir(filepath.Join("..", ".."), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), `/internal/format/advice"`) {
			return err
		}
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, path, text, 0)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok {
				place := positions.Position(call.Pos()).String() // the calls of one chain begin at the same place
				if chain := chainOf(call); len(chain) > len(all[place]) {
					all[place] = chain
				}
			}
			return true
		})
		return nil
	}))
	return all
}

func TestEverySuggestionInTheSourceFitsTheCommandsAndTheSchema(t *testing.T) {
	t.Parallel()
	root, counts := newRootCommand(quietMain()), map[string]int{}
	for place, chain := range suggestionsInSource(t) {
		var err error
		switch first := chain[0]; {
		case first.name == "": // it repeats what the user has typed
			continue
		case first.method == "Dlnode":
			err = checkCommand(root, chain)
		case first.method == "Flag" || first.method == "Switch":
			err = checkFlagsOfAnyCommand(root, chain)
		case first.method == "Set":
			for _, l := range chain {
				if l.method == "Set" || l.method == "And" {
					err = errors.Join(err, checkField(l.name))
				}
			}
		}
		counts[chain[0].method]++
		if err != nil {
			t.Errorf("%s: %v", place, err)
		}
	}
	if counts["Dlnode"] < 20 || counts["Flag"] < 5 || counts["Set"] < 10 {
		t.Errorf("the search of the source has found only %v", counts)
	}
}

// checkCommand checks that a suggested command exists, and has its flags and enough arguments.
func checkCommand(root *cobra.Command, chain []link) error {
	c, rest, err := root.Find(strings.Fields(chain[0].name))
	if err != nil || len(rest) > 0 {
		return fmt.Errorf("dlnode %s is no command", chain[0].name)
	}
	args := chain[0].args - 1
	for _, l := range chain {
		if l.args < 0 || l.method == "With" { // the words are known only when it runs
			return checkFlags(c, chain)
		}
		if l.method == "Arg" {
			args += l.args
		}
	}
	return errors.Join(checkFlags(c, chain), c.ValidateArgs(awkwardNames[:args]))
}

func checkFlags(c *cobra.Command, chain []link) error {
	for _, l := range chain {
		if l.method != "Flag" && l.method != "Switch" || l.name == "" {
			continue
		}
		f := c.Flags().Lookup(l.name)
		if f == nil {
			return fmt.Errorf("%s has no flag --%s", c.CommandPath(), l.name)
		}
		if takesValue := f.NoOptDefVal == ""; takesValue != (l.method == "Flag") {
			return fmt.Errorf("--%s of %s is not a %s", l.name, c.CommandPath(), l.method)
		}
	}
	return nil
}

func checkFlagsOfAnyCommand(root *cobra.Command, chain []link) error {
	fits := false
	eachCommand(root, func(c *cobra.Command) { fits = fits || checkFlags(c, chain) == nil })
	if !fits {
		return fmt.Errorf("no command has the flags %v", chain)
	}
	return nil
}

// checkField checks that a section of a job has a field.
func checkField(field string) error {
	for _, section := range []string{
		"{%s}", "data: {csv: {%s}}", "data: {chats: {%s}}", "data: {image_folder: {%s}}", "data: {npz: {%s}}",
		"model: [dense: {%s}]", "outputs: [{%s}]", "early_stopping: {%s}", "optimizer: {adamw: {%s}}",
		"data: {csv: {periods: {%s}}}",
	} {
		_, err := job.Parse("job.yaml", fmt.Appendf(nil, section, advice.Set(field, "x")))
		if err == nil || !strings.Contains(err.Error(), "unknown field") {
			return nil
		}
	}
	return fmt.Errorf("no section of a job has the field %s", field)
}

func TestWrongSuggestionsAreFound(t *testing.T) {
	t.Parallel()
	root := newRootCommand(quietMain())
	for about, err := range map[string]error{
		"command":   checkCommand(root, []link{{"Dlnode", "tune worst", 2}}),
		"arguments": checkCommand(root, []link{{"Dlnode", "export", 2}}),
		"flag":      checkCommand(root, []link{{"Dlnode", "eval", 2}, {"Flag", "hosts", 2}}),
		"switch":    checkFlagsOfAnyCommand(root, []link{{"Switch", "dir", 1}}),
		"field":     checkField("weights.form"),
		"unquoted":  parseSuggestion("dlnode fetch runs/first try"),
	} {
		if err == nil {
			t.Errorf("a wrong %s is accepted", about)
		}
	}
}

func TestAwkwardNamesSurviveCommandsAndJobs(t *testing.T) {
	t.Parallel()
	for _, name := range awkwardNames {
		c := newRunCommand(quietMain())
		words := shell.Split(advice.Dlnode("run").Flag("dir", name).Arg(name).For(shell.POSIX))
		check(t, c.ParseFlags(words[2:]))
		dir, args := c.Flags().Lookup("dir").Value.String(), c.Flags().Args()
		if dir != name || len(args) != 1 || filepath.Clean(args[0]) != filepath.Clean(name) {
			t.Errorf("%q: the command gets --dir %q and %q", name, dir, args)
		}

		edit := advice.Set("ignore", []string{name}).And("na_values", map[string][]string{name: {name}})
		text := fmt.Sprintf("data: {csv: {path: a.csv, target: b, %s}}\nmodel: [dense: {units: 1}]\nloss: mse", edit)
		j, err := job.Parse("job.yaml", []byte(text))
		if err != nil {
			t.Errorf("%s: %v", edit, err)
		} else if got := j.Data.(*dataset.CSV).Ignore; !slices.Equal(got, []string{name}) {
			t.Errorf("%s: the job ignores %q", edit, got)
		}
	}
}

// suggestedCommand matches a command on a line of its own, without its redirection or pipe.
var suggestedCommand = regexp.MustCompile(`(?m)^  (dlnode .*?)( [>|] .*)?$`)

// parseSuggestion checks that the real commands accept a command line for a POSIX shell.
func parseSuggestion(line string) error {
	words := shell.Split(line)
	if quoted := shell.POSIX.Join(words); quoted != line {
		return fmt.Errorf("a shell would need %s", quoted)
	}
	c, args, err := newRootCommand(quietMain()).Find(words[1:])
	if err == nil {
		err = c.ParseFlags(args)
	}
	if err != nil {
		return err
	}
	return c.ValidateArgs(c.Flags().Args())
}

// checkSuggestions parses the commands that the output of any command of a script suggests.
func checkSuggestions(ts *testscript.TestScript, output string) {
	if shell.Local() != shell.POSIX || strings.Contains(output, "Usage:\n") {
		return
	}
	for _, match := range suggestedCommand.FindAllStringSubmatch(output, -1) {
		if err := parseSuggestion(match[1]); err != nil {
			ts.Fatalf("the suggestion %s: %v", match[1], err)
		}
	}
}

// follow FILE PATTERN [COMMAND]... follows the advice in a file, and checks that it succeeds. The first group of the
// pattern is a command, or some flags to add to COMMAND.
func follow(ts *testscript.TestScript, args []string) {
	fails(ts, slices.Concat([]string{"0"}, args[2:], shell.Split(adviceIn(ts, args[0], args[1]))))
}

// apply FILE PATTERN JOB TO writes a copy of a job in which the first group of the pattern replaces the word EDIT.
func applyEdit(ts *testscript.TestScript, args []string) {
	replace(ts, []string{args[2], "EDIT", adviceIn(ts, args[0], args[1]), args[3]})
}

func adviceIn(ts *testscript.TestScript, file, pattern string) string {
	match := regexp.MustCompile("(?m)" + pattern).FindStringSubmatch(ts.ReadFile(file))
	if match == nil {
		ts.Fatalf("%s has no advice that matches %s", file, pattern)
	}
	ts.Logf("advice: %s", match[1])
	return match[1]
}

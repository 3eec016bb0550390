package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// handBuilt matches the messages that put a value into a suggestion without package advice. %s stands for any text that
// is not a literal. Numbers need no quotes, so %d and the like are allowed.
var handBuilt = map[string]*regexp.Regexp{
	"a command": regexp.MustCompile(`(^|[\s('])dlnode( [a-z]+){1,2}( (-[a-z-]+|[A-Z]+|\d+))*[ =](\w+/)*%s`),
	"a flag":    regexp.MustCompile(`\b(add|use|with|pass|specify) '?--[a-z-]+[ =]'?%s`),
	"an edit":   regexp.MustCompile(`\b(add|use|set|write|as in) [a-z_.]+: ([\[{][^\]}]*)?%s`),
}

var (
	textVerb = regexp.MustCompile(`%(\[\d\])?[sqv]`)
	// prose matches the phrases that only look like the start of a suggestion.
	prose = regexp.MustCompile(`dlnode (has|of|is|for|with|on|in|release|executable|decoded|cluster)\b|use them:`)
)

// template returns the text of a string expression, with %s for each part that is not a literal.
func template(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return template(e.X) + template(e.Y)
		}
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return textVerb.ReplaceAllString(text, "%s")
		}
	}
	return "%s"
}

// adviceProblems finds the suggestions that a file builds or quotes by itself.
func adviceProblems(s source) (bad []string) {
	isTool := top(s.path) == "bench" || top(s.path) == "packaging"
	if !isProduct(s) || isTool || s.dir() == "internal/format/advice" {
		return nil
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if n.Sel.Name == "Join" && isShell(n.X) {
				bad = append(bad, s.at(n.Pos(), "only package advice quotes commands"))
			}
		case *ast.BinaryExpr, *ast.BasicLit:
			text := prose.ReplaceAllString(template(n.(ast.Expr)), "")
			for what, pattern := range handBuilt {
				if found := pattern.FindString(text); found != "" {
					bad = append(bad, s.at(n.Pos(), "%q is %s: build it with package advice", strings.TrimSpace(found), what))
					return false
				}
			}
		}
		return true
	})
	return bad
}

// isShell reports whether an expression is a value of package shell, such as shell.Local() or shell.POSIX.
func isShell(e ast.Expr) bool {
	if call, ok := e.(*ast.CallExpr); ok {
		e = call.Fun
	}
	return isSelector(e, "shell", "")
}

func TestOnePackageBuildsSuggestions(t *testing.T) {
	for _, s := range sources(t) {
		report(t, adviceProblems(s))
	}
}

func TestAHandBuiltSuggestionIsFound(t *testing.T) {
	for expression, want := range map[string]bool{
		`fmt.Sprintf("'dlnode fetch %[2]s' copies it", err, dir)`: true,
		`"run dlnode tune show " + dir`:                           true,
		`"dlnode launch -n 1 --dir runs/" + name`:                 true,
		`"add --fork " + dir + " and --dir"`:                      true,
		`fmt.Sprintf("as in ignore: [%s]", names)`:                true,
		`fmt.Sprintf("add weights: {from: %s}", dir)`:             true,
		`shell.Local().Join(words)`:                               true,
		`fmt.Sprintf("%s is for dlnode eval (see %s)", a, b)`:     false,
		`fmt.Sprintf("set epochs: %d", n)`:                        false,
	} {
		s, err := parse("dataset/x.go", []byte("package x; var text = "+expression))
		if err != nil {
			t.Fatal(err)
		}
		if found := adviceProblems(s); (found != nil) != want {
			t.Errorf("%s: the problems are %q", expression, found)
		}
	}
}

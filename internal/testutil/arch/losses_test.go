package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// lossOwners may name losses: nn implements them, job parses them, and recipe knows what they mean. The others write jobs for tests.
var lossOwners = []string{"nn/", "job/", "internal/recipe/", "internal/testutil/", "internal/tests/"}

// lossLiteral matches a string that is the name of a loss or a telling part of one. A message has spaces.
var lossLiteral = regexp.MustCompile("^[\"`](\\w*crossentropy|sparse_|mean_\\w+_error|huber|mse|mae|bce)[\"`]$")

// lossProblems checks that a file does not infer the task from the name of a loss. It may test whether a loss is set, and whether two jobs
// have the same one.
func lossProblems(s source) (bad []string) {
	if s.test || matchAny(lossOwners, s.path) {
		return nil
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		if namesOrComparesLoss(n) {
			bad = append(bad, s.at(n.Pos(), "this names or compares a loss; ask internal/recipe for the task instead"))
		}
		return true
	})
	return bad
}

func namesOrComparesLoss(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BasicLit:
		return lossLiteral.MatchString(n.Value)
	case *ast.SwitchStmt:
		return isLoss(n.Tag)
	case *ast.IndexExpr:
		return isLoss(n.Index)
	case *ast.BinaryExpr:
		compares := n.Op == token.EQL || n.Op == token.NEQ
		return compares && isLoss(n.X) != isLoss(n.Y) && !isUnset(n.Y)
	case *ast.CallExpr:
		return strings.HasPrefix(types.ExprString(n.Fun), "strings.") && len(n.Args) > 0 && isLoss(n.Args[0])
	}
	return false
}

// isLoss reports whether an expression is a field or a variable named loss.
func isLoss(e ast.Expr) bool {
	if field, ok := e.(*ast.SelectorExpr); ok {
		e = field.Sel
	}
	name, ok := e.(*ast.Ident)
	return ok && strings.EqualFold(name.Name, "loss")
}

func isUnset(e ast.Expr) bool {
	return slices.Contains([]string{`""`, "nil", "0"}, types.ExprString(e))
}

func TestOnlyRecipesInferTheTaskFromALoss(t *testing.T) {
	for _, s := range sources(t) {
		report(t, lossProblems(s))
	}
	for code, rejected := range map[string]bool{
		`const binary = "binary_crossentropy"`:      true,
		`_ = j.Loss == recipe.Loss(recipe.Classes)`: true,
		`_ = "hinge" != loss`:                       true,
		`_ = strings.HasPrefix(o.Loss, "cat")`:      true,
		`_ = kinds[o.Loss]`:                         true,
		`switch j.Loss {}`:                          true,
		`_ = j.Loss == "" || j.Loss == was.Loss`:    false,
		`_ = "use mean_squared_error"`:              false,
	} {
		s, err := parse("infer/x.go", []byte("package x; func f() { "+code+" }"))
		if err != nil {
			t.Fatal(err)
		}
		if bad := lossProblems(s); (len(bad) > 0) != rejected {
			t.Errorf("%s: got the problems %q", code, bad)
		}
	}
}

package arch

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

const (
	numericsDir = "internal/compute/numerics"
	rulesFile   = root + "/" + numericsDir + "/rules.go"
)

// namesVersions lists the code that may name a numerics version, apart from tests. Test jobs have the version of their recorded hashes.
var namesVersions = []string{numericsDir + "/", "job/", "internal/testutil/testjobs/", "internal/tests/sim/workload.go"}

var (
	versionName     = regexp.MustCompile(`^V\d+$`)
	versionConstant = regexp.MustCompile(`^(numerics\.(Oldest|Newest|NewestReading)|(step|train)\.Numerics)\b`)
	versionValue    = regexp.MustCompile(`(?i)(numerics|numerics\.?of\(.*\)|numerics\.reading\(.*\))$`)
	positiveNumber  = regexp.MustCompile(`^[1-9]\d*$`)
)

// versionProblems checks that a file names no numerics version and compares none with a constant. It may compare the versions of two
// runs, and test for 0, which means that none is set. Versions are recognized by their names.
func versionProblems(s source) (bad []string) {
	if s.test || matchAny(namesVersions, s.path) {
		return nil
	}
	s.uses(module+"/"+numericsDir, func(pos token.Pos, name string) {
		if versionName.MatchString(name) {
			bad = append(bad, s.at(pos, "numerics.%s names a version; use a numerics.Rule", name))
		}
	})
	check := func(a, b ast.Expr) {
		x, y := types.ExprString(a), types.ExprString(b)
		if versionConstant.MatchString(y) || versionValue.MatchString(x) && positiveNumber.MatchString(y) {
			bad = append(bad, s.at(a.Pos(), "%s is compared with the version %s; use a numerics.Rule", x, y))
		}
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if n.Op.Precedence() == token.EQL.Precedence() {
				check(n.X, n.Y)
				check(n.Y, n.X)
			}
		case *ast.SwitchStmt:
			if n.Tag == nil {
				break
			}
			for _, clause := range n.Body.List {
				for _, value := range clause.(*ast.CaseClause).List {
					check(n.Tag, value)
				}
			}
		}
		return true
	})
	return bad
}

func TestOnlyNumericsAndJobNameVersions(t *testing.T) {
	for _, s := range sources(t) {
		report(t, versionProblems(s))
	}
	for statement, rejected := range map[string]bool{
		"v = numerics.V3":                 true,
		"_ = v < numerics.Newest":         true,
		"_ = numerics.Of(v) > 4":          true,
		"_ = 2 == b.numerics":             true,
		"switch j.Numerics { case 3: }":   true,
		"_ = a.Numerics < b.Numerics":     false,
		"_ = numerics.OctalNumbers.In(v)": false,
	} {
		s, err := parse("nn/x.go", fmt.Appendf(nil, "package x; import %q; func f() { %s }", module+"/"+numericsDir, statement))
		if err != nil {
			t.Fatal(err)
		}
		if problems := versionProblems(s); (problems != nil) != rejected {
			t.Errorf("%s: got the problems %q, want some: %v", statement, problems, rejected)
		}
	}
}

// numericsRule is a constant of rulesFile.
type numericsRule struct{ name, last, behavior string }

func numericsRules(t *testing.T) (rules []numericsRule) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), rulesFile, nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		if c, ok := n.(*ast.ValueSpec); ok {
			rules = append(rules, numericsRule{c.Names[0].Name, types.ExprString(c.Values[0]), strings.TrimSpace(c.Comment.Text())})
		}
	}
	return rules
}

func TestNumericsRulesAreDocumented(t *testing.T) {
	for _, r := range numericsRules(t) {
		if !strings.HasSuffix(r.behavior, ".") {
			t.Errorf("%s: %s needs a comment on its line that describes the old behavior", rulesFile, r.name)
		}
	}
}

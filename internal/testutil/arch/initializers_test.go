package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

func TestNoInitializerHidesAnUnrelatedStatement(t *testing.T) {
	for _, s := range sources(t) {
		if !s.test {
			report(t, initializerProblems(s))
		}
	}
}

// initializerProblems reports each if and switch whose initializer neither declares a variable nor assigns to something that the
// condition reads. A reader who skips the branch would miss such a statement, although it always runs.
func initializerProblems(s source) (problems []string) {
	for n := range ast.Preorder(s.file) {
		init, conditions := header(n)
		if init != nil && !prepares(init, conditions) {
			problems = append(problems, s.at(init.Pos(), "the initializer is unrelated to the condition: move it to a line of its own"))
		}
	}
	return problems
}

// header returns the initializer of an if or switch, and the expressions that select its branch.
func header(n ast.Node) (init ast.Stmt, conditions []ast.Node) {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init, []ast.Node{n.Cond}
	case *ast.TypeSwitchStmt:
		return n.Init, []ast.Node{n.Assign}
	case *ast.SwitchStmt:
		if n.Tag != nil {
			conditions = append(conditions, n.Tag)
		}
		for _, clause := range n.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, e)
			}
		}
		return n.Init, conditions
	}
	return nil, nil
}

// prepares reports whether a statement declares a variable, or assigns to something that one of the conditions reads.
func prepares(init ast.Stmt, conditions []ast.Node) bool {
	isRead := func(target ast.Expr) bool {
		return slices.ContainsFunc(conditions, func(c ast.Node) bool { return mentions(c, types.ExprString(target)) })
	}
	switch init := init.(type) {
	case *ast.AssignStmt:
		return init.Tok == token.DEFINE || slices.ContainsFunc(init.Lhs, isRead)
	case *ast.IncDecStmt:
		return isRead(init.X)
	}
	return false
}

// mentions reports whether an expression with the given text occurs in a node.
func mentions(in ast.Node, text string) bool {
	for n := range ast.Preorder(in) {
		if e, ok := n.(ast.Expr); ok && types.ExprString(e) == text {
			return true
		}
	}
	return false
}

func TestOnlyUnrelatedInitializersAreReported(t *testing.T) {
	for statement, want := range map[string]int{
		`if err = f(); err != nil {}`:            0,
		`if v, ok := m[k]; ok {}`:                0,
		`if p.n, err = f(); err != nil {}`:       0,
		`if p.left--; p.left == 0 {}`:            0,
		`switch p.n = f(); { case p.n > 0: }`:    0,
		`switch p.n = f(); p.n {}`:               0,
		`if p.Close(); p.node == nil {}`:         1,
		`if p.keys = f(); p.model != nil {}`:     1,
		`if a {} else if n++; b {}`:              1,
		`switch n = f(); { case a: println(n) }`: 1,
		`switch f(); v.(type) {}`:                1,
	} {
		s, err := parse("x.go", []byte("package x; func _() { "+statement+" }"))
		if err != nil {
			t.Fatal(err)
		}
		if got := initializerProblems(s); len(got) != want {
			t.Errorf("%s: problems %q, want %d", statement, got, want)
		}
	}
}

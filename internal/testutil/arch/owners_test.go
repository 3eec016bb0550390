package arch

import (
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
)

// isProduct reports whether a file is a part of the product, and not of its tests.
func isProduct(s source) bool {
	return !s.test && !slices.Contains([]string{"internal/testutil", "internal/tests"}, layerOf(s.dir()))
}

// layoutProblems finds the paths in a run directory that a file builds without package rundir.
func layoutProblems(s source) (bad []string) {
	if !isProduct(s) || s.dir() == "internal/rundir" {
		return nil
	}
	names := append(rundir.Names(), rundir.Parent, rundir.TrialsName, rundir.OriginName)
	// nameIn returns the name in a run directory that is an element of a literal path, or "".
	nameIn := func(n ast.Node) string {
		literal, ok := n.(*ast.BasicLit)
		if !ok {
			return ""
		}
		text, _ := strconv.Unquote(literal.Value) // a number has no name
		for element := range strings.SplitSeq(text, "/") {
			if slices.Contains(names, element) {
				return element
			}
		}
		return ""
	}
	ast.Inspect(s.file, func(n ast.Node) bool {
		if name := nameIn(n); strings.ContainsAny(strings.TrimPrefix(name, ".lock"), ".-") { // the others are also words, or suffixes
			bad = append(bad, s.at(n.Pos(), "only package rundir names %s", name))
		}
		call, ok := n.(*ast.CallExpr)
		if !ok || !isSelector(call.Fun, "filepath", "Join") {
			return true
		}
		for _, arg := range call.Args {
			if nameIn(arg) != "" || isSelector(arg, "rundir", "") {
				bad = append(bad, s.at(arg.Pos(), "only package rundir builds paths in a run directory"))
			}
		}
		return true
	})
	return bad
}

// isSelector reports whether an expression is pkg.name. An empty name stands for all.
func isSelector(e ast.Expr, pkg, name string) bool {
	selector, ok := e.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	x, ok := selector.X.(*ast.Ident)
	return ok && x.Name == pkg && (name == "" || selector.Sel.Name == name)
}

// notInTheCommand lists the packages that cmd/dlnode reaches only through the packages that own a run.
var notInTheCommand = []string{"internal/sys/bridge", "internal/node/rendezvous", "internal/node/startup", "internal/engine/ledger"}

func commandProblems(s source) (bad []string) {
	s.imports(func(pos token.Pos, path string) {
		if !s.test && s.dir() == "cmd/dlnode" && slices.Contains(notInTheCommand, strings.TrimPrefix(path, module+"/")) {
			bad = append(bad, s.at(pos, "the command may not import %s", path))
		}
	})
	return bad
}

// ofCards lists the packages that know NVIDIA's cards, with all below them.
var ofCards = []string{"internal/sys/card", "internal/compute/device/gpu", "internal/compute/ptx", "cmd/dlnode-card"}

// cardProblems checks that the rest of the product reaches those packages only through package devices.
func cardProblems(s source) (bad []string) {
	knowsCards := func(dir string) bool {
		return slices.ContainsFunc(ofCards, func(root string) bool { return within(dir, root) })
	}
	if !isProduct(s) || knowsCards(s.dir()) || s.dir() == "internal/node/devices" {
		return nil
	}
	s.imports(func(pos token.Pos, path string) {
		if knowsCards(strings.TrimPrefix(path, module+"/")) {
			bad = append(bad, s.at(pos, "only package devices may import %s", path))
		}
	})
	return bad
}

func TestOnePackageChoosesTheDevice(t *testing.T) {
	for _, s := range sources(t) {
		report(t, cardProblems(s))
	}
}

func TestOnePackageOwnsTheLayoutOfARun(t *testing.T) {
	for _, s := range sources(t) {
		report(t, layoutProblems(s))
	}
}

func TestTheCommandNeitherStartsNorScoresARunItself(t *testing.T) {
	for _, s := range sources(t) {
		report(t, commandProblems(s))
	}
}

// schemeFiles lists the files of package step that know of pooling, rounds and quantization.
var schemeFiles = []string{
	"scheme.go", "batching.go", "stepping.go", "quantization.go", "virtualworker.go",
	"pooled.go", "pooled_rounds.go", "rounds.go", "deal.go",
}

// schemeFields lists the fields that tell which scheme a task has, and schemeTypes the types that do.
var (
	schemeFields = []string{"Sync", "Pooled", "RateFactor", "RateWarmup"}
	schemeTypes  = []string{"dividedBatches", "sharedBatches", "pooledBatches", "rounds", "pooledRounds"}
)

// schemeProblems finds the places where another file of package step looks at these instead of asking the scheme.
func schemeProblems(s source) (bad []string) {
	if s.test || s.dir() != "internal/engine/step" || slices.Contains(schemeFiles, path.Base(s.path)) {
		return nil
	}
	const text = "only the files of the scheme use %s: add a method to the scheme"
	ast.Inspect(s.file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if slices.Contains(schemeFields, n.Sel.Name) || isSelector(n, "a", "round") {
				bad = append(bad, s.at(n.Pos(), text, n.Sel.Name))
			}
		case *ast.Ident:
			if slices.Contains(schemeTypes, n.Name) {
				bad = append(bad, s.at(n.Pos(), text, n.Name))
			}
		}
		return true
	})
	return bad
}

func TestOnlyTheSchemeKnowsOfPoolingRoundsAndQuantization(t *testing.T) {
	for _, s := range sources(t) {
		report(t, schemeProblems(s))
	}
}

package arch

import (
	"go/ast"
	"testing"
)

// A target that calls testing.F.Fuzz itself would pass an input that takes all memory or time.
func TestFuzzTargetsHaveABudget(t *testing.T) {
	for _, s := range sources(t) {
		if s.dir() == "internal/testutil/fuzz" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && isSelector(call.Fun, "f", "Fuzz") {
				t.Error(s.at(call.Pos(), "use fuzz.Run instead of f.Fuzz"))
			}
			return true
		})
	}
}

package arch

import (
	"go/token"
	"testing"
)

// aboveSupply lists the code that asks package supply, and so works for data that is stored in any way.
var aboveSupply = []string{"internal/engine/", "internal/evaluate/", "internal/node/", "internal/run/", "observe/"}

func TestTheEngineDoesNotKnowTablesInPlace(t *testing.T) {
	t.Parallel()
	var bad []string
	for _, s := range sources(t) {
		if s.test || !matchAny(aboveSupply, s.path) {
			continue
		}
		s.uses(module+"/internal/data/parts", func(pos token.Pos, name string) {
			bad = append(bad, s.at(pos, "parts.%s knows how a table is read; ask package supply", name))
		})
	}
	report(t, bad)
}

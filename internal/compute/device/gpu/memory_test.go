package gpu

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/device/devicetest"
)

// A launch that reuses memory waits only for the users of the last tensor there. If no launch wrote that tensor, it
// would not wait for those of the one before it.
func TestALaunchWritesEachTensorInTheArena(t *testing.T) {
	t.Parallel()
	loops := 0
	for seed := range uint64(16) {
		source, _ := devicetest.Random(seed).Graph()
		code, err := Compile(source, Tuning{IsSmall: true})
		if err != nil {
			t.Fatal(err)
		}
		groups := slices.Collect(allGroups(slices.Concat(code.sections...)))
		for _, g := range groups {
			if c := g.control(); c != nil && c.isCounted {
				loops++
			}
			for _, root := range g.roots() {
				isWritten := slices.ContainsFunc(groups, func(g *group) bool { return g.writes(root) })
				if root.space == inArena && !isWritten {
					t.Errorf("seed %d: no launch writes a tensor of %d %v", seed, root.len, root.typ)
				}
			}
		}
	}
	if loops == 0 {
		t.Error("no function has a counted loop")
	}
}

package tabular

import (
	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/match"
)

// foldsSigns reports whether -1 and -1.0, or +1 and 1, are one class or category.
func (c *Options) foldsSigns() bool { return !numerics.LiteralSigns.In(c.Numerics) }

// folding returns the function that gives all spellings of a class or category one form.
func folding(signs bool) func(string) string {
	if signs {
		return column.FoldSigned
	}
	return column.Fold
}

// foldedNames returns the index of each category by its folded form.
func (c *Column) foldedNames() map[string]int {
	if c.Read.Signs {
		return match.FoldedSigned(c.Names)
	}
	return match.Folded(c.Names)
}

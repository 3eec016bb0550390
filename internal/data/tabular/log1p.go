package tabular

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// log1p returns log(1 + |v|) with the sign of v.
func log1p(v float64) float64 { return math.Copysign(fmath.Log(1+math.Abs(v)), v) }

// expm1 is the inverse of log1p. The rounding error of a normalized 0 gives 0.
func expm1(v float64) float64 {
	const roundingError = 1e-6
	if math.Abs(v) < roundingError {
		return 0
	}
	return math.Copysign(fmath.Exp(math.Abs(v))-1, v)
}

// markLog1p sets Log1p in the features that the options list. It fails for a listed column that is not numeric,
// unless the column was dropped, which depends on the training rows.
func (r *Fitted) markLog1p(columns []Column) error {
	for _, name := range r.Log1p {
		at := r.header.Find(name)
		if slices.Contains(r.unused, at) {
			continue
		}
		k := slices.IndexFunc(columns, func(c Column) bool { return at >= 0 && c.Name == r.Header[at] })
		if k < 0 || !columns[k].isAmount() {
			return fmt.Errorf("log1p: %q is not a numeric feature (remove it from the list)", name)
		}
		columns[k].Log1p = true
	}
	return nil
}

// isAmount reports whether a feature is the number in its column.
func (c *Column) isAmount() bool { return len(c.Names) == 0 && !c.Read.Truth && c.Read.Date == "" }

// Package fault injects bit flips into states and gradients, for tests of real processes.
package fault

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// Flip describes a bit flip to inject. Release builds inject none.
type Flip struct {
	What  string // one of flipTargets
	Step  uint64 // completed steps before the flip; later if the process joins with a newer state
	Lives int    // number of affected incarnations of the node; 0 and 1 both mean the first only
}

var flipTargets = []string{"parameter", "slot", "exponent", "metric", "gradient", "gradients"}

// ParseFlip parses "slot@20", or "slot@20x4" for four incarnations.
func ParseFlip(text string) (*Flip, error) {
	what, rest, _ := strings.Cut(text, "@")
	step, lives, many := strings.Cut(rest, "x")
	f := &Flip{What: what}
	var err error
	if f.Step, err = strconv.ParseUint(step, 10, 64); err == nil && many {
		f.Lives, err = strconv.Atoi(lives)
	}
	if err != nil || !slices.Contains(flipTargets, what) {
		return nil, fmt.Errorf("invalid flip %q: expected TARGET@STEP or TARGET@STEPxCOUNT, where TARGET is one of %s", text, strings.Join(flipTargets, ", "))
	}
	return f, nil
}

// ActiveIn reports whether the flip applies after the node has rejoined the given number of times. f may be nil.
func (f *Flip) ActiveIn(returns int) bool { return f != nil && returns < max(1, f.Lives) }

// InGradients reports whether the bit flips in gradients, not in the state.
func (f *Flip) InGradients() bool { return strings.HasPrefix(f.What, "gradient") }

// Apply flips the bit in a state.
func (f *Flip) Apply(s *step.State) {
	switch f.What {
	case "parameter":
		flipBit(s.Params(), len(s.Params())/2)
	case "slot":
		last := s.Slots()[len(s.Slots())-1]
		flipBit(last, len(last)/3)
	case "exponent":
		s.GradExps[len(s.GradExps)-1] ^= 1 << 3
	case "metric":
		s.Running[0] = report.Number(math.Float64frombits(math.Float64bits(float64(s.Running[0])) ^ 1<<40))
	}
}

// GradientFault returns the fault that flips the bit in gradients, from f.Step on. The target "gradient" affects one spot-checked
// gradient and then sets hit; "gradients" affects all.
func (f *Flip) GradientFault(hit *atomic.Bool) step.GradientFault {
	return func(a *step.Attempt, microbatch, lo int, grads []float32) {
		if lo > 0 || a.Step < f.Step || f.What == "gradient" && (!slices.Contains(a.SpotChecks, microbatch) || hit.Swap(true)) {
			return
		}
		flipBit(grads, 0)
	}
}

// flipBit flips a bit in the exponent of an element, which multiplies or divides it by 4.
func flipBit(v []float32, i int) { v[i] = math.Float32frombits(math.Float32bits(v[i]) ^ 1<<24) }

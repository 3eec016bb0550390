package fast

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// The NaNs of an output become canonical while it is still in the cache: tile by tile if a loop computes it, and
// otherwise right after its step.

// canonicalizers has the function that replaces the NaNs of dst, for each type of floats.
var canonicalizers = map[program.Type]vectorFunc{
	program.Float32: func(dst, _, _, _ []byte) {
		const notFinite = 255 // the exponent field
		if kernel.MaxExponent(cast[float32](dst)) == notFinite {
			program.Tensor{Shape: program.Shape{Type: program.Float32}, Data: dst}.CanonicalizeNaNs()
		}
	},
	program.Float64: func(dst, _, _, _ []byte) {
		program.Tensor{Shape: program.Shape{Type: program.Float64}, Data: dst}.CanonicalizeNaNs()
	},
}

// emitCanonicalization appends the instructions for the outputs that a loop computes. A chain needs none.
func (c *coder) emitCanonicalization() {
	for _, p := range c.code {
		if t := p.result.memory; t != nil && t.needsCanonicalNaNs && p.fold == nil {
			t.needsCanonicalNaNs = false
			if !p.isChained {
				c.emit(instruction{apply: canonicalizers[t.typ]}, p.result)
			}
		}
	}
}

// appendWithCanonicalNaNs appends the task of a function's step, and loops for those of its outputs that still need it.
func appendWithCanonicalNaNs(tasks []task, s *step) []task {
	tasks = append(tasks, s.task)
	for _, t := range s.writes {
		if t.needsCanonicalNaNs && t.len > 0 {
			code := []instruction{{apply: canonicalizers[t.typ], dst: operand{memory: t, size: t.typ.Size()}}}
			l := &loop{code: code, len: t.len, span: t.len, chunk: tileLen, tile: tileLen, cost: elementCost(1)}
			tasks = append(tasks, l)
		}
	}
	return tasks
}

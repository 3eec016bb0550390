// Package programtest generates random valid functions and their inputs, for property tests of executors and of
// transformations. Over many seeds, the functions have every operation with every type and attribute. The same seed and
// Config give the same function on every machine.
package programtest

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Config says what to generate. The zero value gives small functions with everything in them.
type Config struct {
	Ops    int            // operations to draw, without those that prepare their operands; default 12
	MaxDim int            // the usual limit of a dimension; default 5. Some dimensions are 0 or 1.
	MaxLen int            // the limit of the elements of an operand that is drawn freely; default 2000
	Codes  []program.Code // the operations to draw from, with repetition as weight; default all
	Types  []program.Type // the types to draw from, where an operation accepts one of them; default all

	// Inputs, if not nil, are exactly the function's inputs. All other operands are then constants.
	Inputs []program.Shape
	// Tame leaves out empty tensors, and elements that are infinite, NaN, subnormal or extreme. Operations may still
	// compute such elements.
	Tame bool
}

// WideLen is the least MaxLen with which some convolutions are wide enough for Winograd's algorithm.
const WideLen = 4096

func (c Config) withDefaults() Config {
	c.Ops, c.MaxDim, c.MaxLen = cmp.Or(c.Ops, 12), cmp.Or(c.MaxDim, 5), cmp.Or(c.MaxLen, 2000)
	if c.Codes == nil {
		c.Codes = program.Codes()
	}
	if c.Types == nil {
		c.Types = program.Types()
	}
	return c
}

// Function returns a random valid function. Its outputs are all results that nothing else uses, and a few others. No
// loop in it exceeds its bound.
func Function(seed uint64, c Config) *program.Function {
	g := newGenerator(&dice{stream: rng.New(seed, rng.Data, 0, 0, 0)}, c.withDefaults(), 0)
	g.drawOps()
	return g.finish(g.outputs())
}

// Inputs returns random inputs for a function. Integers are mostly small, so that they serve as indices.
func Inputs(seed uint64, f *program.Function, c Config) []program.Tensor {
	d := &dice{stream: rng.New(seed, rng.Data, 1, 0, 0)}
	inputs := make([]program.Tensor, len(f.Inputs))
	for i, s := range f.Inputs {
		inputs[i] = d.tensor(s, c.Tame)
	}
	return inputs
}

// Diff describes the first difference in the shapes or bits of two lists of tensors, or returns "" if there is none.
func Diff(got, want []program.Tensor) string {
	if len(got) != len(want) {
		return fmt.Sprintf("%d tensors, want %d", len(got), len(want))
	}
	for i, g := range got {
		w := want[i]
		if !g.Equal(w.Shape) {
			return fmt.Sprintf("tensor %d is %v, want %v", i, g.Shape, w.Shape)
		}
		size := g.Type.Size()
		for j := range g.Len() {
			if a, b := g.Data[j*size:][:size], w.Data[j*size:][:size]; !bytes.Equal(a, b) {
				const format = "element %d of tensor %d (%v) is %v (bytes %x), want %v (bytes %x)"
				return fmt.Sprintf(format, j, i, g.Shape, g.Float64s()[j], a, w.Float64s()[j], b)
			}
		}
	}
	return ""
}

package traced

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// A variable that is stored in 16 bits has only these in a state, on the host as on a device. The CPU reads it where it
// is, and a device widens it within each graph. On both, the update ends by rounding its next value.

// isNarrowed reports whether a state has the variable in 16 bits.
func (v *variable) isNarrowed() bool { return v.Storage.IsHalf() && !v.isFrozen() && v.len > 0 }

// appendNarrowing lets a function round the next value of a variable, and returns its program.Words. values is the
// number of the function's values, which it keeps up to date.
func (v *variable) appendNarrowing(f *program.Function, values *int, next program.Value) (program.Value, error) {
	var b program.Builder
	narrowing, err := b.Function(v.Storage.Narrow(&b, b.Input(v.Shape)))
	if err != nil {
		return 0, err
	}
	renumbered := []program.Value{next}
	for _, op := range narrowing.Ops {
		op.Args, op.Origin = slices.Clone(op.Args), v.Name
		for i, arg := range op.Args {
			op.Args[i] = renumbered[arg]
		}
		f.Ops, renumbered = append(f.Ops, op), append(renumbered, program.Value(*values))
		*values++
	}
	return renumbered[narrowing.Outputs[0]], nil
}

// hasNaN reports whether the next value of a variable, as the update returns it, has a NaN.
func (v *variable) hasNaN(next program.Tensor) bool {
	if !v.isNarrowed() {
		return slices.ContainsFunc(next.Float64s(), math.IsNaN)
	}
	const withoutSign = 0x7fff
	infinity := map[program.Storage]uint16{program.BFloat16: 0x7f80, program.Float16: 0x7c00}[v.Storage]
	for half := range slices.Chunk(next.Data, 2) {
		if binary.LittleEndian.Uint16(half)&withoutSign > infinity {
			return true
		}
	}
	return false
}

// deviceShape returns the shape in which a device holds the variable.
func (v *variable) deviceShape() program.Shape {
	if v.isNarrowed() {
		return program.Words(v.Shape)
	}
	return v.Shape
}

// widened returns a variable as a step sees it, given what a device holds.
func (b *builder) widened(v *variable, held device.Value) device.Value {
	if !v.isNarrowed() {
		return held
	}
	return b.apply([]device.Value{held}, func(p *program.Builder, x []program.Value) program.Value {
		return v.Storage.Widen(p, x[0], v.Shape)
	})
}

// narrowed reverses widened.
func (b *builder) narrowed(v *variable, next device.Value) device.Value {
	if !v.isNarrowed() {
		return next
	}
	return b.apply([]device.Value{next}, func(p *program.Builder, x []program.Value) program.Value {
		return v.Storage.Narrow(p, x[0])
	})
}

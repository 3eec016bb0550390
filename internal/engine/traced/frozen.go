package traced

import (
	"bytes"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
	"github.com/dlnode/dlnode/internal/compute/program/fast"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// A frozen variable has no place in a State. A node holds its values once, in their own type, and each Start refers to
// them. So checksums, copies and checkpoints of a state never meet them.

// A FrozenTensor describes a frozen variable.
type FrozenTensor struct {
	Name  string // as in Stored
	Shape []int  // at least one axis
	Len   int
	Type  floats.Type
}

// storageTypes has the type of the values of a frozen variable.
var storageTypes = map[program.Storage]floats.Type{
	"": floats.F32, program.BFloat16: floats.BF16, program.Float16: floats.F16,
}

// FrozenBytes returns the size of the values of all frozen variables.
func (p *Program) FrozenBytes() (bytes int64) {
	for _, f := range p.Frozen {
		bytes += f.Type.Bytes(f.Len)
	}
	return bytes
}

func (v *variable) isFrozen() bool { return v.Role == program.Frozen }

// frozenInput returns a frozen variable as a plan of compileCall takes it.
func (v *variable) frozenInput(all []floats.Values) program.Tensor {
	t := program.Tensor{Shape: v.Shape, Data: all[v.frozenIndex].Bytes()}
	if v.Storage != "" {
		t.Shape = fast.StoredShape(v.Shape)
	}
	return t
}

// compileCall compiles a function that takes some slots, among which may be variables of 16 bits.
func (p *Program) compileCall(f *program.Function, args []divide.Slot, options fast.Options) *fast.Plan {
	options.Stored = map[int]program.Storage{}
	for i, slot := range args {
		if !slot.IsLocal && slot.Index < len(p.variables) && p.variables[slot.Index].Storage.IsHalf() {
			options.Stored[i] = p.variables[slot.Index].Storage
		}
	}
	return fast.Compile(f, options)
}

// holdFrozen gives the device the frozen variables as float32, unless it has them. No checksum of a state covers them,
// so it reads them back.
func (r *Resident) holdFrozen(all []floats.Values) error {
	if r.hasFrozen {
		return nil
	}
	const pieceLen = 4 << 20
	var piece []float32
	var returned []byte
	for i := range r.program.variables {
		v := &r.program.variables[i]
		for at := 0; v.isFrozen() && at < v.Shape.Len(); at += pieceLen {
			n := min(pieceLen, v.Shape.Len()-at)
			if n > len(piece) {
				piece, returned = make([]float32, n), make([]byte, 4*n)
			}
			all[v.frozenIndex].Copy(piece[:n], at)
			sent, buffer := tensors.Bytes(piece[:n]), r.variable(i).Slice(4*at, 4*n)
			r.device.Write(buffer, sent)
			r.device.Read(returned[:4*n], buffer)
			if err := r.device.Wait(); err != nil {
				return err
			}
			if !bytes.Equal(returned[:4*n], sent) {
				return r.failure("a frozen weight was corrupted between its memory and the host's")
			}
		}
	}
	r.hasFrozen = true
	return nil
}

package task

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// A task holds the frozen variables of a program as it does the frozen tensors of layers: they come with the initial
// state, whose memory they share, and are the shared base of its checkpoint.

// frozenName returns the name of a frozen variable in checkpoints and weights files.
func frozenName(f traced.FrozenTensor) string { return weightsPrefix + f.Name }

// NewFrozenTensors allocates the frozen variables of a program, for [ReadProgramTensors].
func NewFrozenTensors(p *traced.Program) (all []checkpoint.Tensor, err error) {
	if len(p.Frozen) == 0 {
		return nil, nil
	}
	if err := memlimit.CheckMore(p.FrozenBytes()); err != nil {
		err.What, err.Remedy = "holding the frozen weights", "provide more memory, or use a smaller model"
		return nil, err
	}
	for _, f := range p.Frozen {
		all = append(all, checkpoint.Tensor{Name: frozenName(f), Shape: f.Shape}.With(floats.Make(f.Type, f.Len)))
	}
	return all, nil
}

// ValuesOf returns the values of some tensors.
func ValuesOf(all []checkpoint.Tensor) (values []floats.Values) {
	for _, x := range all {
		values = append(values, x.Values())
	}
	return values
}

// HasFrozenVariables reports whether the task has a program with frozen variables.
func (t *Task) HasFrozenVariables() bool { return t.Program != nil && len(t.Program.Frozen) > 0 }

// FrozenVariables returns these in the order of the program. There are none until the task has its weights.
func (t *Task) FrozenVariables() []checkpoint.Tensor { return t.frozenVariables }

// holdFrozenVariables takes them from the tensors of a whole model. It copies only those that have another type there.
func (t *Task) holdFrozenVariables(src []checkpoint.Tensor) error {
	if !t.HasFrozenVariables() {
		return nil
	}
	byName := make(map[string]checkpoint.Tensor, len(src))
	for _, x := range src {
		byName[x.Name] = x
	}
	held := make([]checkpoint.Tensor, len(t.Program.Frozen))
	for i, f := range t.Program.Frozen {
		x, isStored := byName[frozenName(f)]
		if !isStored || !slices.Equal(x.Shape, f.Shape) {
			return fmt.Errorf("the checkpoint has no tensor %s of the shape %v", frozenName(f), f.Shape)
		}
		if values := x.Values(); values.Type() != f.Type {
			x = x.With(floats.Make(f.Type, f.Len))
			if !values.CopyTo(x.Values()) {
				return fmt.Errorf("tensor %s of the checkpoint has values that %s lacks", x.Name, f.Type)
			}
		}
		held[i] = x
	}
	t.frozenVariables = held
	return nil
}

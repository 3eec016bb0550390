package tensors

import (
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/nn"
)

// Frozen tensors are never modified, so a process needs each only once: its models, its snapshots and the checkpoints that it reads all
// share the same memory, which has 16 bits per value if that is exact, or the quantized blocks of a GGUF file.

// Held lists the frozen tensors that a model holds outside its parameter vector, without copying.
func Held(m *nn.Model) []checkpoint.Tensor {
	all := heldShapes(m)
	for i, t := range all {
		all[i] = t.With(floats.Values(m.HeldValues(i)))
	}
	return all
}

func heldShapes(m *nn.Model) (all []checkpoint.Tensor) {
	for _, t := range m.HeldTensors() {
		all = append(all, checkpoint.Tensor{Name: t.Name, Shape: t.Shape})
	}
	return all
}

// Index returns the hashes of the tensors' pieces. See [pieces.Index.Hash] for known.
func Index(all []checkpoint.Tensor, known pieces.Index) pieces.Index {
	x := pieces.Index{}
	for _, t := range all {
		x[t.Name] = pieces.Tensor{Shape: t.Shape, Values: t.Values()}
	}
	x.Hash(known)
	return x
}

// Hold makes a model hold the tensors of the same names in src, whose memory it shares. It fails as Copy does.
func Hold(m *nn.Model, src []checkpoint.Tensor) error {
	return eachPair(heldShapes(m), src, func(i int, v floats.Values) { m.Hold(i, nn.HeldValues(v)) })
}

// Take is like Hold for tensors that may be parts of a larger vector. It moves those in float32 to memory of their own, in 16 bits if that
// is exact, and leaves src undefined.
func Take(m *nn.Model, src []checkpoint.Tensor) error {
	return eachPair(heldShapes(m), src, func(i int, v floats.Values) {
		from := v
		if v.Type() == floats.F32 {
			v = floats.Make(floats.Narrowest(v), v.Len())
			move(v, from)
		}
		m.Hold(i, nn.HeldValues(v))
	})
}

// Load returns a model with the tensors of src, and its parameters. m is the model that build returns for spec. With spec.HoldFrozen, or
// if src has narrow frozen tensors, the result is another model, which shares the memory of all frozen tensors with src.
func Load(m *nn.Model, spec nn.Spec, build func(nn.Spec) (*nn.Model, error), src []checkpoint.Tensor) (_ *nn.Model, params []float32, err error) {
	narrow := func(t nn.Tensor) bool {
		x, _ := checkpoint.Find(src, t.Name)
		return t.Use == nn.Frozen && x.Values().Type() != floats.F32
	}
	if spec.HoldFrozen = spec.HoldFrozen || slices.ContainsFunc(m.Tensors(), narrow); spec.HoldFrozen {
		if m, err = build(spec); err != nil {
			return nil, nil, err
		}
	}
	if err := Hold(m, src); err != nil {
		return nil, nil, err
	}
	params = make([]float32, m.NumParams())
	return m, params, Copy(Of(m, "", params), src)
}

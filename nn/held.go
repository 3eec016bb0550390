package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// HeldValues are the values of a held tensor: float32, or 16-bit numbers or quantized blocks, which take less memory and give the
// results of their float32 values.
type HeldValues = kernel.Values

// heldTensor is the memory of a frozen tensor outside the parameter vector. It has none until Model.Hold or Model.Held is called.
type heldTensor struct {
	HeldValues
	readsNarrow bool // its operations accept 16-bit and quantized values
}

// widen makes sure that the tensor has n float32 values.
func (h *heldTensor) widen(n int) {
	if h.Float32 == nil {
		x := make([]float32, n)
		h.Copy(x[:h.Len()], 0)
		h.HeldValues = HeldValues{Float32: x}
	}
}

// mayStayNarrow declares that the operations of a tensor read it through Tensor.values.
func (t Tensor) mayStayNarrow() {
	if t.held != nil && !t.held.readsNarrow { // other models may be reading it: see Spec.HeldBy
		t.held.readsNarrow = true
	}
}

// values is like Tensor.of, for a tensor that may have 16-bit or quantized values.
func (t *Tensor) values(flat []float32) kernel.Values {
	if t.held != nil {
		return t.held.HeldValues
	}
	return kernel.Values{Float32: flat[t.Off : t.Off+t.Len]}
}

// memoryOf returns the memory of the held tensor that has the name and the length of t, or else a new one. m may be nil.
func (m *Model) memoryOf(t Tensor) *heldTensor {
	for i := 0; m != nil && i < len(m.held); i++ {
		if h := m.held[i]; h.Name == t.Name && h.Len == t.Len {
			return h.held
		}
	}
	return new(heldTensor)
}

// HeldTensors returns the frozen tensors that the model stores outside the parameter vector (see [Spec.HoldFrozen]). Each needs its
// values before the first forward pass, from [Model.Hold] or [Model.Held]. The caller must not modify the result.
func (m *Model) HeldTensors() []Tensor { return m.held }

// Hold makes v the values of held tensor i, without copying them. Only the kernels of dense layers and projections and the tables of
// embeddings stay 16-bit or quantized; other tensors are converted. Hold must not be called while the model is in use.
func (m *Model) Hold(i int, v HeldValues) {
	t := m.held[i]
	if v.Len() != t.Len {
		panic("nn: Hold: wrong number of values for " + t.Name)
	}
	t.held.HeldValues = v
	if !t.held.readsNarrow {
		t.held.widen(t.Len)
	}
}

// HeldValues returns the values of held tensor i. It has none before [Model.Hold] or [Model.Held].
func (m *Model) HeldValues(i int) HeldValues { return m.held[i].held.HeldValues }

// Held returns [Model.HeldTensors] and their values, for the caller to fill or to read. It allocates any missing values
// and converts narrow values to float32, so its first call must not overlap with other uses of the model.
func (m *Model) Held() ([]Tensor, [][]float32) {
	values := make([][]float32, len(m.held))
	for i, t := range m.held {
		t.held.widen(t.Len)
		values[i] = t.held.Float32
	}
	return m.held, values
}

package nn

// OutputLen returns the number of values that the model outputs for one sample of the given shape. For a multi-output model it is
// the output length of the last layer.
func (s *Spec) OutputLen(input []int) (int, error) {
	shape, err := s.OutputShape(input)
	if err != nil {
		return 0, err
	}
	return volumeUpTo(maxSequence, shape)
}

// OutputShape returns the output shape of the last layer for one sample of the given shape.
func (s *Spec) OutputShape(input []int) ([]int, error) {
	b, _, err := buildLayers(Spec{Layers: s.Layers, Inputs: s.Inputs, Frozen: s.Frozen || s.Lora != nil}, input)
	if err != nil {
		return nil, err
	}
	return b.shape, nil
}

// OutputOf returns the range of a layer's values within the output of Forward for one sample. ok is false unless the layer is one
// of the outputs of a multi-output model.
func (m *Model) OutputOf(layer string) (lo, hi int, ok bool) {
	for _, h := range m.heads {
		if h.name == layer && layer != "" {
			return h.at, h.at + h.output, true
		}
	}
	return 0, 0, false
}

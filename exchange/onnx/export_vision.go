package onnx

import (
	"slices"

	"github.com/dlnode/dlnode/nn"
)

func (e *exporter) layerScale(_ *nn.LayerScale, at site) (*value, error) {
	in := at.in[0]
	return &value{shape: in.shape, last: e.on("Mul", e.asLast(in), e.constantOf(at, "gamma")), mask: in.mask}, nil
}

// patchPositionEmbedding pads the patches with a timestep of zeros and adds a constant: the layer's output for an input of zeros.
func (e *exporter) patchPositionEmbedding(l *nn.PatchPositionEmbedding, at site) (*value, error) {
	in, alone := at.in[0], nn.NewPatchPositionEmbedding()
	alone.GridSize = l.GridSize
	m, err := build(nn.Spec{Layers: []nn.LayerSpec{alone, nn.NewFlatten()}}, in.shape)
	if err != nil {
		return nil, err
	}
	token, _ := e.tensor(at, "class_token")
	table, _ := e.tensor(at, "position_embedding")
	zeros := &nn.Batch{N: 1, X: make([]float32, m.InputLen())}
	added := m.NewPredictionWorkspace(1).Forward(slices.Concat(token.Data, table.Data), zeros, nn.Key{}, false)
	patches := e.reshape(e.asLast(in), at.output[0]-1, at.output[1])
	at.in = []*value{{shape: at.output, last: e.on("Pad", patches, e.ints(0, 1, 0, 0, 0, 0))}}
	return e.addPositions(at, added), nil
}

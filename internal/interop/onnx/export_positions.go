package onnx

import (
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// positionEmbedding adds the layer's position table, without its first skip rows.
func (e *exporter) positionEmbedding(at site, skip int) *value {
	table, _ := e.tensor(at, "embeddings")
	return e.addPositions(at, table.Data[skip*at.output[1]:])
}

func (e *exporter) sinePositionEncoding(l *nn.SinePositionEncoding, at site) *value {
	table := make([]float32, at.output[0]*at.output[1])
	kernel.SineTable(table, at.output[1], l.MaxWavelength)
	return e.addPositions(at, table)
}

func (e *exporter) tokenAndPositionEmbedding(l *nn.TokenAndPositionEmbedding, at site) *value {
	token, position := at, at
	token.tensors += "/token_embedding"
	position.tensors += "/position_embedding"
	tokens := nn.NewEmbedding(l.VocabularySize, l.EmbeddingDim)
	tokens.MaskZero, tokens.PaddingID = l.MaskZero, l.PaddingID
	segments := ""
	if l.NumSegments > 0 { // an input is ID + segment·vocabulary size
		ids, size := e.asIDs(at.in[0]), e.ints(l.VocabularySize)
		segments = e.on("Gather", e.constantOf(token, "segment_embeddings"), e.on("Div", ids, size))
		token.in = []*value{{shape: at.in[0].shape, ids: e.on("Mod", ids, size)}}
	}
	v := e.embedding(tokens, token)
	if segments != "" {
		v.last = e.on("Add", v.last, segments)
	}
	position.in = []*value{v}
	return e.positionEmbedding(position, l.PositionOffset)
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

// tokenPooling selects the first or last unmasked timestep, or the maximum of the unmasked timesteps.
func (e *exporter) tokenPooling(l *nn.TokenPooling, at site) *value {
	in := at.in[0]
	x, m := e.asLast(in), in.mask
	switch {
	case l.Mode == "max":
		if m != nil {
			x = e.on("Where", e.cast(e.on("Unsqueeze", m.steps, e.ints(2)), onnxpb.Bool), x, e.scalar(-math.MaxFloat32))
		}
		x = e.on("GlobalMaxPool", e.asFirst(&value{shape: in.shape, last: x}))
	case m == nil:
		x = e.node("Gather", []string{x, e.ints(map[string]int{"last": -1}[l.Mode])}, integer("axis", 1))
	default:
		last := integer("select_last_index", map[string]int{"last": 1}[l.Mode])
		x = e.at(x, e.node("ArgMax", []string{e.cast(m.steps, floatType)}, integer("axis", 1), last))
	}
	x = e.reshape(x, at.output...)
	if m != nil {
		x = e.where(x, e.on("Min", m.lengths, e.ints(1)))
	}
	return &value{shape: at.output, last: x}
}

// addPositions adds the first rows of a position table to each sequence.
func (e *exporter) addPositions(at site, table []float32) *value {
	in, steps, values := at.in[0], at.output[0], at.output[1]
	rows := e.floats(at.tensors+"/positions", []int{steps, values}, table[:steps*values])
	return &value{shape: at.output, last: e.on("Add", e.asLast(in), rows), mask: in.mask}
}

// reversed computes x·tableᵀ with the table of an embedding layer (tied weights).
func (e *exporter) reversed(l *nn.Shared, at site) *value {
	at.tensors = at.tensors[:strings.LastIndexByte(at.tensors, '/')+1] + l.Layer
	if _, ok := e.tensor(at, "embeddings"); !ok {
		at.tensors += "/token_embedding"
	}
	in := at.in[0]
	table := e.transpose(e.constantOf(at, "embeddings"), 1, 0)
	return &value{shape: at.output, last: e.on("MatMul", e.asLast(in), table), mask: in.mask}
}

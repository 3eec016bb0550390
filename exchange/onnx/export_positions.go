package onnx

import (
	"math"
	"strings"

	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/nn"
)

func (e *exporter) positionEmbedding(_ *nn.PositionEmbedding, at site) (*value, error) {
	table, _ := e.tensor(at, "embeddings")
	return e.addPositions(at, table.Data), nil
}

func (e *exporter) sinePositionEncoding(l *nn.SinePositionEncoding, at site) (*value, error) {
	table := make([]float32, at.output[0]*at.output[1])
	kernel.SineTable(table, at.output[1], l.MaxWavelength)
	return e.addPositions(at, table), nil
}

func (e *exporter) tokenAndPositionEmbedding(l *nn.TokenAndPositionEmbedding, at site) (*value, error) {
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
	v, err := e.embedding(tokens, token)
	if err != nil {
		return nil, err
	}
	if segments != "" {
		v.last = e.on("Add", v.last, segments)
	}
	position.in = []*value{v}
	table, _ := e.tensor(position, "embeddings")
	return e.addPositions(position, table.Data[l.PositionOffset*l.EmbeddingDim:]), nil
}

// tokenPooling selects the first or last unmasked timestep, or the maximum of the unmasked timesteps.
func (e *exporter) tokenPooling(l *nn.TokenPooling, at site) (*value, error) {
	in := at.in[0]
	x, m := e.asLast(in), in.mask
	switch {
	case l.Mode == "max":
		if m != nil {
			x = e.on("Where", e.cast(e.on("Unsqueeze", m.steps, e.ints(2)), onnxpb.TensorProto_BOOL), x, e.scalar(-math.MaxFloat32))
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
	return &value{shape: at.output, last: x}, nil
}

// addPositions adds the first rows of a position table to each sequence.
func (e *exporter) addPositions(at site, table []float32) *value {
	in, steps, values := at.in[0], at.output[0], at.output[1]
	rows := e.floats(at.tensors+"/positions", []int{steps, values}, table[:steps*values])
	return &value{shape: at.output, last: e.on("Add", e.asLast(in), rows), mask: in.mask}
}

// reversed computes x·tableᵀ with the table of an embedding layer (tied weights).
func (e *exporter) reversed(l *nn.Shared, at site) (*value, error) {
	at.tensors = at.tensors[:strings.LastIndexByte(at.tensors, '/')+1] + l.Layer
	if _, ok := e.tensor(at, "embeddings"); !ok {
		at.tensors += "/token_embedding"
	}
	in := at.in[0]
	table := e.node("Transpose", []string{e.constantOf(at, "embeddings")}, integers("perm", 1, 0))
	return &value{shape: at.output, last: e.on("MatMul", e.asLast(in), table), mask: in.mask}, nil
}

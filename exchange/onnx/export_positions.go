package onnx

import (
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
	tokens.MaskZero = l.MaskZero
	v, err := e.embedding(tokens, token)
	if err != nil {
		return nil, err
	}
	position.in = []*value{v}
	return e.positionEmbedding(nil, position)
}

// addPositions adds the first rows of a position table to each sequence.
func (e *exporter) addPositions(at site, table []float32) *value {
	in, steps, values := at.in[0], at.output[0], at.output[1]
	rows := e.floats(at.tensors+"/positions", []int{steps, values}, table[:steps*values])
	return &value{shape: at.output, last: e.on("Add", e.asLast(in), rows), mask: in.mask}
}

// reversed computes x·tableᵀ with the table of an embedding layer (tied weights).
func (e *exporter) reversed(l nn.LayerSpec, at site) *value {
	if _, ok := l.(*nn.TokenAndPositionEmbedding); ok {
		at.tensors += "/token_embedding"
	}
	in := at.in[0]
	table := e.node("Transpose", []string{e.constantOf(at, "embeddings")}, integers("perm", 1, 0))
	return &value{shape: at.output, last: e.on("MatMul", e.asLast(in), table), mask: in.mask}
}

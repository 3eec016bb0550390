package onnx

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/nn"
)

func (e *exporter) positionEmbedding(_ *nn.PositionEmbedding, at place) (*value, error) {
	table, _ := e.tensor(at, "embeddings")
	return e.placed(at, table.Data), nil
}

func (e *exporter) sinePositionEncoding(l *nn.SinePositionEncoding, at place) (*value, error) {
	table := make([]float32, at.output[0]*at.output[1])
	kernel.SineTable(table, at.output[1], l.MaxWavelength)
	return e.placed(at, table), nil
}

func (e *exporter) tokenAndPositionEmbedding(l *nn.TokenAndPositionEmbedding, at place) (*value, error) {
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

// placed adds the first rows of a table to the steps of sequences.
func (e *exporter) placed(at place, table []float32) *value {
	in, steps, values := at.in[0], at.output[0], at.output[1]
	rows := e.floats(at.tensors+"/positions", []int{steps, values}, table[:steps*values])
	return &value{shape: at.output, last: e.on("Add", e.asLast(in), rows), mask: in.mask}
}

// reversed is x·tableᵀ with the vectors of an embedding.
func (e *exporter) reversed(l nn.LayerSpec, at place) *value {
	if _, ok := l.(*nn.TokenAndPositionEmbedding); ok {
		at.tensors += "/token_embedding"
	}
	in := at.in[0]
	table := e.node("Transpose", []string{e.constantOf(at, "embeddings")}, integers("perm", 1, 0))
	return &value{shape: at.output, last: e.on("MatMul", e.asLast(in), table), mask: in.mask}
}

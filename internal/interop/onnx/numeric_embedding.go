package onnx

import (
	"math"

	"github.com/dlnode/dlnode/nn"
)

// numericEmbedding appends the vectors of the embedded features to the input.
func (e *exporter) numericEmbedding(l *nn.NumericEmbedding, at site) *value {
	in := at.in[0]
	vectors := at.output[0] - in.shape[0]
	if vectors == 0 {
		return in
	}
	x, n := e.asLast(in), vectors/l.OutputDim
	features := x
	if l.Features != nil {
		features = e.node("Gather", []string{x, e.ints(l.Features...)}, integer("axis", 1))
	}
	turns := e.on("Add", e.on("Mul", e.reshape(features, n, 1), e.constantOf(at, "frequency")), e.constantOf(at, "phase"))
	sines := e.on("Sin", e.on("Mul", turns, e.scalar(2*math.Pi)))
	byFeature := e.on("MatMul", e.transpose(sines, 1, 0, 2), e.constantOf(at, "kernel")) // [features, batch, output_dim]
	flat := e.reshape(e.transpose(byFeature, 1, 0, 2), vectors)
	return &value{shape: at.output, last: e.node("Concat", []string{x, flat}, integer("axis", 1))}
}

package onnx

import (
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// Output describes an output of an exported model: a float32 array with the batch as its first dimension.
type Output struct {
	Name    string
	Shape   []int    // of the result for one sample
	Content string   // description of the values
	Classes []string // class names, if known
}

// output makes a value an output of the graph. Predictions of target columns are converted back to their original units.
func (e *exporter) output(m *Model, name string, v *value, loss string, targets []dataset.Column, classes []string) {
	e.scope = name
	out := Output{Name: e.unique(name), Shape: v.shape, Content: "numbers", Classes: classes}
	y := e.asLast(v)
	switch {
	case len(targets) == 1 && len(targets[0].Names) > 0:
		out.Content, out.Classes = "the probability of each label", targets[0].Names
	case len(targets) > 0:
		y = e.restored(y, targets)
		var names []string
		for _, c := range targets {
			names = append(names, c.Name)
		}
		out.Content = strings.Join(names, ", ")
	case nn.Regression(loss):
	case len(v.shape) == 1 && v.shape[0] == 1:
		out.Content = "the probability of class 1"
		if len(classes) == 2 {
			out.Content = fmt.Sprintf("the probability of %q, and not of %q", classes[1], classes[0])
		}
	case len(v.shape) > 1:
		out.Content = "the probability of each class, for each step"
	default:
		out.Content = "the probability of each class"
	}
	e.result(y, out.Name, out.Shape)
	m.Outputs = append(m.Outputs, out)
}

// restored undoes the standardization of the target columns.
func (g *graph) restored(y string, targets []dataset.Column) string {
	var scale, center []float64
	for _, c := range targets {
		scale, center = append(scale, c.Scale), append(center, c.Center)
	}
	y = g.on("Mul", g.cast(y, onnxpb.Double), g.doubles("output/scale", scale...))
	return g.cast(g.on("Add", y, g.doubles("output/center", center...)), onnxpb.Float)
}

package onnx

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/recipe"
)

// Output describes an output of an exported model: an array with the batch as its first dimension.
type Output struct {
	Name    string
	Type    string   // NumPy dtype
	Shape   []int    // of the result for one sample
	Content string   // description of the values
	Classes []string // class names, if known
}

// output makes a value an output of the graph. Predictions of target columns are converted back to their original units.
// version is the numerics version of the model.
func (e *exporter) output(m *Model, o recipe.Output, v *value, version int) {
	e.scope = cmp.Or(o.Name, "output")
	head := o.Head()
	out := Output{Name: e.unique(e.scope), Shape: v.shape, Content: head.Content, Classes: head.Names}
	y, kind := e.asLast(v), onnxpb.Float
	switch targets := o.Columns(); {
	case head.UnitLength:
		y = e.node("LpNormalization", []string{y}, integer("axis", 1))
	case len(targets) == 1 && len(targets[0].Names) > 0:
		out.Classes = targets[0].Names
	case len(targets) > 0:
		isFar := slices.ContainsFunc(targets, func(c dataset.Column) bool { return tabular.NeedsFloat64(&c) })
		y = e.restored(y, targets)
		if isFar && !numerics.Float32Targets.In(version) {
			kind = onnxpb.Double
		} else {
			y = e.cast(y, kind)
		}
		var names []string
		for _, c := range targets {
			names = append(names, c.Name)
		}
		out.Content = strings.Join(names, ", ")
	}
	out.Type = numpy[kind]
	e.result(y, out.Name, kind, out.Shape)
	m.Outputs = append(m.Outputs, out)
}

// restored undoes the standardization of the target columns. The result is float64.
func (g *graph) restored(y string, targets []dataset.Column) string {
	var scale, center, floors []float64
	for _, c := range targets {
		floor := math.Inf(-1)
		if c.NonNegative {
			floor = 0
		}
		scale, center, floors = append(scale, c.Scale), append(center, c.Center), append(floors, floor)
	}
	y = g.on("Mul", g.cast(y, onnxpb.Double), g.doubles("output/scale", scale...))
	y = g.on("Add", y, g.doubles("output/center", center...))
	if slices.ContainsFunc(targets, func(c dataset.Column) bool { return c.NonNegative }) {
		y = g.on("Max", y, g.doubles("output/floor", floors...))
	}
	if targets[0].Log { // then it is the only target
		y = g.on("Exp", y)
	}
	return y
}

package infer

import (
	"cmp"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/recipe"
)

// A resultReader converts the outputs of a network for a batch to results, which share a few allocations.
type resultReader struct {
	pre     *dataset.Preprocessing
	outputs []recipe.Output
	names   []string // of the values of a single output
	topK    int

	precise [][]dataset.Column // the targets of each output that has Values64; nil if no output has them

	left  int       // the samples that have not been read
	y     []float32 // their outputs
	width int       // of one sample

	ranking []recipe.Choice
	classes []Class   // unused memory
	layers  []Output  // likewise
	doubles []float64 // likewise
}

// newResultReader returns a reader of y, which it converts in place to the units of the targets.
func (m *Model) newResultReader(network *inference.Predictor, y []float32, topK int) *resultReader {
	r := &resultReader{pre: m.pre, outputs: slices.Clone(network.All()), topK: cmp.Or(topK, math.MaxInt)}
	r.y, r.width = y, network.Model.OutputLen()
	r.left = len(y) / r.width
	for i := range r.outputs {
		r.outputs[i].Decision.Threshold = m.options.Threshold
	}
	steps := m.preprocess()
	names := steps.TargetNames()
	if len(names) == r.width && network.Outputs() == nil && network.Whole().Classes() == 0 {
		r.names = names
	}
	if !numerics.Float32Targets.In(m.job.Numerics) {
		r.findPreciseTargets(steps.TargetColumns())
	}
	return r
}

// findPreciseTargets sets r.precise.
func (r *resultReader) findPreciseTargets(targets []dataset.Column) {
	for k := range targets {
		if !tabular.NeedsFloat64(&targets[k]) {
			continue
		}
		if r.precise == nil {
			r.precise = make([][]dataset.Column, len(r.outputs))
		}
		for i, o := range r.outputs {
			switch {
			case o.Name == "" && r.width == len(targets):
				r.precise[i] = targets
			case o.Name != "" && o.Units == 1 && o.Label.Name == targets[k].Name:
				r.precise[i] = targets[k : k+1]
			}
		}
	}
}

// values64 returns the Values64 of output i for its normalized values y.
func (r *resultReader) values64(i int, y []float32) []float64 {
	if r.precise == nil || r.precise[i] == nil {
		return nil
	}
	values := carve(&r.doubles, len(y), r.left)
	for k := range values {
		values[k] = tabular.Restore64(&r.precise[i][k], y[k])
	}
	return values
}

// next sets the results of p to those of the next sample.
func (r *resultReader) next(p *Prediction) {
	y := r.y[:r.width:r.width]
	if only := &r.outputs[0]; only.Name == "" {
		p.Values64 = r.values64(0, y)
		r.pre.Restore(y)
		r.read(&p.Output, only, y)
	} else {
		p.Values, p.Outputs = y, carve(&r.layers, len(r.outputs), r.left)
		for i := range r.outputs {
			o := &r.outputs[i]
			p.Outputs[i].Values64 = r.values64(i, o.Of(y))
			r.pre.RestoreLabel(o.Label.Name, o.Of(y))
			r.read(&p.Outputs[i], o, y)
		}
	}
	r.y, r.left = r.y[r.width:], r.left-1
}

// read sets the result of one output layer.
func (r *resultReader) read(dst *Output, o *recipe.Output, y []float32) {
	dst.Layer, dst.Values, dst.Names = o.Name, o.Of(y), r.names
	if o.Kind == recipe.Classes {
		r.ranking = o.Rank(r.ranking, dst.Values)
		dst.Classes = r.named(r.ranking[:min(r.topK, len(r.ranking))], o.Label.ClassNames)
		return
	}
	answer := o.Decode(y, r.topK)
	dst.Labels, dst.Steps = r.named(answer.Labels, r.names), r.named(answer.Steps, o.Label.ClassNames)
}

func (r *resultReader) named(choices []recipe.Choice, names []string) []Class {
	if choices == nil {
		return nil
	}
	classes := carve(&r.classes, len(choices), r.left)
	for i, c := range choices {
		classes[i].set(c, names)
	}
	return classes
}

func (c *Class) set(choice recipe.Choice, names []string) {
	c.ID, c.Name, c.Probability = choice.Class, "", choice.Probability
	if c.ID < len(names) {
		c.Name = names[c.ID]
	}
}

// carve cuts n elements off *unused. If that has too few, it is first replaced by memory for so many calls.
func carve[T any](unused *[]T, n, calls int) []T {
	if *unused == nil || len(*unused) < n {
		*unused = make([]T, n*calls)
	}
	some := (*unused)[:n:n]
	*unused = (*unused)[n:]
	return some
}

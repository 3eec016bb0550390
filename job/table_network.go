package job

import (
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/nn"
)

// This file completes the network of a job with what the preprocessing of its table knows.

// selectContinuous makes each numeric embedding that takes the features of a table embed only the continuous ones,
// unless it lists its features. It replaces those layers by copies.
func selectContinuous(layers []nn.LayerSpec, info dataset.Info) {
	continuous := info.ContinuousFeatures()
	if continuous == nil {
		return
	}
	table := "input"
	if n := len(info.Inputs); n > 0 {
		table = info.Inputs[n-1].Name
	}
	withFeatures := []string{table} // the outputs that have the table's features in their places
	follows := len(info.Inputs) == 0
	takesFeatures := func(inputs nn.Names) bool {
		names := inputs.List()
		return len(names) == 0 && follows || len(names) == 1 && slices.Contains(withFeatures, names[0])
	}
	for i, layer := range layers {
		if l, ok := layer.(*nn.NumericEmbedding); ok && l.Features == nil && takesFeatures(l.Inputs) {
			selective := *l
			selective.Features = continuous
			layers[i] = &selective
		}
		activation, ok := layer.(*nn.Activation)
		if follows = ok && takesFeatures(activation.Inputs); follows {
			withFeatures = append(withFeatures, activation.Name)
		}
	}
}

// addFloors keeps the predictions for the non-negative targets of a table from falling below 0.
func addFloors(spec *nn.Spec, info dataset.Info) {
	targets := info.Preprocess.TargetColumns()
	if !slices.ContainsFunc(targets, func(c dataset.Column) bool { return c.NonNegative }) {
		return
	}
	if len(spec.Outputs) == 0 {
		for _, c := range targets {
			spec.Floors = append(spec.Floors, c.Floor())
		}
		return
	}
	for i, label := range info.Labels {
		if k := slices.IndexFunc(targets, func(c dataset.Column) bool { return c.Name == label.Name }); k >= 0 {
			spec.Outputs[i].Floors = []float32{targets[k].Floor()}
		}
	}
}

package job

import (
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// Family is the set of all layer kinds, optimizer kinds or dataset kinds.
type Family struct {
	// Noun is the word for a member in messages, such as "layer".
	Noun string
	// New returns a section of the given kind with its defaults, or false if the kind is unknown.
	New func(kind string) (Section, bool)
	// Kinds returns the kinds that New accepts.
	Kinds func() []string
}

// Registry holds the kinds and names that a job may use. [Standard] returns the built-in ones; a program can add its own.
type Registry struct {
	Layers     Family
	Optimizers Family
	Datasets   Family
	Losses     []string
	Metrics    []string
}

// one returns the noun with its article: "a layer".
func (f Family) one() string {
	if strings.ContainsRune("aeiou", rune(f.Noun[0])) {
		return "an " + f.Noun
	}
	return "a " + f.Noun
}

// wanted describes what is allowed: "a layer: dense or dropout".
func (f Family) wanted() string { return f.one() + ": " + field.Either(f.Kinds()) }

// family returns the kinds that a field may have.
func (r *Registry) family(path string) Family {
	switch {
	case path == "data":
		return r.Datasets
	case path == "optimizer", path == "sparse_optimizer":
		return r.Optimizers
	case strings.HasPrefix(path, "model["):
		return r.Layers
	}
	panic("job: no sections under " + path)
}

// Standard returns the registry of built-in layers, optimizers, datasets, losses and metrics.
func Standard() Registry {
	return Registry{
		Layers:     familyOf("layer", nn.LayerKinds, nn.NewLayerSpec),
		Optimizers: familyOf("optimizer", optim.Kinds, optim.NewSpec),
		Datasets:   familyOf("dataset", dataset.Kinds, dataset.NewSpec),
		Losses:     nn.Losses(),
		Metrics:    nn.Metrics(),
	}
}

// familyOf builds a Family from a package's functions.
func familyOf[S Section](noun string, kinds func() []string, make func(kind string) (S, bool)) Family {
	return Family{noun, func(kind string) (Section, bool) {
		s, ok := make(kind)
		return s, ok
	}, kinds}
}

// Network returns the model specification for nn.Build, without the parts that depend on the dataset; see [Maths.NetworkFor].
// It fails if a layer does not implement nn.LayerSpec.
func (m *Maths) Network() (nn.Spec, error) {
	spec := nn.Spec{Loss: m.Loss, Metrics: m.Metrics, LabelSmoothing: m.LabelSmoothing, ClassWeights: m.ClassWeight, TrainableFrom: m.TrainableFrom, Lora: m.lora(), Precision: m.Precision, Numerics: m.Numerics, Layers: make([]nn.LayerSpec, len(m.Model))}
	spec.ClipProbabilities, spec.Keras, spec.KerasBackend = m.ClipProbabilities, m.FollowsKeras(), m.KerasBackend
	for i, s := range m.Model {
		layer, ok := s.(nn.LayerSpec)
		if !ok {
			return nn.Spec{}, &Error{Field: layerPath(i), Problem: fmt.Sprintf("%T is not a layer type from package nn", s)}
		}
		spec.Layers[i] = layer
	}
	for _, o := range m.Outputs {
		spec.Outputs = append(spec.Outputs, nn.Output{
			Layer: o.Layer, Loss: o.Loss, LossWeight: o.LossWeight, Metrics: o.Metrics,
			LabelSmoothing: o.LabelSmoothing, ClassWeights: o.ClassWeight, ClipProbabilities: o.ClipProbabilities,
		})
	}
	return spec, nil
}

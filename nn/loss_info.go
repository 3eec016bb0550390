package nn

import "slices"

// LabelKind is the kind of labels that a loss requires.
type LabelKind byte

// The kinds of labels.
const (
	NumericLabels LabelKind = iota // finite numbers, one for each output
	BinaryLabels                   // numbers from 0 to 1, one for each output
	OneHotLabels                   // the same, with a sum of 1: one class is 1 and the others are 0
	ClassLabels                    // one class index, or one per timestep
)

// LossInfo describes what a loss requires of the labels and of the model.
type LossInfo struct {
	Labels     LabelKind
	Activation string // that the model must end with; "" if the loss accepts any
	Custom     bool   // the loss is not built in
}

// LossOf describes a loss, given its full name. A loss that is not registered counts as a custom one with numeric labels.
func LossOf(name string) LossInfo {
	kind := losses[name]
	return LossInfo{Labels: kind.labels, Activation: kind.activation, Custom: !slices.Contains(builtIn, name)}
}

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

	// RankingLabels identify the texts of a sample: a query, a right document, and any further documents. A label has an ID for each, and
	// then the IDs of other right documents of the query. -1 stands for no text. The first document of any sample with the same query
	// is right too. All other documents of the batch are negatives, unless they equal the query.
	RankingLabels
	// CosineLabels are one number: the wanted cosine of the two texts of a sample.
	CosineLabels
)

// ComparesTexts reports whether the labels are those of an embedding model: see [Spec.Siamese].
func (k LabelKind) ComparesTexts() bool { return k == RankingLabels || k == CosineLabels }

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

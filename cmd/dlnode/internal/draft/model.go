package draft

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	table "github.com/dlnode/dlnode/internal/data/tabular"
)

// inputs returns the inputs of the model: the images, then the texts, then the other features.
func inputs(d Data) []dataset.Part {
	if len(d.Info.Inputs) > 0 {
		return d.Info.Inputs
	}
	return []dataset.Part{{Name: "input", Shape: d.Info.Input}}
}

func isTable(p dataset.Part) bool { return p.Name == table.InputTable }

// hasTable reports whether the samples have features other than images and texts.
func hasTable(d Data, k kind) bool {
	return k == tabular || slices.ContainsFunc(d.Info.Inputs, isTable)
}

// network is a list of layers, each in the notation of a job and possibly followed by a comment.
type network []string

func (n *network) add(format string, args ...any) { *n = append(*n, fmt.Sprintf(format, args...)) }

// set adds a field to layer i, which must have its fields in braces.
func (n network) set(i int, field, value string) {
	n[i] = strings.Replace(n[i], "}", fmt.Sprintf(", %s: %s}", field, Quote(value)), 1)
}

// name names the last layer, and returns the name.
func (n network) name(name string) string {
	n.set(len(n)-1, "name", name)
	return name
}

// features returns the layers before the output: an encoder for each image and text, and for tabular features a "wide and deep"
// network (Cheng et al. 2016), which can always fall back on a linear model.
func features(d Data, k kind) (n network) {
	parts := inputs(d)
	var vectors []string // names of what is concatenated
	for i, p := range parts {
		first, o := len(n), textOptions(d.Spec)
		switch {
		case k >= digits && i == 0:
			n = imageLayers(p.Shape, k)
			if len(parts) > 1 {
				n.add("dense: {units: 32, activation: relu}")
			}
		case o != nil && !isTable(p):
			n.add("embedding: {input_dim: %d, output_dim: 32, mask_zero: true} # one vector per word; the padding is masked", o.NumWords)
			n.add("global_average_pooling1d # to model word order, replace this layer with gru: {units: 32}")
			n.add("dropout: {rate: 0.5}")
		case len(p.Shape) > 1:
			n.add("flatten: {name: flat}")
			vectors = append(vectors, "flat")
		default:
			vectors = append(vectors, p.Name)
		}
		if len(parts) > 1 && len(n) > first {
			n.set(first, "inputs", p.Name)
			vectors = append(vectors, n.name(layerName("from_"+p.Name, i)))
		}
	}
	if len(vectors) > 1 {
		n.add("concat: {inputs: %s}", list(vectors))
	}
	if hasTable(d, k) {
		for range 2 {
			n.add("dense: {units: 64, activation: relu}")
			n.add("dropout: {rate: 0.2}")
		}
		n.add("concat: {inputs: %s} # a skip connection, which gives the output a linear path from the features", list(append(vectors, n.name("deep"))))
	}
	return n
}

var validName = regexp.MustCompile(`^[\w.-]{1,64}$`)

// layerName returns name if a layer can have it, and otherwise a name with the number i.
func layerName(name string, i int) string {
	if !validName.MatchString(name) || slices.Contains([]string{"input", table.InputTable, "deep", "trunk"}, name) {
		return fmt.Sprint("column_", i+1)
	}
	return name
}

// model writes the layers, the loss and the metrics. Targets of different types get an output each.
func (b *writer) model(d Data, k kind) {
	n := features(d, k)
	var rest []string
	if len(d.Info.Labels) == 0 {
		h := headFor(d.Info.Classes, d.Info.Target, d.Info.Preprocess.MultiLabel(), hasTable(d, k))
		rest = h.rareClasses(d)
		n, rest = append(n, h.layer), append([]string{"loss: " + h.loss, "metrics: [" + h.metrics + "]"}, rest...)
	} else {
		trunk := n.name("trunk")
		rest = append(rest, "outputs:")
		for i, l := range d.Info.Labels {
			h := headFor(l.Classes, l.Len, false, hasTable(d, k))
			n = append(n, h.layer)
			n.set(len(n)-1, "inputs", trunk)
			rest = append(rest, fmt.Sprintf("  - {layer: %s, target: %s, loss: %s, metrics: [%s]}", Quote(n.name(layerName(l.Name, i))), Quote(l.Name), h.loss, h.metrics))
		}
	}
	b.line("model:\n  - %s\n%s", strings.Join(n, "\n  - "), strings.Join(rest, "\n"))
}

// head is an output layer with its loss and metrics.
type head struct{ layer, loss, metrics string }

// headFor returns the head for a class or, if classes is 0, for a target of several numbers or labels.
func headFor(classes, values int, labels, linearPath bool) head {
	start := ""
	if linearPath { // random weights on it would take long to unlearn
		start = ", kernel_initializer: zeros"
	}
	switch {
	case labels:
		return head{fmt.Sprintf("dense: {units: %d, activation: sigmoid%s} # one unit per label", values, start), "binary_crossentropy", "f1_score_micro, f1_score_macro"}
	case classes == 2:
		return head{fmt.Sprintf("dense: {units: 1, activation: sigmoid%s}", start), "binary_crossentropy", "accuracy, auc"}
	case classes > 2:
		return head{fmt.Sprintf("dense: {units: %d, activation: softmax%s} # one unit per class", classes, start), "sparse_categorical_crossentropy", "accuracy"}
	}
	return head{fmt.Sprintf("dense: {units: %d%s}", values, start), "mean_squared_error", "mean_absolute_error, root_mean_squared_error, r2_score"}
}

// rareClasses adds the metrics that show how well rare classes are predicted, which accuracy hides. It returns the fields that they need.
func (h *head) rareClasses(d Data) (fields []string) {
	const imbalance = 3 // ratio of the largest class to the smallest
	if d.Counts == nil || slices.Max(d.Counts) < imbalance*slices.Min(d.Counts) {
		return nil
	}
	if len(d.Counts) > 2 {
		h.metrics += ", f1_score_macro"
		return nil
	}
	h.metrics += ", precision, recall, pr_auc"
	rare := slices.Index(d.Counts, slices.Min(d.Counts))
	return []string{fmt.Sprintf("positive_class: %s # the rare class, to which precision and recall refer", Quote(d.Info.ClassName(rare)))}
}

// imageLayers returns the network for images, without its output layer.
func imageLayers(input []int, k kind) (all []string) {
	if len(input) == 2 {
		all = append(all, fmt.Sprintf("reshape: {target_shape: [%d, %d, 1]}", input[0], input[1]))
	}
	if k == photos {
		return append(all, photoLayers(input[0])...)
	}
	for _, n := range []int{32, 64} {
		all = append(all, fmt.Sprintf("conv2d: {filters: %d, kernel_size: 3, padding: same, activation: relu}", n), "max_pooling2d")
	}
	return append(all, "flatten", "dropout: {rate: 0.5}", "dense: {units: 128, activation: relu}")
}

// photoLayers returns convolution blocks that halve the image until a few pixels per side remain. Without the first layer and
// He initialization, the loss often plateaus for the first few hundred steps.
func photoLayers(side int) []string {
	all := []string{"batch_normalization: {momentum: 0.9} # normalizes the input, so that training converges sooner"}
	for n := 16; side >= 8; side /= 2 {
		all = append(all, fmt.Sprintf("conv2d: {filters: %d, kernel_size: 3, padding: same, kernel_initializer: he_uniform, activation: relu}", min(n, 128)), "max_pooling2d")
		n *= 2
	}
	return append(all, "flatten", "dropout: {rate: 0.5}")
}

package draft

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	table "github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/recipe"
)

// inputs returns the inputs of the model: the images, then the texts, then the other features.
func inputs(d subject) []dataset.Part {
	if len(d.Info.Inputs) > 0 {
		return d.Info.Inputs
	}
	return []dataset.Part{{Name: "input", Shape: d.Info.Input}}
}

func isTable(p dataset.Part) bool { return p.Name == table.InputTable }

// hasTable reports whether the samples have features other than images and texts.
func hasTable(d subject, k kind) bool {
	return k == tabular || hasIDs(d) || slices.ContainsFunc(d.Info.Inputs, isTable)
}

// network is a list of layers, each in the notation of a job and possibly followed by a comment.
type network []string

func (n *network) add(format string, args ...any) { *n = append(*n, escape.Sprintf(format, args...)) }

// set adds a field to layer i, which must have its fields in braces.
func (n network) set(i int, field, value string) {
	n[i] = strings.Replace(n[i], "}", fmt.Sprintf(", %s: %s}", field, quote(value)), 1)
	n[i] = strings.Replace(n[i], "{, ", "{", 1) // the layer had no fields
}

// name names the last layer, and returns the name.
func (n network) name(name string) string {
	n.set(len(n)-1, "name", name)
	return name
}

// features returns the layers before the output: an encoder for each input, and for tabular features a "wide and deep"
// network (Cheng et al. 2016), which can always fall back on a linear model.
func features(f firstJob, k kind) (n network) {
	d, parts := f.subject, inputs(f.subject)
	var vectors []string // names of what is concatenated
	for i, p := range parts {
		first, o := len(n), trait.Of(d.Spec).Text
		switch {
		case k >= digits && i == 0:
			n = imageLayers(p.Shape, k)
			if len(parts) > 1 {
				n.add("dense: {units: 32, activation: relu}")
			}
		case isIDs(d, p):
			n = append(n, idLayers(d, p)...)
		case o != nil && !isTable(p):
			fields := fmt.Sprintf("input_dim: %d, output_dim: 32, mask_zero: true", o.NumWords)
			if f.hasSparseWords() {
				fields += ", sparse: true"
			}
			n.add("embedding: {%s} # one vector per word; the padding is masked", fields)
			n.add("global_average_pooling1d # to model word order, replace this layer with gru: {units: 32}")
			n.add("dropout: {rate: 0.5}")
		case len(p.Shape) > 1:
			n.add("flatten: {name: flat}")
			vectors = append(vectors, "flat")
		case f.Table != nil && f.Table.vectorSize > 0:
			const text = "numeric_embedding: {output_dim: %d, max_frequency: %s} # a learned vector for each number"
			n.add(text, f.Table.vectorSize, decimal(f.Table.maxFrequency))
		default:
			vectors = append(vectors, p.Name)
		}
		if (len(parts) > 1 || hasTable(d, k) && len(p.Shape) == 1) && len(n) > first {
			n.set(first, "inputs", p.Name)
			vectors = append(vectors, n.name(layerName("from_"+p.Name, i)))
		}
	}
	if len(vectors) > 1 {
		n.add("concat: {inputs: %s}", list(vectors))
	}
	if hasTable(d, k) {
		n = append(n, cmp.Or(f.Table, &besideOtherInputs).hiddenLayers()...)
		const text = "concat: {inputs: %s} # a skip connection, which gives the output a linear path from the features"
		n.add(text, list(append(vectors, n.name("deep"))))
	}
	return n
}

var validName = regexp.MustCompile(`^[\w.-]{1,64}$`)

// layerName returns name if a layer can have it, and otherwise a name with the number i.
func layerName(name string, i int) string {
	taken := []string{"input", table.InputTable, table.InputIDs, "deep", "trunk"}
	if !validName.MatchString(name) || slices.Contains(taken, name) {
		return fmt.Sprint("column_", i+1)
	}
	return name
}

// model writes the layers, the loss and the metrics. Targets of different types get an output each.
func (b *writer) model(f firstJob, k kind) {
	d, n := f.subject, features(f, k)
	rest := &writer{}
	startsAtZero := hasTable(d, k) && !hasIDs(d) // an embedding of zeros gets no gradient through weights of zero
	if len(d.Info.Labels) == 0 {
		p := planOf(d.Data)
		n = append(n, outputLayer(p, startsAtZero))
		rest.objective(p)
	} else {
		trunk := n.name("trunk")
		rest.line("outputs:")
		for i, l := range d.Info.Labels {
			p := planOf(recipe.Data{Info: dataset.Info{Target: l.Len, Classes: l.Classes}})
			n = append(n, outputLayer(p, startsAtZero))
			n.set(len(n)-1, "inputs", trunk)
			rest.line("  - {layer: %s, target: %s, loss: %s, metrics: %s}", quote(n.name(layerName(l.Name, i))), quote(l.Name), p.Loss, list(p.Metrics))
		}
	}
	b.line("model:\n  - %s", escape.Lines(strings.Join(n, "\n  - ")))
	b.WriteString(rest.String())
}

// objective writes the loss and the metrics of a single output.
func (b *writer) objective(p recipe.Plan) {
	b.line("loss: %s\nmetrics: %s", p.Loss, list(p.Metrics))
	if p.Rare != "" {
		b.line("positive_class: %s # the rare class, to which precision and recall refer", quote(p.Rare))
	}
}

// outputLayer returns the last layer of a plan. If the features have a linear path to it, random weights would take long to unlearn.
func outputLayer(p recipe.Plan, linearPath bool) string {
	layer := fmt.Sprintf("dense: {units: %d", p.Units)
	if p.Activation != "" {
		layer += ", activation: " + p.Activation
	}
	if linearPath {
		layer += ", kernel_initializer: zeros"
	}
	if p.UnitPer != "" {
		return layer + "} # one unit per " + p.UnitPer
	}
	return layer + "}"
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

package job

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// Output configures a multi-output model, with one entry for each output. The name of its layer is the prefix of its
// loss and metrics, as in price_loss and val_price_mean_absolute_error.
type Output struct {
	// The name of the output layer.
	Layer string `yaml:"layer"`
	// The loss function, one of [Registry.Losses].
	Loss string `yaml:"loss"`
	// The weight of this loss in the total loss, which is a weighted sum.
	LossWeight float64 `yaml:"loss_weight"`
	// The metrics to report in addition to the loss; see [Registry.Metrics].
	Metrics []string `yaml:"metrics"`
	// The label smoothing factor for cross-entropy losses, in [0, 1).
	LabelSmoothing float64 `yaml:"label_smoothing,later,omitempty"`
	// Whether a cross-entropy clips the probabilities, as in a job with one output.
	ClipProbabilities bool `yaml:"clip_probabilities,later,omitempty"`
	// The class weights of this output, as in a job with one output.
	ClassWeight []float64 `yaml:"class_weight,later,omitempty"`
	// The same weights by class name.
	ClassWeightByName map[string]float64 `yaml:"class_weight_by_name,later,omitempty"`
	// The name of the positive class of a binary classifier. Defaults to the second class.
	PositiveClass string `yaml:"positive_class,later,omitempty"`
	// The target column, one of the table's targets. Defaults to the column with the same name as the layer, where an underscore also
	// matches a space.
	Target string `yaml:"target"`
}

func (o *Output) setDefaults() { o.LossWeight = 1 }

// Column returns the name of the target column that the output predicts.
func (o *Output) Column() string { return cmp.Or(o.Target, o.Layer) }

// Figure returns the name under which a metric of the output is reported.
func (o *Output) Figure(metric string) string {
	if o.Layer == "" {
		return metric
	}
	return o.Layer + "_" + metric
}

// Objectives returns the outputs of a multi-output model. For any other model it returns one Output without a layer name.
func (m *Maths) Objectives() []Output {
	if len(m.Outputs) > 0 {
		return m.Outputs
	}
	return []Output{{
		Loss: m.Loss, LossWeight: 1, Metrics: m.Metrics, LabelSmoothing: m.LabelSmoothing,
		ClassWeight: m.ClassWeight, ClassWeightByName: m.ClassWeightByName, PositiveClass: m.PositiveClass,
		ClipProbabilities: m.ClipProbabilities,
	}}
}

// Decision returns the decision rule for the output's positive class. Without names, the classes are called 0 and 1. It fails if
// PositiveClass is set and is not one of exactly two classes.
func (o *Output) Decision(classNames []string) (nn.Decision, error) {
	if o.PositiveClass == "" {
		return nn.Decision{}, nil
	}
	if len(classNames) == 0 {
		classNames = []string{"0", "1"}
	}
	return nn.Decision{FirstPositive: o.PositiveClass == classNames[0]}, cmp.Or(
		field.Check(len(classNames) == 2, "positive_class", o.PositiveClass, "none for %d classes; the metric confusion_matrix reports each class", len(classNames)),
		field.OneOf("positive_class", o.PositiveClass, classNames...))
}

// outputs checks the outputs of a multi-output job.
func (c *checker) outputs(j *Job) {
	unset := func(name string, absent bool, value any) {
		c.check("", field.Check(absent, name, value, "none when outputs is set; set it for each output"))
	}
	unset("loss", j.Loss == "", j.Loss)
	unset("metrics", len(j.Metrics) == 0, j.Metrics)
	unset("label_smoothing", j.LabelSmoothing == 0, j.LabelSmoothing)
	unset("clip_probabilities", !j.ClipProbabilities, true)
	unset("class_weight", len(j.ClassWeight) == 0, j.ClassWeight)
	unset("class_weight_by_name", len(j.ClassWeightByName) == 0, j.ClassWeightByName)
	unset("positive_class", j.PositiveClass == "", j.PositiveClass)
	c.check("", field.Check(!j.BalanceClasses, "balance_classes", true, "none when outputs is set; set class_weight for each output"))
	c.columns(j)
	matrices := 0
	for i := range j.Outputs {
		o := &j.Outputs[i]
		at := fmt.Sprintf("outputs[%d]", i)
		if o.Layer == "" {
			c.check(at, field.Missing("layer", "the name of a layer in model"))
		}
		again := slices.ContainsFunc(j.Outputs[:i], func(other Output) bool { return other.Layer == o.Layer && o.Layer != "" })
		c.check(at, field.Check(!again, "layer", o.Layer, "each layer once"),
			field.Check(o.LossWeight > 0 && o.LossWeight <= math.MaxFloat32, "loss_weight", o.LossWeight, "a number above 0"))
		c.output(at, o)
		if slices.Contains(o.Metrics, nn.ConfusionMatrix) {
			matrices++
			c.check(at, field.Check(matrices == 1, "metrics", nn.ConfusionMatrix, "at most one output with this metric"))
		}
	}
}

// columns checks that the outputs match the target columns of a table. Other datasets have unnamed targets.
func (c *checker) columns(j *Job) {
	table, ok := j.Data.(*dataset.CSV)
	if !ok {
		return
	}
	columns := table.ToPredict()
	learned := map[string]bool{}
	allKnown := true
	for i := range j.Outputs {
		o := &j.Outputs[i]
		at := slices.IndexFunc(columns, func(name string) bool { return dataset.SameColumn(name, o.Column()) })
		if at >= 0 {
			learned[columns[at]] = true
		} else if o.Layer != "" && !sharesColumn(j.Outputs, o, columns) {
			allKnown = false
			c.check(fmt.Sprintf("outputs[%d]", i), unknownColumn(o, columns))
		}
	}
	for _, name := range columns {
		if allKnown && len(columns) > 1 && !learned[name] {
			c.add("data.csv.targets", fmt.Sprintf("no output predicts %s (add {layer: …, %s, loss: …} to outputs, or remove it from targets)",
				name, advice.Set("target", name)), nil)
		}
	}
}

// sharesColumn reports whether an output without a column of its own predicts the only target column, shared by all
// outputs. It does not if another output is named after that column.
func sharesColumn(all []Output, o *Output, columns []string) bool {
	return len(columns) == 1 && o.Target == "" &&
		!slices.ContainsFunc(all, func(other Output) bool { return dataset.SameColumn(other.Layer, columns[0]) })
}

func unknownColumn(o *Output, columns []string) error {
	all := strings.Join(columns, ", ")
	if o.Target != "" {
		return field.Check(false, "target", o.Target, "a target column: data.csv.targets has %s", all)
	}
	return field.Check(false, "layer", o.Layer,
		"the name of a target column, or set target: data.csv.targets has %s; if the table has a column %s, write %s",
		all, o.Layer, advice.Set("targets", append(slices.Clone(columns), o.Layer)))
}

// Figures returns the names of the scalars reported after each epoch: the loss and the metrics. Their validation values
// have the prefix val_.
func (j *Job) Figures() []string {
	all := []string{"loss"}
	for _, o := range j.Objectives() {
		if len(j.Outputs) > 0 {
			all = append(all, o.Figure("loss"))
		}
		for _, m := range o.Metrics {
			if m != nn.ConfusionMatrix { // not a number
				all = append(all, o.Figure(m))
			}
		}
	}
	return all
}

// FullMetricName returns the name under which a metric is reported, such as val_mean_absolute_error for val_mae. It
// returns an unknown name as it is.
func FullMetricName(name string) string { return Standard().word("monitor", name) }

// Increases reports whether higher values of a metric are better. The name may have the validation prefix (val_accuracy)
// or that of an output (kind_accuracy).
func Increases(figure string) bool {
	name := strings.TrimPrefix(figure, "val_")
	return nn.Increases(name) || slices.ContainsFunc(nn.Metrics(), func(m string) bool {
		return nn.Increases(m) && (strings.HasSuffix(name, "_"+m) || strings.Contains(name, "_"+m+"("))
	})
}

// NetworkFor returns the model specification for nn.Build, with the input shapes and output targets of a dataset.
func (m *Maths) NetworkFor(info dataset.Info) (nn.Spec, error) {
	spec, err := m.Network()
	if err != nil {
		return spec, err
	}
	spec.Siamese = info.Texts() > 0
	spec.SparseSteps = info.Tagged()
	selectContinuous(spec.Layers, info)
	for _, p := range info.Inputs {
		spec.Inputs = append(spec.Inputs, nn.Input{Name: p.Name, Shape: p.Shape})
	}
	if len(spec.Outputs) != len(info.Labels) && len(spec.Outputs) > 0 {
		return spec, &Error{Field: "outputs", Problem: fmt.Sprintf("the dataset has targets for %d outputs, but the model has %d", len(info.Labels), len(spec.Outputs))}
	}
	for i := range spec.Outputs {
		spec.Outputs[i].Target = nn.Target{Len: info.Labels[i].Len, Classes: info.Labels[i].Classes, Sequence: info.Labels[i].Sequence}
	}
	addFloors(&spec, info)
	return spec, nil
}

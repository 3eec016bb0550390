package job

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// Output says what one output of a model with several learns. Its figures have the layer's name before theirs: price_loss,
// val_price_mean_absolute_error.
type Output struct {
	// The name of the layer whose output it is.
	Layer string `yaml:"layer"`
	// What training minimizes, one of [Registry.Losses].
	Loss string `yaml:"loss"`
	// The factor of this loss in that of the model, which is their sum.
	LossWeight float64 `yaml:"loss_weight"`
	// What is reported beside the loss, each one of [Registry.Metrics].
	Metrics []string `yaml:"metrics"`
	// The share of each label that a cross-entropy spreads evenly over all classes, in [0, 1).
	LabelSmoothing float64 `yaml:"label_smoothing,later,omitempty"`
	// A factor for each class, by which the losses of its training samples are multiplied. An empty list stands for 1 each.
	ClassWeight []float64 `yaml:"class_weight,later,omitempty"`
	// The column that it predicts, one of the table's targets. By default the one with the layer's name,
	// which may have _ for a blank.
	Target string `yaml:"target"`
}

func (o *Output) setDefaults() { o.LossWeight = 1 }

// Column returns the name of the part of a label that the output predicts.
func (o *Output) Column() string {
	if o.Target != "" {
		return o.Target
	}
	return o.Layer
}

// outputs checks the outputs of a job that has several.
func (c *checker) outputs(j *Job) {
	beside := func(name string, absent bool, value any) {
		c.check("", field.Check(absent, name, value, "none beside outputs, each of which has its own"))
	}
	beside("loss", j.Loss == "", j.Loss)
	beside("metrics", len(j.Metrics) == 0, j.Metrics)
	beside("label_smoothing", j.LabelSmoothing == 0, j.LabelSmoothing)
	beside("class_weight", len(j.ClassWeight) == 0, j.ClassWeight)
	c.check("", field.Check(!j.BalanceClasses, "balance_classes", true, "none beside outputs, where class_weight of each has the factors"))
	c.columns(j)
	matrices := 0
	for i := range j.Outputs {
		o := &j.Outputs[i]
		at := fmt.Sprintf("outputs[%d]", i)
		if o.Layer == "" {
			c.check(at, field.Missing("layer", "the name of a layer, as its field name has it"))
		}
		again := slices.ContainsFunc(j.Outputs[:i], func(other Output) bool { return other.Layer == o.Layer && o.Layer != "" })
		c.check(at, field.Check(!again, "layer", o.Layer, "each layer once"),
			field.Check(o.LossWeight > 0 && o.LossWeight <= math.MaxFloat32, "loss_weight", o.LossWeight, "a number above 0"))
		if o.Loss == "" {
			c.check(at, field.Missing("loss", "%s", field.Either(c.reg.Losses)))
		} else {
			c.check(at, field.OneOf("loss", o.Loss, c.reg.Losses...))
		}
		c.metrics(at, o.Metrics)
		c.labels(at, o.Loss, o.LabelSmoothing, o.ClassWeight)
		if slices.Contains(o.Metrics, nn.ConfusionMatrix) {
			matrices++
			c.check(at, field.Check(matrices == 1, "metrics", nn.ConfusionMatrix, "it in one output only"))
		}
	}
}

// columns checks that the outputs and the columns that a table has to predict fit each other. Other data have labels without
// names.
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
			c.add("data.csv.targets", fmt.Sprintf("no output learns %s (want one in outputs: {layer: …, target: %s, loss: …}, or targets without it)", name, name), nil)
		}
	}
}

// sharesColumn reports whether an output without a column of its own learns the only one, as all outputs do then. If another
// output has the column's name, each is meant to learn its own.
func sharesColumn(all []Output, o *Output, columns []string) bool {
	return len(columns) == 1 && o.Target == "" &&
		!slices.ContainsFunc(all, func(other Output) bool { return dataset.SameColumn(other.Layer, columns[0]) })
}

func unknownColumn(o *Output, columns []string) error {
	if o.Target != "" {
		return field.Check(false, "target", o.Target, "a column to predict: data.csv.targets has %s", strings.Join(columns, ", "))
	}
	all := strings.Join(columns, ", ")
	return field.Check(false, "layer", o.Layer, "a column to predict, or target: with one: data.csv.targets has %s; if the table has a column %s, targets: [%s, %s]", all, o.Layer, all, o.Layer)
}

// Figures lists the numbers that are reported after each epoch: the loss and the metrics. Those of validation samples have val_
// before their names.
func (j *Job) Figures() []string {
	all := []string{"loss"}
	add := func(prefix string, metrics []string) {
		for _, m := range metrics {
			if m != nn.ConfusionMatrix { // not a number
				all = append(all, prefix+m)
			}
		}
	}
	add("", j.Metrics)
	for _, o := range j.Outputs {
		all = append(all, o.Layer+"_loss")
		add(o.Layer+"_", o.Metrics)
	}
	return all
}

// Increases reports whether greater values of a figure are better. It may be that of validation samples, val_accuracy, or of
// an output, kind_accuracy.
func Increases(figure string) bool {
	name := strings.TrimPrefix(figure, "val_")
	return nn.Increases(name) || slices.ContainsFunc(nn.Metrics(), func(m string) bool {
		return nn.Increases(m) && strings.HasSuffix(name, "_"+m)
	})
}

// NetworkFor returns the model for nn.Build with samples of a data set, whose labels are those of the outputs: the inputs and
// the labels are those that the data have.
func (m *Maths) NetworkFor(info dataset.Info) (nn.Spec, error) {
	spec, err := m.Network()
	if err != nil {
		return spec, err
	}
	for _, p := range info.Inputs {
		spec.Inputs = append(spec.Inputs, nn.Input{Name: p.Name, Shape: p.Shape})
	}
	if len(spec.Outputs) != len(info.Labels) && len(spec.Outputs) > 0 {
		return spec, &Error{Field: "outputs", Problem: fmt.Sprintf("the samples have labels for %d outputs, want %d", len(info.Labels), len(spec.Outputs))}
	}
	for i := range spec.Outputs {
		spec.Outputs[i].Target = nn.Target{Len: info.Labels[i].Len, Classes: info.Labels[i].Classes, Sequence: info.Labels[i].Sequence}
	}
	return spec, nil
}

package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// An Objective is an output of the job with its part of the labels.
type Objective struct {
	job.Output
	Label dataset.Label
	At    int // where its part begins in a label

	path string // prefix of its fields in the job file
}

// Objectives returns one Objective for each output of the model.
func (t *Task) Objectives() (all []Objective) {
	info, at := t.Train.Info(), 0
	if len(t.Job.Outputs) == 0 {
		label := dataset.Label{Len: info.Target, Classes: info.Classes, ClassNames: info.ClassNames, Sequence: info.Sequence}
		return []Objective{{Output: t.Job.Objectives()[0], Label: label}}
	}
	for i, o := range t.Job.Outputs {
		all = append(all, Objective{o, info.Labels[i], at, fmt.Sprintf("outputs[%d].", i)})
		at += info.Labels[i].Len
	}
	return all
}

// Outputs returns the outputs of the model, each with its task and the rule by which it predicts classes or labels.
// A program has none.
func (t *Task) Outputs() []recipe.Output {
	if t.Program != nil {
		return nil
	}
	all := recipe.Outputs(&t.Job.Maths, t.Train.Info(), t.Model)
	for i := range all {
		all[i].Decision = t.decisions[i]
	}
	return all
}

// classNames returns the names of the classes, or their IDs if they have none. It returns nil unless a label is a single class.
func (o *Objective) classNames() (names []string) {
	classes := o.Label.Classes
	if classes == 0 && o.Label.Len == 1 && !nn.Regression(o.Loss) { // a probability
		classes = 2
	}
	for c := range classes {
		names = append(names, dataset.Info{ClassNames: o.Label.ClassNames}.ClassName(c))
	}
	return names
}

// fitObjectives sets what the losses and metrics of a spec need to know about the data. The error is a *job.Error.
func (t *Task) fitObjectives(spec *nn.Spec) (err error) {
	spec.PoolSteps, spec.Padded, t.decisions = true, t.Train.Info().Padded, nil
	for i, o := range t.Objectives() {
		weights, decision, scales := &spec.ClassWeights, &spec.Decision, &spec.Scales
		if len(spec.Outputs) > 0 {
			weights, decision, scales = &spec.Outputs[i].ClassWeights, &spec.Outputs[i].Decision, &spec.Outputs[i].Scales
		}
		if *weights, err = o.classWeights(); err != nil {
			return t.Job.Blame(o.path+"class_weight_by_name", err)
		}
		if *decision, err = o.decision(); err != nil {
			return t.Job.Blame(o.path+"positive_class", err)
		}
		decision.Threshold = t.threshold
		t.decisions = append(t.decisions, *decision)
		if *scales, err = o.metricScales(t.Train); err != nil {
			return t.Job.Blame("data", err)
		}
	}
	if t.Job.BalanceClasses {
		spec.ClassWeights, err = balancedWeights(t.Train)
	}
	return t.Job.Blame("balance_classes", err)
}

var errNoClasses = errors.New("requires single-label classification (remove it)")

// classWeights returns the weight of each class, or nil.
func (o *Objective) classWeights() ([]float64, error) {
	if len(o.ClassWeightByName) == 0 {
		return o.ClassWeight, nil
	}
	names := o.classNames()
	if names == nil {
		return nil, errNoClasses
	}
	weights := slices.Repeat([]float64{1}, len(names))
	for _, name := range slices.Sorted(maps.Keys(o.ClassWeightByName)) {
		class := slices.Index(names, name)
		if class < 0 {
			return nil, fmt.Errorf("the dataset has no class %q (want %s)", name, field.Options(name, names))
		}
		weights[class] = o.ClassWeightByName[name]
	}
	return weights, nil
}

// balancedWeights returns class weights that are inversely proportional to class frequency, with a mean of 1 over the samples.
func balancedWeights(d dataset.Dataset) ([]float64, error) {
	counts, err := dataset.ClassCounts(d)
	if err == nil && d.Info().Sequence {
		err = errors.New("class weights are not supported with one label per time step (remove them, or use sample weights)")
	}
	if err == nil && counts == nil {
		err = errors.New("class_weight: balanced requires a dataset with class labels")
	}
	if err != nil {
		return nil, err
	}
	weights := make([]float64, len(counts))
	classes := len(slices.DeleteFunc(slices.Clone(counts), func(n int) bool { return n == 0 }))
	for c, n := range counts {
		if n > 0 {
			weights[c] = float64(d.Len()) / float64(classes*n)
		}
	}
	return weights, nil
}

func (o *Objective) decision() (nn.Decision, error) {
	if o.PositiveClass == "" {
		return nn.Decision{}, nil
	}
	names := o.classNames()
	if names == nil {
		return nn.Decision{}, errNoClasses
	}
	d, err := o.Decision(names)
	if of := (*field.Error)(nil); errors.As(err, &of) {
		err = errors.New(of.Problem()) // Blame adds the path of the field
	}
	return d, err
}

// Scales returns how each numeric target was normalized, or nil if the targets are not columns of a table.
func (o *Objective) Scales(info dataset.Info) (all []nn.TargetScale) {
	for _, c := range info.Preprocess.TargetColumns() {
		if len(c.Names) == 0 && (o.Layer == "" || c.Name == o.Label.Name) {
			all = append(all, nn.TargetScale{Center: c.Center, Scale: c.Scale, Log: c.Log})
		}
	}
	if len(all) != o.Label.Len {
		return nil
	}
	return all
}

// metricScales is like Scales, and adds the spread of the targets if a metric needs it.
func (o *Objective) metricScales(train dataset.Dataset) ([]nn.TargetScale, error) {
	all := o.Scales(train.Info())
	if !slices.Contains(o.Metrics, "r2_score") {
		return all, nil
	}
	if all == nil {
		all = slices.Repeat([]nn.TargetScale{{Scale: 1}}, o.Label.Len)
	}
	return all, estimateSpread(all, train, o.At)
}

// spreadSamples is the number of samples that estimateSpread reads.
const spreadSamples = 64

// estimateSpread sets Typical and Spread from evenly spaced samples. The targets begin at index at of a label.
func estimateSpread(targets []nn.TargetScale, d dataset.Dataset, at int) error {
	info, n := d.Info(), min(d.Len(), spreadSamples)
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	squares := make([]float64, len(targets))
	wanted := make([]int, n)
	for k := range wanted {
		wanted[k] = k * d.Len() / n
	}
	samples, err := supply.Of(d).Representatives(context.Background(), wanted)
	if err != nil {
		return err
	}
	for k, i := range samples {
		if _, err := d.Read(i, x, y); err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
		for j := range targets { // Welford's method
			s, v := &targets[j], float64(y[at+j])
			delta := v - s.Typical
			s.Typical += delta / float64(k+1)
			squares[j] += float64(delta * (v - s.Typical))
			s.Spread = math.Sqrt(squares[j] / float64(k+1))
		}
	}
	return nil
}

// WithThreshold returns a copy of the task whose metrics apply a decision threshold other than 0.5. It fails unless an output of
// the model is a binary or multi-label classifier.
func (t *Task) WithThreshold(threshold float64) (*Task, error) {
	c := *t
	c.threshold = threshold
	if err := c.buildModel(); err != nil {
		return nil, err
	}
	if !c.Model.HasThreshold() {
		return nil, errors.New("a threshold requires a binary or multi-label classifier")
	}
	return &c, nil
}

// Package task builds what a job trains from the job and its data: the validation split, the model, the optimizer and the order of
// the samples. It checks that they fit each other, and explains how the data were understood. Package step adds the state.
package task

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/backbone"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

// Task is a job with its data, model and optimizer. It never changes, and goroutines share it.
type Task struct {
	Job        *job.Job
	AllData    dataset.Dataset // Train and Validation
	Train      dataset.Dataset // without the validation samples
	Validation dataset.Dataset // nil if none
	Test       dataset.Dataset // nil if none; it has no influence on the run
	Augmenter  *Augmenter      // nil if the job has no augmentation
	Plan       shard.Plan      // which samples each step trains on
	EvalPlan   shard.EvalPlan  // of Validation

	Model     *nn.Model
	Backbone  *backbone.Backbone // the frozen first layers of Model; nil if there are none, or their features can't be cached
	Trained   *nn.Model          // the part of Model that training changes and states hold
	Optimizer optim.Optimizer    // of Trained
}

// New builds the model of a job and checks that it fits the data. test may be nil.
func New(j *job.Job, train, test dataset.Dataset) (_ *Task, err error) {
	t := &Task{Job: j.Named()}
	if t.Train, t.Test, err = labelledParts(t.Job, train, test); err != nil {
		return nil, err
	}
	if err := t.splitValidation(); err != nil {
		return nil, err
	}
	if err := t.buildModel(); err != nil {
		return nil, err
	}
	return t, nil
}

// splitValidation takes the validation samples from the end of the data, as Keras does. Files that have validation
// samples of their own have them there.
func (t *Task) splitValidation() error {
	all := t.Train
	t.AllData = all
	n := all.Len()
	if n == 0 {
		return fmt.Errorf("data set %s has no samples", all.Info().Name)
	}
	if held := dataset.HeldOut(all); held > 0 {
		if held == n {
			return fmt.Errorf("data set %s has validation samples, but none to train on", all.Info().Name)
		}
		t.Train, t.Validation = dataset.Slice(all, 0, n-held), dataset.Slice(all, n-held, n)
	} else if v := t.Job.Validation; v != nil {
		cut := n - int(float64(float64(n)*v.Split))
		if cut == 0 || cut == n {
			return t.Job.Blame("validation.split", fmt.Errorf("%v leaves %d of %d samples to train on", v.Split, cut, n))
		}
		t.Train, t.Validation = dataset.Slice(all, 0, cut), dataset.Slice(all, cut, n)
	}
	return t.checkMonitors()
}

// checkMonitors returns an error if a figure of validation samples is monitored, and there are none. Package job knows that
// only for data whose files can't name any.
func (t *Task) checkMonitors() error {
	if t.Validation != nil {
		return nil
	}
	check := func(section, monitor string) error {
		if !strings.HasPrefix(monitor, "val_") {
			return nil
		}
		return t.Job.Blame(section+".monitor", fmt.Errorf("%s needs validation samples, and the data have none of their own (want validation: {split: 0.1}, or monitor: %s)",
			monitor, strings.TrimPrefix(monitor, "val_")))
	}
	if es := t.Job.EarlyStopping; es != nil {
		if err := check("early_stopping", es.Monitor); err != nil {
			return err
		}
	}
	if r := t.Job.ReduceOnPlateau; r != nil {
		return check("reduce_on_plateau", r.Monitor)
	}
	return nil
}

func (t *Task) buildModel() error {
	j, info := t.Job, t.Train.Info()
	spec, err := j.NetworkFor(info)
	if err != nil {
		return err
	}
	if j.BalanceClasses {
		if spec.ClassWeights, err = balancedWeights(t.Train); err != nil {
			return j.Blame("balance_classes", err)
		}
	}
	model, err := nn.Build(spec, info.Input, nn.Target{Len: info.Target, Classes: info.Classes, Sequence: info.Sequence})
	if layer := (*nn.LayerError)(nil); errors.As(err, &layer) {
		return j.Blame("model"+layer.Path(), err)
	}
	if metric := (*nn.MetricError)(nil); errors.As(err, &metric) && len(j.Outputs) == 0 {
		return j.Blame(fmt.Sprintf("metrics[%d]", metric.Index), err)
	}
	if of := (*field.Error)(nil); errors.As(err, &of) {
		return j.Blame(of.Field, err)
	}
	if err != nil && len(j.Outputs) > 0 {
		return j.Blame("outputs", err)
	}
	if err != nil {
		return fmt.Errorf("model: %w", err)
	}
	if err := t.checkVocabulary(model); err != nil {
		return j.Blame("model[0]", err)
	}
	if err := checkPadding(model, info.Preprocess); err != nil {
		return j.Blame("model[0]", err)
	}
	weighted := len(spec.ClassWeights) > 0 || slices.ContainsFunc(spec.Outputs, func(o nn.Output) bool { return len(o.ClassWeights) > 0 })
	if weighted && dataset.Weights(t.Train) != nil {
		return j.Blame("class_weight", fmt.Errorf("the samples of data set %s have weights of their own (want one or the other, as in Keras)", info.Name))
	}
	if j.Augment != nil {
		if t.Augmenter, err = newAugmenter(j, info); err != nil {
			return j.Blame("augment", err)
		}
	}
	o, ok := j.Optimizer.(optim.Spec)
	if !ok {
		return errors.New("optimizer: the job has none")
	}
	if err := optim.CheckExcluded(o, OptimizerWindows(model)); err != nil {
		return j.Blame("optimizer."+o.Kind()+".exclude_from_weight_decay", err)
	}
	t.Model = model
	t.Plan = shard.Plan{N: t.Train.Len(), Global: min(j.Batch.Global, t.Train.Len()), Micro: j.Batch.Microbatch, Seed: j.Seed}
	t.Plan.Micro = min(t.Plan.Micro, t.Plan.Global)
	if t.Validation != nil {
		t.EvalPlan = shard.EvalPlan{N: t.Validation.Len(), Micro: t.Plan.Micro}
	}
	if err := t.divide(spec); err != nil {
		return fmt.Errorf("model: %w", err)
	}
	if err := t.Plan.Validate(); err != nil {
		return err
	}
	t.Optimizer = optim.OfVersion(numerics.Of(j.Numerics), o, OptimizerWindows(t.Trained), j.ClipNorm).ForRun(t.TotalSteps(), t.StepsPerEpoch())
	return nil
}

// checkVocabulary returns an error if the texts have words that the model can't read. Training would end at the first of them,
// which may be rare. Where all of them were cut off, a run of the first release could go on, and still can.
func (t *Task) checkVocabulary(model *nn.Model) error {
	p := t.Train.Info().Preprocess
	if p == nil || p.Text == nil || numerics.Of(t.Job.Numerics) == numerics.Released {
		return nil
	}
	words := p.Text.Vocabulary()
	if row := slices.Repeat([]float32{float32(words - 1)}, model.InputLen()); model.CheckInput(row) != nil {
		return fmt.Errorf("the embedding has too few rows for the texts, whose word ids go up to %d (want input_dim: %d, or data with num_words no greater than input_dim)", words-1, words)
	}
	return nil
}

// checkPadding returns an error if the model takes a token of the texts for padding, which it would then leave out.
func checkPadding(model *nn.Model, p *dataset.Preprocess) error {
	if p == nil {
		return nil
	}
	for _, id := range model.Paddings() {
		if p.Text != nil && id != p.Text.PaddingID() {
			return fmt.Errorf("with mask_zero, id %d is padding, but short texts are filled with id %d (want padding_id: %d)", id, p.Text.PaddingID(), p.Text.PaddingID())
		}
		if p.Windows != nil && p.Windows.MayHave(int32(id)) {
			return fmt.Errorf("with mask_zero, the token %q is left out as padding, which windows of a text don't have (want mask_zero: false)", p.Windows.Text([]float32{float32(id)}))
		}
	}
	return nil
}

// balancedWeights returns a weight for each class with which all count the same in the loss, and a sample 1 on average.
func balancedWeights(d dataset.Dataset) ([]float64, error) {
	counts, err := dataset.ClassCounts(d)
	if err == nil && d.Info().Sequence {
		err = errors.New("the data have a class for each step (want none, or one weight for each sample)")
	}
	if err == nil && counts == nil {
		err = errors.New("the data have no classes, whose weights class_weight: balanced could set")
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

// OptimizerWindows lists how each tensor of a model is updated. A batch statistic takes the
// place of a gradient: it is summed, averaged and applied in the same way.
func OptimizerWindows(m *nn.Model) []optim.Window {
	uses := map[nn.Use]optim.Use{nn.Weight: optim.Learned, nn.Frozen: optim.Kept, nn.Statistic: optim.Averaged}
	var all []optim.Window
	for _, t := range m.Tensors() {
		all = append(all, optim.Window{Lo: t.Off, Hi: t.Off + t.Len, Name: t.Name, Axes: len(t.Shape), Use: uses[t.Use], Momentum: t.Momentum, L1: t.Regularizer.L1, L2: t.Regularizer.L2})
	}
	return all
}

// StepsPerEpoch returns the number of optimizer steps in an epoch: that of the job, or else as many as use each sample once,
// which is what an epoch of the Plan always is.
func (t *Task) StepsPerEpoch() uint64 {
	return uint64(cmp.Or(t.Job.StepsPerEpoch, t.Plan.StepsPerEpoch()))
}

// TotalSteps returns the number of optimizer steps of the job, if it doesn't stop early.
func (t *Task) TotalSteps() uint64 { return t.StepsPerEpoch() * uint64(t.Job.Epochs) }

// CheckSample returns an error if the model can't take a sample or its label.
func (t *Task) CheckSample(x, y []float32) error {
	if err := t.Model.CheckInput(x); err != nil {
		return err
	}
	return t.Model.CheckTarget(y)
}

package step

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

// Task holds what the final model is a function of: job, data and starting state, with the
// model and the plan that follow from them. It never changes, and goroutines share it.
type Task struct {
	Job        *job.Job
	Train      dataset.Dataset // without the validation samples
	Validation dataset.Dataset // nil if none
	Test       dataset.Dataset // nil if none; it has no influence on the run
	Model      *nn.Model
	Optimizer  optim.Optimizer
	Plan       shard.Plan     // which samples each step trains on
	EvalPlan   shard.EvalPlan // of Validation
	Trajectory [32]byte       // the run fingerprint: nodes with another one are refused

	trained         *nn.Model            // the part of Model that training changes and states hold; all of it without a front
	front           *front               // the part before it; nil if there is none
	canonical       []byte               // the fields of the job that change the result
	dataFingerprint [32]byte             // of Train and Validation
	preprocessing   []byte               // how raw input becomes samples, and the names of classes, as checkpoints hold them; may be nil
	allData         dataset.Dataset      // Train and Validation
	from            *checkpoint.Snapshot // that the run was forked from; nil if it was not
	start           *State               // at version 0
	startNotes      []dataset.Note       // what it has of a file with weights, see LoadWeights
	startDigest     [32]byte             // of start, without the run fingerprint
	scheme          scheme               // of updates
	windows         []exact.Window       // of the vector that they sum, first the model's tensors; each has a grid of its own
	augmenter       *augmenter
	metrics         []summedMetric   // loss, scalar metrics, confusion matrices
	scales          map[string]scale // by which metrics get the unit of a column, by their names
	scalarNames     []string         // of the first of them: those that are single numbers
}

// NewTask builds the model of a job and checks that it fits the data. test may be nil.
func NewTask(j *job.Job, train, test dataset.Dataset) (*Task, error) {
	return newTask(j, train, test, nil)
}

// Fork is NewTask for a run that starts from the weights of a checkpoint of another run, and
// from its optimizer slots if both use the same optimizer. The shapes must be the same.
func Fork(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot) (*Task, error) {
	return newTask(j, train, test, from)
}

func newTask(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot) (*Task, error) {
	j = j.Named()
	t := &Task{Job: j, canonical: j.Canonical(), from: from}
	var err error
	if t.Train, t.Test, err = labelledParts(j, train, test); err != nil {
		return nil, err
	}
	if err := t.splitValidation(); err != nil {
		return nil, err
	}
	if err := t.buildModel(); err != nil {
		return nil, err
	}
	t.dataFingerprint = t.fingerprintData()
	t.preprocessing = dataset.PreprocessingOf(t.Train.Info()).Encode()
	if err := t.initStart(from); err != nil {
		return nil, err
	}
	t.identify()
	return t, nil
}

// identify sets the run fingerprint, once all that it depends on is known.
func (t *Task) identify() {
	t.Trajectory = [32]byte{}
	t.startDigest = checkpoint.Digest(Snapshot(t, t.start))
	t.Trajectory = t.runFingerprint()
}

// WithNumerics returns the same task under another numerics version. The data stay as they were read.
func (t *Task) WithNumerics(version int) (*Task, error) {
	j := *t.Job
	j.Resume(version)
	return newTask(&j, t.allData, t.Test, t.from)
}

// WithStart returns the task of the run that was forked from the same state as another task's. start is that task's ForkStart.
func (t *Task) WithStart(start *checkpoint.Snapshot) (*Task, error) {
	return newTask(t.Job, t.allData, t.Test, start)
}

// splitValidation takes the validation samples from the end of the data, as Keras does. Files that have validation
// samples of their own have them there.
func (t *Task) splitValidation() error {
	all := t.Train
	t.allData = all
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
		if t.augmenter, err = newAugmenter(j, info); err != nil {
			return j.Blame("augment", err)
		}
	}
	o, ok := j.Optimizer.(optim.Spec)
	if !ok {
		return errors.New("optimizer: the job has none")
	}
	if err := optim.CheckExcluded(o, optimizerWindows(model)); err != nil {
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
	return t.setTrained(o)
}

// setTrained sets what follows from the trained part of the model.
func (t *Task) setTrained(o optim.Spec) error {
	t.Optimizer = optim.OfVersion(numerics.Of(t.Job.Numerics), o, optimizerWindows(t.trained), t.Job.ClipNorm).ForRun(t.TotalSteps(), t.StepsPerEpoch())
	t.metrics, t.scalarNames = summedMetrics(t.trained)
	t.scales = scalesOf(t.Job, t.Train.Info())
	return t.setScheme(o)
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

// optimizerWindows lists how each tensor of a model is updated. A batch statistic takes the
// place of a gradient: it is summed, averaged and applied in the same way.
func optimizerWindows(m *nn.Model) []optim.Window {
	uses := map[nn.Use]optim.Use{nn.Weight: optim.Learned, nn.Frozen: optim.Kept, nn.Statistic: optim.Averaged}
	var all []optim.Window
	for _, t := range m.Tensors() {
		all = append(all, optim.Window{Lo: t.Off, Hi: t.Off + t.Len, Name: t.Name, Axes: len(t.Shape), Use: uses[t.Use], Momentum: t.Momentum, L1: t.Regularizer.L1, L2: t.Regularizer.L2})
	}
	return all
}

// fingerprintData returns a digest of the training and validation data.
func (t *Task) fingerprintData() [32]byte {
	h := sha256.New()
	f := t.Train.Fingerprint()
	h.Write(f[:])
	if t.Validation != nil {
		f = t.Validation.Fingerprint()
		h.Write(f[:])
	}
	return [32]byte(h.Sum(nil))
}

// runFingerprint returns Task.Trajectory. The preprocessing is part of the starting state.
func (t *Task) runFingerprint() [32]byte {
	return Identity{Numerics: numerics.Of(t.Job.Numerics), Job: t.canonical, Data: t.dataFingerprint, Start: t.startDigest}.Fingerprint()
}

// StepsPerEpoch returns the number of optimizer steps in an epoch: that of the job, or else as many as use each sample once,
// which is what an epoch of the Plan always is.
func (t *Task) StepsPerEpoch() uint64 {
	return uint64(cmp.Or(t.Job.StepsPerEpoch, t.Plan.StepsPerEpoch()))
}

// TotalSteps returns the number of optimizer steps of the job, if it doesn't stop early.
func (t *Task) TotalSteps() uint64 { return t.StepsPerEpoch() * uint64(t.Job.Epochs) }

// Scalars lists the names of the numbers that each epoch has: "loss", then the job's metrics
// except confusion_matrix.
func (t *Task) Scalars() []string { return t.scalarNames }

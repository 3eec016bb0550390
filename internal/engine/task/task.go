// Package task builds everything that training needs from a job and its dataset: the validation split, the model, the optimizer and the
// sample order. It checks that they are compatible and warns of likely mistakes. Package step adds the training state.
package task

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/backbone"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

// Task is a job with its data, model and optimizer. It is immutable and safe for concurrent use.
type Task struct {
	Job        *job.Job        // with the full names of losses and metrics
	AllData    dataset.Dataset // Train followed by HeldOut
	Train      dataset.Dataset // the training set, without the validation samples
	Validation dataset.Dataset // nil if none
	Test       dataset.Dataset // nil if none; it does not affect the run
	Supply     supply.Supply   // of AllData
	Augmenter  *Augmenter      // nil if the job has no augmentation
	Plan       shard.Plan      // which samples each step trains on
	EvalPlan   shard.EvalPlan  // the microbatches of Validation

	Feed job.Feed // zero without a feed

	Program *traced.Program // from which package step makes its trainer; nil for layers: see program.go

	Model     *nn.Model          // the whole model; empty for a program
	Backbone  *backbone.Backbone // the frozen first layers of Model; nil if there are none, or their features can't be cached
	Trained   *nn.Model          // the part of Model whose parameters are in the training state
	Optimizer optim.Optimizer    // updates Trained, except for its sparse tables
	LacksRate bool               // the job has no learning rate, so that of Optimizer means nothing

	TableOptimizers []optim.Optimizer // one for each sparse table of Trained; they differ only in its name and size

	WeightBytes float64 // of a frozen pretrained weight that is not loaded yet; 0 if unknown

	frozenVariables []checkpoint.Tensor // of Program: see program_frozen.go

	spec      nn.Spec       // of Model
	evaluates bool          // see ForEvaluation
	threshold float64       // of the metrics, as in nn.Decision
	decisions []nn.Decision // by output
}

// New builds the model of a job and checks that it fits the data. test may be nil.
func New(j *job.Job, train, test dataset.Dataset) (*Task, error) {
	return newTask(j, train, test, false, nil)
}

// Again returns a new task of the same job and data, which shares only a compiled program with t.
func (t *Task) Again() (*Task, error) { return newTask(t.Job, t.AllData, t.Test, false, t.Program) }

// ForEvaluation is like New for a model that won't be trained. It may have more parameters than training allows.
func ForEvaluation(j *job.Job, train, test dataset.Dataset) (*Task, error) {
	return newTask(j, train, test, true, nil)
}

func newTask(j *job.Job, train, test dataset.Dataset, evaluates bool, compiled *traced.Program) (_ *Task, err error) {
	if j.NeedsExpansion() {
		return nil, j.Blame("pretrained", errors.New("the job has no layers until OpenData has opened its data"))
	}
	t := &Task{Job: j.Named(), Program: compiled, evaluates: evaluates}
	if j.Feed != nil && !evaluates {
		t.Feed = *j.Feed
	}
	if t.Train, t.Test, err = labelledParts(t.Job, train, test); err != nil {
		return nil, err
	}
	if j.Pretrained != nil {
		t.Job = family.FitHead(t.Job, t.Train.Info())
		t.WeightBytes = cmp.Or(family.WeightBytes(t.weightRules().From), family.QuantizedWeightBytes(&j.Maths))
	}
	if err := t.splitValidation(); err != nil {
		return nil, err
	}
	if err := t.buildModel(); err != nil {
		return nil, err
	}
	if t.Job.Sync != nil && len(t.Trained.Exchanges()) > 0 {
		const text = "virtual workers compute independently, so they cannot share the statistics of a layer with " +
			"synchronized: true (remove one of the two)"
		return nil, t.Job.Blame("sync", errors.New(text))
	}
	if t.Feed.Training && len(t.Trained.SparseTables()) > 0 {
		return nil, t.Job.Blame("feed", errors.New("an embedding with sparse: true needs stored training samples"))
	}
	return t, nil
}

// splitValidation holds out the last samples for validation, as Keras does. A dataset with its own validation set also has it at the end.
func (t *Task) splitValidation() error {
	all := t.Train
	t.AllData, t.Supply = all, supply.Of(all)
	n := all.Len()
	if n == 0 {
		return fmt.Errorf("dataset %s has no samples", diag.DataName(all.Info().Name))
	}
	if held := dataset.HeldOut(all); held > 0 {
		if held == n {
			return fmt.Errorf("dataset %s has validation samples but no training samples",
				diag.DataName(all.Info().Name))
		}
		t.Train, t.Validation = dataset.Slice(all, 0, n-held), dataset.Slice(all, n-held, n)
	} else if v := t.Job.Validation; v != nil {
		cut := dataset.SplitPoint(all, n-int(float64(float64(n)*v.Split)))
		if cut == 0 || cut == n {
			return t.Job.Blame("validation.split", fmt.Errorf("%v leaves %d of %d samples for training; neither split may be empty", v.Split, cut, n))
		}
		t.Train, t.Validation = dataset.Slice(all, 0, cut), dataset.Slice(all, cut, n)
	}
	return t.checkMonitors()
}

// HeldOut returns the validation samples including those that are left out, or nil if there are none.
func (t *Task) HeldOut() dataset.Dataset {
	if t.Train.Len() == t.AllData.Len() {
		return nil
	}
	return dataset.Slice(t.AllData, t.Train.Len(), t.AllData.Len())
}

// LeftOut returns the number of validation samples that are not used, because the initial weights were trained on them.
func (t *Task) LeftOut() int { return t.AllData.Len() - t.Train.Len() - t.EvalPlan.N }

// LeaveOut removes such samples from Validation. It must be called before the task is used.
func (t *Task) LeaveOut(trained func(i int) bool) error {
	t.Validation = dataset.Filter(t.Validation, func(i int) bool { return !trained(i) })
	t.EvalPlan = shard.EvalPlan{}
	if t.checkMonitors() != nil {
		return t.Job.Blame("validation", fmt.Errorf("the run that this one starts from was trained on all %d validation samples, so no validation "+
			"metric can be monitored (add new records, or remove early_stopping and reduce_on_plateau)", t.LeftOut()))
	}
	return t.buildModel()
}

// checkMonitors returns an error if the job monitors a validation metric without a validation set. Package job can't check this for
// datasets that may bring their own.
func (t *Task) checkMonitors() error {
	if t.Validation != nil || t.Job.Feed != nil && t.Job.Feed.Validation {
		return nil
	}
	check := func(section, monitor string) error {
		if !strings.HasPrefix(monitor, "val_") {
			return nil
		}
		return t.Job.Blame(section+".monitor", fmt.Errorf("%s requires a validation set, and the dataset has none (add validation: {split: 0.1}, or use %s)",
			monitor, advice.Set("monitor", strings.TrimPrefix(monitor, "val_"))))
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
	if t.Job.Program != nil {
		return t.buildProgram()
	}
	j, info := t.Job, t.Train.Info()
	spec, err := j.NetworkFor(info)
	if err != nil {
		return err
	}
	spec.Recompute = j.GradientCheckpointing
	if err := t.fitObjectives(&spec); err != nil {
		return err
	}
	model, err := t.build(spec)
	if err != nil && t.evaluates { // frozen parameters have a higher limit, but hide the moving statistics from WithTensors
		spec.Frozen = true
		model, err = t.build(spec)
	}
	if err != nil {
		if cause := t.checkDeclaredClasses(spec); cause != nil {
			return cause
		}
	}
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
		const text = "cannot be combined with the sample weights of dataset %s (use one or the other, as in Keras)"
		return j.Blame("class_weight", fmt.Errorf(text, diag.DataName(info.Name)))
	}
	if j.Augment != nil {
		if t.Augmenter, err = newAugmenter(j, info); err != nil {
			return j.Blame("augment", err)
		}
	}
	if err := t.checkOptimizers(model); err != nil {
		return err
	}
	t.Model, t.spec = model, spec
	t.Plan = shard.Plan{N: t.Train.Len(), Global: min(j.Batch.Global, t.Train.Len()), Micro: j.Batch.Microbatch, Seed: j.Seed}
	t.Plan.Micro = min(t.Plan.Micro, t.Plan.Global)
	t.Plan.Shards = t.shards()
	t.Plan.Unshuffled = j.Shuffle == job.ShuffleNone
	if t.Validation != nil {
		t.EvalPlan = shard.EvalPlan{N: t.Validation.Len(), Micro: t.Plan.Micro}
	}
	if err := t.planPeriods(); err != nil {
		return err
	}
	if err := t.checkOutputRanges(); err != nil {
		return err
	}
	if err := t.checkMaskedLoss(); err != nil {
		return err
	}
	if err := t.splitModel(spec); err != nil {
		return fmt.Errorf("model: %w", err)
	}
	if err := t.Plan.Validate(); err != nil {
		return err
	}
	t.setOptimizers()
	return nil
}

// build returns a model for the samples of the task.
func (t *Task) build(spec nn.Spec) (*nn.Model, error) {
	return nn.Build(spec, t.Train.Info().Input, t.target())
}

// Graph returns the primitive layers of the model and its outputs, as [nn.Spec.Graph] does.
func (t *Task) Graph() (nodes []nn.Node, outputs []int) {
	spec, input := t.spec, t.Train.Info().Input
	if spec.Siamese { // the layers see one text at a time
		spec.Siamese, input = false, input[1:]
	}
	spec.Frozen = true // frozen parameters have a higher limit
	nodes, outputs, err := spec.Graph(input)
	if err != nil {
		panic("task: a model that was built has no graph: " + err.Error())
	}
	return nodes, outputs
}

func (t *Task) target() nn.Target {
	info := t.Train.Info()
	return nn.Target{Len: info.Target, Classes: info.Classes, Sequence: info.Sequence}
}

// checkVocabulary returns an error if the vocabulary or the table of IDs has indices beyond the embedding. Training
// would otherwise fail at the first such index, which may be rare.
func (t *Task) checkVocabulary(model *nn.Model) error {
	info := t.Train.Info()
	row := make([]float32, model.InputLen())
	lo, hi, bins := info.IDs()
	copy(row[lo:], slices.Repeat([]float32{float32(bins - 1)}, hi-lo))
	if bins > 0 && model.CheckInput(row) != nil {
		return fmt.Errorf("the embedding is too small for the IDs, which are hashed to %d rows (set input_dim: %[1]d, "+
			"or reduce id_bins of the dataset to input_dim)", bins)
	}
	for k, list := range idLists(info.Preprocess) {
		from, _ := tabular.ListRange(info.Preprocess.Table, k)
		row[from] = float32(list.Bins - 1)
		if model.CheckInput(row) != nil {
			return fmt.Errorf("the embedding is too small for the lists of column %s, which are hashed to %d rows "+
				"(set input_dim: %[2]d, or reduce bins in id_lists to input_dim)", list.Name, list.Bins)
		}
	}
	tokenizer := info.Preprocess.Tokenizer()
	if tokenizer == nil || !checksVocabulary(t.Job) {
		return nil
	}
	words := tokenizer.Vocabulary()
	row = slices.Repeat([]float32{float32(words - 1)}, len(row))
	clear(row[lo:hi])
	for k := range idLists(info.Preprocess) {
		from, to := tabular.ListRange(info.Preprocess.Table, k)
		clear(row[from:to])
	}
	if model.CheckInput(row) != nil {
		return fmt.Errorf("the embedding is too small for the vocabulary: token ids go up to %d (set input_dim: %d, or limit num_words of the dataset to input_dim)", words-1, words)
	}
	return nil
}

// idLists returns the lists of IDs that a preprocessing reads. p may be nil.
func idLists(p *dataset.Preprocess) []tabular.IDListColumn {
	if p == nil || p.Table == nil {
		return nil
	}
	return p.Table.IDLists
}

// checkPadding returns an error if an embedding would mask a real token as padding.
func checkPadding(model *nn.Model, p *dataset.Preprocess) error {
	if p == nil {
		return nil
	}
	lists := len(idLists(p))
	for _, id := range model.Paddings() {
		if id == 0 && lists > 0 { // a list is padded with 0, whatever the texts are padded with
			lists--
			continue
		}
		if tokenizer := p.Tokenizer(); tokenizer != nil && id != tokenizer.PaddingID() {
			return fmt.Errorf("mask_zero masks id %d as padding, but texts are padded with id %d (set padding_id: %[2]d)", id, tokenizer.PaddingID())
		}
		if p.Windows != nil && p.Windows.MayHave(int32(id)) {
			return fmt.Errorf("mask_zero would mask the token %q as padding, but corpus sequences are not padded (set mask_zero: false)", p.Windows.Text([]float32{float32(id)}))
		}
	}
	return nil
}

// SampleError reports a sample or a label that is invalid for the model. Unlike a failed read, it occurs again in every attempt.
type SampleError struct{ error }

// Unwrap returns the cause.
func (e SampleError) Unwrap() error { return e.error }

// InvalidSample returns the SampleError with a cause.
func InvalidSample(cause error) error { return SampleError{cause} }

// CheckSample returns a SampleError if a sample or its label is invalid for the model.
func (t *Task) CheckSample(x, y []float32) error {
	err := cmp.Or(t.Model.CheckInput(x), t.Model.CheckTokens(x))
	if err == nil && len(y) > 0 && t.Program == nil { // arrays may lack targets, and a program reads none
		err = t.Model.CheckTarget(y)
	}
	if err != nil {
		return SampleError{err}
	}
	return nil
}

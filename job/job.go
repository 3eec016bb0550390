// Package job parses, validates and writes job files. A job file describes one training run.
// Its reference, docs/reference/job-file.md, is generated from the comments of the fields below and of the sections.
//
// # Jobs in Go
//
// Start from [Default], and set the fields of [Maths]. Leave Data nil if the samples are in memory:
//
//	j := job.Default()
//	j.Model = []job.Section{nn.NewDense(32, "relu"), nn.NewDropout(0.2), nn.NewDense(2, "softmax")}
//	j.Loss = "sparse_categorical_crossentropy"
//	j.Metrics = []string{"accuracy"}
//	j.Optimizer = optim.NewAdam(0.01)
//	j.Batch = job.Batch{Global: 32, Microbatch: 8}
//	j.Epochs = 50
//	j.Validation = &job.Validation{Split: 0.2}
//	j.EarlyStopping = &job.EarlyStopping{Monitor: "val_loss", Patience: 3, RestoreBest: true}
//
// Package train gives such a job the defaults and the validation of a job file, as [Job.Complete] describes.
// [ParseWithoutData] reads the same job from text:
//
//	model: [dense: {units: 32, activation: relu}, dropout: 0.2, dense: {units: 2, activation: softmax}]
//	loss: sparse_categorical_crossentropy
//	metrics: [accuracy]
//	optimizer: {adam: {learning_rate: 0.01}}
//	batch: {global: 32, microbatch: 8}
//	epochs: 50
//	validation: {split: 0.2}
//	early_stopping: {monitor: val_loss, patience: 3, restore_best: true}
//
// # Job files
//
// A job file is YAML and is parsed strictly. The error for an unknown field, a duplicate field, a wrong type or a value out
// of range names the file, the line, the field, the value and the allowed values. All errors in a file are returned
// together, sorted by line:
//
//	job.yaml:12: batch.microbatch: 0 is not allowed (want 1 to batch.global = 128)
//	job.yaml:15: epoch: unknown field (want name, seed, data, …; did you mean epochs?)
//
// A job has two parts. [Maths] holds everything that affects the result: dataset, model, optimizer and so on. Its
// [Job.Canonical] form is hashed into the run fingerprint and stored in every checkpoint; [Diff] compares two such forms.
// [Running] holds the operational settings (directories, checkpoint retention, the minimum number of nodes), which may
// differ between nodes and change on restart.
//
//	job.yaml ── Parse ──► Job ── Canonical ──► JSON of Maths ──► run fingerprint, job.json
//	    ▲                  │                        │
//	    └───── Show ───────┘                        └── Diff, Restore
//
// The dataset, the layers and the optimizer are sections, defined by the packages dataset, nn and optim. A section is
// written as `kind: {fields}`, or as the bare kind if all fields have their defaults. It is decoded by reflection, using
// the yaml tags of the struct that a [Registry] returns for the kind. Adding a layer requires no change to this package.
//
// The canonical form of a job must never change. A field that is added to an existing kind has the option later, or
// later=VALUE, in its yaml tag. The canonical form omits such a field if it is zero, or VALUE, so older jobs keep their
// fingerprint.
//
// A run also keeps the [Maths.Numerics] version that it started with, which fixes how its data is read.
package job

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/dataset/augment"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/nn"
)

// Section is a dataset, a layer or an optimizer: a pointer to a struct whose fields have yaml tags and are initialized to
// their defaults. nn.LayerSpec, optim.Spec and dataset.Spec have the same methods.
type Section interface {
	// Kind returns the name of the section in a job file, such as "dense".
	Kind() string
	// Validate checks the fields. It returns a [FieldError], or several joined by errors.Join. Any other error is reported
	// at the line of the section, or at that of a field if its message starts with "field: ".
	Validate() error
}

// Job describes a training run. Its fields, such as Model, Loss and Epochs, are those of [Maths] and [Running]. Start
// from [Default] or [Parse].
type Job struct {
	Maths   `yaml:",inline"`
	Running `yaml:",inline"`

	source source
}

// source is the file that a job was read from.
type source struct {
	file  string
	lines map[string]int // line number of each field set in the file, by path; "" is the document itself

	// The two interpretations of a file with numbers such as 010, which numerics version 2 reads as octal. Otherwise nil.
	decimal, octal *Maths

	filled []filledField // by Complete
}

// Blame wraps an error that was found after parsing (incompatible layers, a corrupt data file) in an [Error] at the line
// of the field, or of its nearest enclosing field. It returns nil if err is nil.
func (j *Job) Blame(field string, err error) error {
	if err == nil {
		return nil
	}
	problem := err.Error()
	if of, ok := err.(*FieldError); ok && of.Field == field {
		problem = of.Problem()
	}
	return &Error{j.source.file, j.source.line(field), field, problem, err}
}

// Given returns the paths of the fields that the job file sets, such as "optimizer.adam.learning_rate", sorted by line.
// Synonyms and short forms are resolved. It returns nil for a job that was not parsed from a file.
func (j *Job) Given() []string {
	lines := j.source.lines
	paths := slices.SortedFunc(maps.Keys(lines), func(a, b string) int { return cmp.Or(lines[a]-lines[b], cmp.Compare(a, b)) })
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

// Resume sets the job's numerics version to that of an existing run, unless the job file specifies one. The file is
// reinterpreted under that version.
func (j *Job) Resume(version int) {
	if _, given := j.source.lines["numerics"]; given {
		return
	}
	switch {
	case j.source.octal == nil:
	case numerics.OctalNumbers.In(version):
		j.Maths = *j.source.octal
	default:
		j.Maths = *j.source.decimal
	}
	j.Numerics = version
	j.applyDefaults()
}

// CanResume reports whether Resume would switch the job to a different numerics version that this program supports.
func (j *Job) CanResume(version int) bool {
	as := *j
	as.Resume(version)
	return as.Numerics != j.Numerics && version >= numerics.Oldest && version <= numerics.Newest
}

// line returns the line of a field or of its nearest enclosing field, or 0 if the job was not parsed from a file.
func (s source) line(field string) int {
	for {
		if line, ok := s.lines[field]; ok || field == "" {
			return line
		}
		field = parent(field)
	}
}

// Maths is the part of a job that affects the result.
type Maths struct {
	// The name of the run: 1 to 64 letters, digits, '.', '_' and '-'. Runs with
	// different names have different fingerprints.
	Name string `yaml:"name"`
	// The random seed of the run.
	Seed uint64 `yaml:"seed"`
	// The dataset to train and test on. With "none", or nil in Go, a Go program provides the samples.
	Data Section `yaml:"data"`
	// Batches that another program writes while the run trains, instead of samples of the dataset.
	Feed *Feed `yaml:"feed,later,omitempty"`
	// Random augmentation of the training images. New transformations are sampled in each epoch.
	Augment *augment.Spec `yaml:"augment,later"`
	// A published model to fine-tune, which replaces model and weights.
	Pretrained *Pretrained `yaml:"pretrained,later,omitempty"`
	// The layers, from input to output.
	Model []Section `yaml:"model"`
	// A traced training step, which replaces model, loss, metrics and optimizer. The Python package writes it.
	Program *Program `yaml:"program,later,omitempty"`
	// The initial weights, from another framework or another run. By default the model is randomly initialized.
	Weights *Weights `yaml:"weights,later,omitempty"`
	// The name of the first trainable layer. All layers before it are frozen, as with trainable: false.
	TrainableFrom string `yaml:"trainable_from,later,omitempty"`
	// Low-rank adaptation (LoRA): small adapters are trained while the model's own weights stay frozen.
	Lora *nn.Lora `yaml:"lora,later,omitempty"`
	// The loss function, one of [Registry.Losses].
	Loss string `yaml:"loss"`
	// The label smoothing factor for cross-entropy losses, in [0, 1): the fraction of each label that is spread uniformly over all
	// classes.
	LabelSmoothing float64 `yaml:"label_smoothing,later"`
	// Whether a cross-entropy is computed from the outputs, clipped to [1e-7, 1 - 1e-7], as in Keras without
	// from_logits. A clipped value has no gradient, and the model may end with any activation.
	ClipProbabilities bool `yaml:"clip_probabilities,later,omitempty"`
	// The factor of each class, by which the loss of its training samples is multiplied; 1 by default.
	ClassWeight []float64 `yaml:"class_weight,later"`
	// Class weights by class name. Unlisted classes have a weight of 1. A map in class_weight does the same.
	ClassWeightByName map[string]float64 `yaml:"class_weight_by_name,later,omitempty"`
	// Whether to use class weights that are inversely proportional to the class frequencies, like
	// class_weight="balanced" in scikit-learn. The value "balanced" of class_weight does the same.
	BalanceClasses bool `yaml:"balance_classes,later"`
	// The metrics to report in addition to the loss; see [Registry.Metrics].
	Metrics []string `yaml:"metrics"`
	// The name of the positive class of a binary classifier, used for decision thresholds and for metrics such as recall. Defaults to
	// the second class.
	PositiveClass string `yaml:"positive_class,later,omitempty"`
	// The outputs of a multi-output model. Replaces loss and metrics.
	Outputs []Output `yaml:"outputs,later,omitempty"`
	// The optimizer and its hyperparameters. A job with a program has none.
	Optimizer Section `yaml:"optimizer,later,omitempty"`
	// The optimizer for the tables of embeddings that have sparse set, with its own learning rate: "adagrad", "adam",
	// "adamw" or "sgd". If it is omitted, the job's other optimizer updates these tables too.
	SparseOptimizer Section `yaml:"sparse_optimizer,later,omitempty"`
	// Gradient clipping: the maximum global L2 norm of the gradient. 0 disables clipping. It is not supported with a
	// sparse embedding.
	ClipNorm float64 `yaml:"clip_norm"`
	// The arithmetic of the large matrix products in training: "float32", the default, or "int8", which is faster. With "int8", dense
	// layers, attention projections and the output head multiply blocks of 8-bit integers. The weights, validation and inference stay float32.
	Precision string `yaml:"precision,later,later=float32,omitempty"`
	// Whose definitions of optimizers, losses, metrics, epochs and early stopping apply where frameworks differ:
	// "dlnode", the default, or "keras".
	Definitions string `yaml:"definitions,later,later=dlnode,omitempty"`
	// With definitions: keras, the backend to follow: "jax", "tensorflow" or "torch". Equal values in global max
	// pooling then share the gradient. Except with "jax", an absolute error of 0 has the gradient 0, and training
	// metrics omit masked timesteps as validation does.
	KerasBackend string `yaml:"keras_backend,later,omitempty"`
	// The global batch size and the microbatch size.
	Batch Batch `yaml:"batch"`
	// The order of the training samples. "global", the default, shuffles all of them in each epoch, so every node reads
	// all data. "shards" cuts them into one contiguous shard for each microbatch of a step, and shuffles each shard.
	// A node then reads only the shards of its microbatches. "none" keeps the order of the dataset in every epoch.
	Shuffle string `yaml:"shuffle,later,later=global,omitempty"`
	// With shards, the number of samples of a shard that are shuffled together, so that a node needs only these in its
	// cache. 0 shuffles each shard as a whole. A window can ruin a model whose data is sorted by its target.
	ShuffleWindow int `yaml:"shuffle_window,later,omitempty"`
	// Low-communication training for clusters on commodity networks. By default the gradients of all microbatches are
	// summed at full precision in every step.
	Sync *Sync `yaml:"sync,later,omitempty"`
	// The number of epochs, at least 1.
	Epochs int `yaml:"epochs"`
	// The number of steps per epoch. Setting this field makes validation, schedules and early stopping independent of the dataset
	// size. Each epoch continues where the previous one ended. 0 means one pass over the training set.
	// With Keras' definitions, an epoch also ends where a pass ends.
	StepsPerEpoch int `yaml:"steps_per_epoch,later,omitempty"`
	// Training samples to hold out for validation.
	Validation *Validation `yaml:"validation"`
	// Stops training when a monitored metric stops improving.
	EarlyStopping *EarlyStopping `yaml:"early_stopping"`
	// Reduces the learning rate when a monitored metric stops improving.
	ReduceOnPlateau *ReduceOnPlateau `yaml:"reduce_on_plateau,later"`
	// What to do if a gradient contains a NaN or an infinity: "stop" ends the run and reports the step and the tensor;
	// "skip" skips the update of that step.
	OnNonfinite string `yaml:"on_nonfinite"`
	// The version of the data parsing and arithmetic rules, from 2 to 15. New runs use the latest version, and resumed
	// runs use the version they were started with. Set an older version only to reproduce an old result.
	Numerics int `yaml:"numerics"`
}

// Batch sets the global batch size and the microbatch size. Both sizes are independent of the number of nodes.
type Batch struct {
	// The number of samples per step across all nodes (batch_size in Keras), from 1 to 1048576.
	Global int `yaml:"global"`
	// The number of samples in one forward and backward pass, from 1 to Global. The default is capped at Global. With "sync", the
	// default is reduced to a divisor of the number of samples per virtual worker. Microbatches are not split across nodes, so at
	// most Global / Microbatch nodes receive work. The microbatch size affects the training result.
	Microbatch int `yaml:"microbatch"`
	// The number of consecutive steps of an epoch whose gradients one update pools, as PyTorch's DDP does, or 0 to
	// update in each step. The batch of each step is then one microbatch, with its own normalization and its own loss,
	// so that many nodes receive work. The last update of an epoch may have fewer steps, and each keeps its weight.
	// Schedules and steps_per_epoch still count steps. It needs "definitions: keras" or feed.calls.
	Pooled int `yaml:"pooled,later,omitempty"`
	// The factor by which a pooled update of layers multiplies the learning rate, unless the steps overshoot.
	// Schedules, reduce_on_plateau and the reported rates remain those of one step. 0 means 1.
	RateFactor float64 `yaml:"rate_factor,later,omitempty"`
	// The number of pooled updates during which that factor grows linearly from 1 to RateFactor.
	RateWarmup int `yaml:"rate_warmup,later,omitempty"`
}

// The values of Maths.Shuffle.
const (
	ShuffleGlobal = "global"
	ShuffleShards = "shards"
	ShuffleNone   = "none"
)

// maxGlobalBatch is the largest Batch.Global. It bounds the number of terms of a sum:
// exact summation keeps 53 − log2(maxGlobalBatch) bits of each.
const maxGlobalBatch = 1 << 20

// Microbatches returns the number of microbatches of a full step.
func (b Batch) Microbatches() int { return (b.Global + b.Microbatch - 1) / b.Microbatch }

// Validation holds out a fraction of the training samples as a validation set.
type Validation struct {
	// The fraction of the training samples to hold out, in (0, 1). They are the last in the order of the splits
	// (validation_split in Keras).
	Split float64 `yaml:"split"`
}

// EarlyStopping ends training when a monitored metric stops improving. All nodes stop at the same step. The fields are
// those of the callback in Keras.
type EarlyStopping struct {
	// The quantity to monitor: "loss", a metric, or the validation value of either, such as "val_loss".
	Monitor string `yaml:"monitor"`
	// The number of epochs without improvement after which training stops. 0 and 1 both
	// stop at the first such epoch.
	Patience int `yaml:"patience"`
	// The minimum change that counts as an improvement, at least 0.
	MinDelta float64 `yaml:"min_delta"`
	// Whether to minimize ("min") or maximize ("max") the monitored quantity. "auto" maximizes accuracies, precision,
	// recall, F1 scores, AUCs and r2_score, and minimizes everything else.
	Mode string `yaml:"mode"`
	// Whether the final model uses the weights from the best epoch instead of the last epoch. Trained initial weights count as epoch 0,
	// if a validation metric is monitored and the job does not have definitions: keras.
	RestoreBest bool `yaml:"restore_best"`
	// The number of initial epochs that are not monitored. These epochs do not count toward Patience and cannot be selected as the
	// best epoch.
	StartFromEpoch int `yaml:"start_from_epoch,later,omitempty"`
	// A value that the monitored quantity must beat. Until it does, epochs count toward Patience even if they improve.
	Baseline *float64 `yaml:"baseline,later,omitempty"`
}

// Maximizes reports whether higher values of the monitored metric are better.
func (e *EarlyStopping) Maximizes() bool { return maximizes(e.Mode, e.Monitor) }

func maximizes(mode, monitor string) bool {
	return mode == "max" || mode == "auto" && Increases(monitor)
}

// ReduceOnPlateau reduces the learning rate when a monitored metric stops improving. The fields are those of Keras'
// ReduceLROnPlateau.
type ReduceOnPlateau struct {
	// The quantity to monitor, as in [EarlyStopping].
	Monitor string `yaml:"monitor"`
	// The factor by which the learning rate is multiplied, in (0, 1).
	Factor float64 `yaml:"factor"`
	// The number of epochs without improvement after which the rate is reduced, at
	// least 1.
	Patience int `yaml:"patience"`
	// The minimum change that counts as an improvement, at least 0.
	MinDelta float64 `yaml:"min_delta"`
	// The number of epochs to wait after a reduction before counting again.
	Cooldown int `yaml:"cooldown"`
	// As in [EarlyStopping].
	Mode string `yaml:"mode"`
	// The lower bound on the learning rate.
	MinLR float64 `yaml:"min_lr"`
}

// Maximizes reports whether higher values of the monitored metric are better.
func (r *ReduceOnPlateau) Maximizes() bool { return maximizes(r.Mode, r.Monitor) }

// Running is the part of a job that does not affect the result. It may differ between nodes and change on restart.
type Running struct {
	// When and where checkpoints are written.
	Checkpoint Checkpoint `yaml:"checkpoint"`
	// The minimum number of nodes, at least 1. Training pauses while fewer nodes are available.
	MinNodes int `yaml:"min_nodes"`
	// Whether to recompute most activations in the backward pass instead of storing them. This saves memory, takes up to 50 % more time,
	// and does not affect the result.
	GradientCheckpointing bool `yaml:"gradient_checkpointing,omitempty"`
	// Whether the --events of train and launch report the loss and the metrics after each batch.
	BatchLogs bool `yaml:"batch_logs,omitempty"`
}

// Checkpoint specifies when and where the training state is saved.
type Checkpoint struct {
	// The checkpoint directory, relative to the node's run directory. With s3://BUCKET/PREFIX, checkpoints are copied to
	// that bucket.
	Dir string `yaml:"dir"`
	// The number of steps between checkpoints. 0 writes only a final checkpoint, whatever every_minutes is.
	EverySteps int `yaml:"every_steps"`
	// A checkpoint is also written after this many minutes. 0 disables this, and is the default in a job file that sets every_steps.
	// If both have their defaults, checkpoints take at most 2 % of the time.
	EveryMinutes int `yaml:"every_minutes"`
	// The number of most recent checkpoints to keep. 0 keeps all.
	Keep int `yaml:"keep"`
	// The number of nodes that write each checkpoint to their own directory, at least 1.
	Replicas int `yaml:"replicas"`
	// Whether the frozen weights are stored once for all checkpoints, in 16 bits if they were published so. No checkpoint then has a
	// model.safetensors; dlnode assembles that file when it is needed.
	SharedBase bool `yaml:"shared_base,omitempty"`
	// Whether the state after each epoch is handed to the program that reads `dlnode train --events` or
	// `dlnode launch --events`. A line `epoch_state` names a checkpoint, which that program renames and then deletes.
	// Training waits at the end of an epoch while two earlier states remain.
	EpochStates bool `yaml:"epoch_states,omitempty"`
	// Whether the history in such a state has only the epochs that end with it, so that a late state is no larger than
	// an early one. The reader keeps the earlier epochs, and no run resumes from such a state.
	ShortHistory bool `yaml:"short_history,omitempty"`
}

const (
	defaultOptimizer  = "adam"
	defaultMicrobatch = 32 // large enough for fast matrix products, small enough to divide a step
)

// Default returns a job with all defaults set. Data, Model and Loss have no default.
func Default() *Job { return Standard().Default() }

// Default returns a job with all defaults set, using the registry's kinds.
func (r Registry) Default() *Job {
	optimizer, ok := r.Optimizers.New(defaultOptimizer)
	if !ok {
		panic("job: a registry without " + defaultOptimizer)
	}
	return &Job{
		Maths: Maths{
			Name:        "job",
			Seed:        1,
			Numerics:    numerics.Newest,
			Optimizer:   optimizer,
			Batch:       Batch{Global: 128, Microbatch: defaultMicrobatch},
			Epochs:      1,
			OnNonfinite: "stop",
		},
		Running: Running{
			Checkpoint: Checkpoint{Dir: rundir.CheckpointsName, EverySteps: 100, EveryMinutes: 5, Keep: 3, Replicas: 2},
			MinNodes:   1,
		},
	}
}

// setDefaults sets the values of validation: {}.
func (v *Validation) setDefaults() { v.Split = 0.1 }

// setDefaults sets Keras' defaults.
func (e *EarlyStopping) setDefaults() { *e = EarlyStopping{Monitor: "val_loss", Mode: "auto"} }

// setDefaults sets Keras' defaults.
func (r *ReduceOnPlateau) setDefaults() {
	*r = ReduceOnPlateau{Monitor: "val_loss", Factor: 0.1, Patience: 10, MinDelta: 1e-4, Mode: "auto"}
}

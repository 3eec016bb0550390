// Package job reads, checks and writes the job file, which describes one training
// run. docs/reference/job-file.md is its manual; it is generated from the comments of the
// fields below and of the sections.
//
// A file is YAML and is read strictly. The error for an unknown field, a field given
// twice, a wrong type or a value out of range names the file, the line, the field,
// the value and what is allowed. All errors of a file are returned at once, by line:
//
//	job.yaml:12: batch.microbatch: 0 is not allowed (want 1 to batch.global = 128)
//	job.yaml:15: epoch: unknown field (want name, seed, data, …; did you mean epochs?)
//
// A job has two parts. [Maths] has everything that the result depends on: data,
// model, optimizer and so on. Its [Job.Canonical] form is hashed into the run
// fingerprint and stored in every checkpoint; [Diff] lists the differences of two.
// [Running] has the rest (directories, how many checkpoints to keep, how many nodes
// to wait for) and may differ between nodes and change at a restart.
//
//	job.yaml ── Parse ──► Job ── Canonical ──► JSON of Maths ──► run fingerprint, job.json
//	    ▲                  │                        │
//	    └───── Show ───────┘                        └── Diff, Restore
//
// Data set, layers and optimizer are sections, defined by the packages dataset, nn
// and optim. A section is written `kind: {fields}`, or as the bare kind if every
// field has its default. It is decoded by reflection over the yaml tags of the struct
// that a [Registry] returns, with defaults filled in, for the kind. So a new layer
// needs no change in this package.
//
// The canonical form of a job must never change. A field that is added to a kind has
// the option later, or later=VALUE, in its yaml tag: the form omits the field if it is
// zero, or VALUE, so that older jobs keep their fingerprint.
//
// A run that has begun also keeps the [Maths.Numerics] that it began with, and with it
// the way its data are read.
package job

import (
	"github.com/dlnode/dlnode/dataset/augment"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/nn"
)

// Section is a data set, a layer or an optimizer: a pointer to a struct whose fields
// have yaml tags and start with their defaults. nn.LayerSpec, optim.Spec and
// dataset.Spec have the same methods.
type Section interface {
	// Kind returns the name of the section in a job file, such as "dense".
	Kind() string
	// Validate returns what is wrong with the fields: a [FieldError], or several
	// joined by errors.Join. An error of another type is reported at the line of
	// the section, or of the field if its text begins with "field: ".
	Validate() error
}

// Job is a job file. The zero value is not valid; start from [Default] or [Parse].
type Job struct {
	Maths   `yaml:",inline"`
	Running `yaml:",inline"`

	source source
}

// source is the file that a job was read from.
type source struct {
	file  string
	lines map[string]int // line of each field that the file has; "" is the first one

	// What a file with numbers such as 010 says, which are octal under numerics version 2. Both are nil without them.
	decimal, octal *Maths
}

// Blame returns err, which was found after parsing (layers that do not fit together, a
// damaged data file), as an [Error] at the line of the field or of the nearest field
// around it. It returns nil for nil.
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

// Resume sets the numerics version of a run that has begun, unless the job file names one. The job becomes what the file says
// under that version.
func (j *Job) Resume(version int) {
	if _, given := j.source.lines["numerics"]; given {
		return
	}
	switch {
	case j.source.octal == nil:
	case version == numerics.Released:
		j.Maths = *j.source.octal
	default:
		j.Maths = *j.source.decimal
	}
	j.Numerics = version
}

// CanResume reports whether Resume would give the job another version that this program has.
func (j *Job) CanResume(version int) bool {
	as := *j
	as.Resume(version)
	return as.Numerics != j.Numerics && version >= numerics.Released && version <= numerics.Newest
}

// line returns the line of a field or of the nearest field around it, and 0 if the
// job is not from a file.
func (s source) line(field string) int {
	for {
		if line, ok := s.lines[field]; ok || field == "" {
			return line
		}
		field = parent(field)
	}
}

// Maths is the part of a job that the result depends on.
type Maths struct {
	// The name of the run: 1 to 64 letters, digits, '.', '_' and '-'. Runs with
	// different names have different fingerprints.
	Name string `yaml:"name"`
	// The number that all random numbers of the run are derived from.
	Seed uint64 `yaml:"seed"`
	// The data set to train and test on.
	Data Section `yaml:"data"`
	// Random changes of the training images, others in each epoch.
	Augment *augment.Spec `yaml:"augment,later"`
	// The layers, from input to output.
	Model []Section `yaml:"model"`
	// The weights that the model starts from, of another program or run. Without them they are random.
	Weights *Weights `yaml:"weights,later,omitempty"`
	// The name of the first layer that learns, if those before it keep their weights, as a pretrained network does. It is as if these
	// had trainable: false.
	TrainableFrom string `yaml:"trainable_from,later,omitempty"`
	// Fine-tuning by small adapters, while all weights stay as they are.
	Lora *nn.Lora `yaml:"lora,later,omitempty"`
	// What training minimizes, one of [Registry.Losses].
	Loss string `yaml:"loss"`
	// The share of each label that a cross-entropy spreads evenly over all classes, in
	// [0, 1).
	LabelSmoothing float64 `yaml:"label_smoothing,later"`
	// A factor for each class, by which the losses of its training samples are
	// multiplied. An empty list stands for 1 each.
	ClassWeight []float64 `yaml:"class_weight,later"`
	// Whether all classes have the same weight together, however many samples they have:
	// class_weight="balanced" in scikit-learn. class_weight: balanced is another way to write it.
	BalanceClasses bool `yaml:"balance_classes,later"`
	// What is reported beside the loss, each one of [Registry.Metrics].
	Metrics []string `yaml:"metrics"`
	// The outputs of a model that has several, instead of loss and metrics.
	Outputs []Output `yaml:"outputs,later,omitempty"`
	// How gradients change the parameters.
	Optimizer Section `yaml:"optimizer"`
	// The largest norm that the gradient of all parameters together may have; a longer
	// one is scaled down to it (global_clipnorm in Keras). 0 is no limit.
	ClipNorm float64 `yaml:"clip_norm"`
	// How many samples make a step, and how they are divided among the nodes.
	Batch Batch `yaml:"batch"`
	// Training that sends fewer bytes, for clusters on ordinary networks. Without it, the gradients of all microbatches are summed
	// at full precision in every step.
	Sync *Sync `yaml:"sync,later,omitempty"`
	// How many times training uses each sample, at least 1.
	Epochs int `yaml:"epochs"`
	// The number of steps after which an epoch ends, so that validation, schedules and early stopping don't depend on the
	// size of the data; the next epoch goes on with the samples after them. 0 is as many as use each sample once.
	StepsPerEpoch int `yaml:"steps_per_epoch,later,omitempty"`
	// Training samples to hold out for validation.
	Validation *Validation `yaml:"validation"`
	// When to stop before the last epoch.
	EarlyStopping *EarlyStopping `yaml:"early_stopping"`
	// When to reduce the learning rate.
	ReduceOnPlateau *ReduceOnPlateau `yaml:"reduce_on_plateau,later"`
	// What happens if a gradient has a NaN or an infinity: "stop" ends the run and
	// names the step and the tensor, "skip" skips the update of that step.
	OnNonfinite string `yaml:"on_nonfinite"`
	// The version of the rules by which data are read and numbers are computed, 2 to 4.
	// New runs have the newest, and a run that has begun keeps its own. An older one is only
	// needed to compute an old result again.
	Numerics int `yaml:"numerics"`
}

// Batch sizes are the same for any number of nodes.
type Batch struct {
	// The number of samples of a step (batch_size in Keras), 1 to 1048576.
	Global int `yaml:"global"`
	// The number of samples that a node computes at a time, 1 to Global; by default at
	// most Global, and with sync a divisor of a virtual worker's share. Nodes divide a step by microbatches, so at most Global / Microbatch
	// nodes have work. The result depends on it.
	Microbatch int `yaml:"microbatch"`
}

// MaxGlobalBatch is the largest Batch.Global. It bounds the number of terms of a sum:
// exact summation keeps 53 − log2(MaxGlobalBatch) bits of each.
const MaxGlobalBatch = 1 << 20

// Microbatches returns the number of microbatches of a full step.
func (b Batch) Microbatches() int { return (b.Global + b.Microbatch - 1) / b.Microbatch }

// Validation holds out training samples.
type Validation struct {
	// The share of the training samples that is held out, in (0, 1). They are taken from
	// the end, before shuffling (validation_split in Keras).
	Split float64 `yaml:"split"`
}

// EarlyStopping ends training when a monitored number stops improving. All nodes stop
// at the same step. The fields are those of Keras' EarlyStopping.
type EarlyStopping struct {
	// The number to watch: "loss" or a metric, or that of the validation samples, such
	// as "val_loss".
	Monitor string `yaml:"monitor"`
	// The number of epochs without improvement after which training stops. 0 and 1 both
	// stop at the first such epoch.
	Patience int `yaml:"patience"`
	// The least change that counts as an improvement, at least 0.
	MinDelta float64 `yaml:"min_delta"`
	// Whether less is better ("min") or more ("max"). "auto" is "max" for accuracies,
	// precision, recall, F1 scores and auc, and "min" for all others.
	Mode string `yaml:"mode"`
	// Whether the final model has the weights of the best epoch, not of the last
	// (restore_best_weights in Keras).
	RestoreBest bool `yaml:"restore_best"`
}

// Maximizes reports whether greater values of the monitored number are better.
func (e *EarlyStopping) Maximizes() bool { return maximizes(e.Mode, e.Monitor) }

func maximizes(mode, monitor string) bool {
	return mode == "max" || mode == "auto" && Increases(monitor)
}

// ReduceOnPlateau reduces the learning rate when a monitored number stops improving.
// The fields are those of Keras' ReduceLROnPlateau.
type ReduceOnPlateau struct {
	// The number to watch, as in [EarlyStopping].
	Monitor string `yaml:"monitor"`
	// What the learning rate is multiplied by, in (0, 1).
	Factor float64 `yaml:"factor"`
	// The number of epochs without improvement after which the rate is reduced, at
	// least 1.
	Patience int `yaml:"patience"`
	// The least change that counts as an improvement, at least 0.
	MinDelta float64 `yaml:"min_delta"`
	// The number of epochs after a reduction that are not counted.
	Cooldown int `yaml:"cooldown"`
	// As in [EarlyStopping].
	Mode string `yaml:"mode"`
	// The learning rate below which it is not reduced.
	MinLR float64 `yaml:"min_lr"`
}

// Maximizes reports whether greater values of the monitored number are better.
func (r *ReduceOnPlateau) Maximizes() bool { return maximizes(r.Mode, r.Monitor) }

// Running is the part of a job that the result does not depend on. It may differ
// between nodes and change at a restart.
type Running struct {
	// When and where checkpoints are written.
	Checkpoint Checkpoint `yaml:"checkpoint"`
	// The number of nodes below which training waits for more, at least 1.
	MinNodes int `yaml:"min_nodes"`
}

// Checkpoint says when and where the state of training is written.
type Checkpoint struct {
	// The directory of the checkpoints, relative to the node's run directory. They are copied to the bucket if this is
	// the address of one, s3://BUCKET/PREFIX.
	Dir string `yaml:"dir"`
	// The number of steps between two checkpoints. 0 writes one at the end only.
	EverySteps int `yaml:"every_steps"`
	// How many of the newest checkpoints are kept. 0 keeps all.
	Keep int `yaml:"keep"`
	// How many nodes write each checkpoint to their own directories, at least 1.
	Replicas int `yaml:"replicas"`
}

const (
	defaultOptimizer  = "adam"
	defaultMicrobatch = 32 // large enough for fast matrix products, small enough to divide a step
)

// Default returns a job with every default set. Data, Model and Loss have none.
func Default() *Job { return Standard().Default() }

// Default returns a job with every default set, made of the registry's kinds.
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
			Checkpoint: Checkpoint{Dir: "checkpoints", EverySteps: 100, Keep: 3, Replicas: 2},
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

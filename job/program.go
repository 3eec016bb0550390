package job

import (
	"reflect"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/optim"
)

// Program is a traced training step, which replaces the model, the loss, the metrics and the optimizer. The dataset
// must be of the kind "arrays": its inputs are the tensors of a batch, and it needs no targets. The file of weights has
// the whole initial state, in the safetensors format: frozen variables in their own types, and all others as float32.
type Program struct {
	// The tensor program: its JSON form, compressed with gzip, in base64. It needs a step for each size that a batch of
	// the stored samples has.
	Steps string `yaml:"steps"`
	// The number of stored validation samples in a batch, which may affect the results. 0 means batch.global.
	ValidationBatch int `yaml:"validation_batch,omitempty"`
	// The value of the program's variable for the learning rate. It is required if the program has such a variable. The
	// job may give it as the rate of the optimizer "sgd" instead.
	LearningRate optim.Schedule `yaml:"learning_rate,later,omitempty"`
}

// RateOptimizer returns an optimizer whose schedule gives the job's program its learning rate, or nil if the job has
// no rate. Nothing else of that optimizer applies.
func (m *Maths) RateOptimizer() optim.Spec {
	if spec, isGiven := m.Optimizer.(optim.Spec); isGiven {
		return spec
	}
	if !m.Program.hasRate() {
		return nil
	}
	sgd := optim.NewSGD(1)
	sgd.LearningRate = m.Program.LearningRate
	return sgd
}

func (p *Program) hasRate() bool { return !reflect.ValueOf(p.LearningRate).IsZero() }

// dropDefaultOptimizer removes the optimizer of a decoded job with a program, unless its file names one.
func (d *decoder) dropDefaultOptimizer(j *Job) {
	if _, isGiven := d.lines["optimizer"]; j.Program != nil && !isGiven {
		j.Optimizer = nil
	}
}

// program checks the program, and the fields that cannot be combined with one.
func (c *checker) program(j *Job) {
	c.check("program",
		field.Given("steps", j.Program.Steps, "a tensor program"),
		field.Between("validation_batch", j.Program.ValidationBatch, 0, maxGlobalBatch))
	if _, isArrays := j.Data.(*dataset.Arrays); !isArrays && j.Data != nil {
		c.check("", field.Check(false, "data", j.Data.Kind(), "arrays, since the job has a program"))
	}
	c.programRate(j)
	if j.Weights == nil {
		c.check("", field.Missing("weights", "the initial state of the program"))
	}
	const wantShuffle = "global or none, since the job has a program"
	c.check("", field.Check(j.Shuffle != ShuffleShards, "shuffle", j.Shuffle, wantShuffle))
	if j.Sync != nil && (j.Batch.Pooled == 0 || j.Sync.LocalSteps > 1) {
		const text = "virtual workers compute a traced step only with batch.pooled and one local step (or remove sync)"
		c.add("sync", text, nil)
	}
	for _, other := range []struct {
		name    string
		isGiven bool
	}{
		{"augment", j.Augment != nil},
		{"pretrained", j.Pretrained != nil},
		{"model", len(j.Model) > 0},
		{"trainable_from", j.TrainableFrom != ""},
		{"lora", j.Lora != nil},
		{"loss", j.Loss != ""},
		{"label_smoothing", j.LabelSmoothing != 0},
		{"clip_probabilities", j.ClipProbabilities},
		{"keras_backend", j.KerasBackend != ""},
		{"class_weight", len(j.ClassWeight)+len(j.ClassWeightByName) > 0 || j.BalanceClasses},
		{"metrics", len(j.Metrics) > 0},
		{"positive_class", j.PositiveClass != ""},
		{"outputs", len(j.Outputs) > 0},
		{"sparse_optimizer", j.SparseOptimizer != nil},
		{"clip_norm", j.ClipNorm != 0},
		{"precision", j.Precision != "" && j.Precision != "float32"},
	} {
		if other.isGiven {
			c.add(other.name, "the job's program is the whole training step (remove this field)", nil)
		}
	}
}

// programRate checks the learning rate of a program.
func (c *checker) programRate(j *Job) {
	switch hasRate := j.Program.hasRate(); {
	case j.Optimizer != nil && (hasRate || j.Optimizer.Kind() != "sgd"):
		c.add("optimizer", "the job's program has its own (remove this field, and set program.learning_rate)", nil)
	case j.Optimizer != nil:
		c.section("optimizer", j.Optimizer, c.reg.Optimizers)
	case hasRate:
		c.check("program", j.RateOptimizer().Validate())
	case j.ReduceOnPlateau != nil:
		c.check("program", field.Missing("learning_rate", "the rate that reduce_on_plateau lowers"))
	}
}

// withoutProgram checks the fields that only a job with a program may set or omit.
func (c *checker) withoutProgram(j *Job) {
	if arrays, isArrays := j.Data.(*dataset.Arrays); isArrays {
		if len(arrays.Targets) == 0 {
			c.check("data.arrays", field.Missing("targets", "a list such as [{name: y, classes: 10}]"))
		}
		const want = "false, since only a program can ignore such values"
		c.check("data.arrays", field.Check(!arrays.AllowNonfinite, "allow_nonfinite", true, want))
	}
	c.section("optimizer", j.Optimizer, c.reg.Optimizers)
	const want = "keras, since the job has layers and a feed"
	c.check("", field.Check(j.Feed == nil || j.FollowsKeras(), "definitions", OwnDefinitions, want))
}

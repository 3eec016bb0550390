package task

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

// A job with a program has no layers. Its Task.Model only describes the samples and holds the weights, so that loading,
// saving and copying a state are the same as for any other model. Nothing may compute it.

// ErrTraced is returned for any use of a model with a program, other than training.
var ErrTraced = errors.New("this model is a traced step, which dlnode can only train; " +
	"evaluate, predict and export with the model in Python, which has received the trained weights")

// CheckIsModel returns ErrTraced if the task has a program. Only a request that must then be refused calls it.
func (t *Task) CheckIsModel() error {
	if t.Program != nil {
		return ErrTraced
	}
	return nil
}

// weightsOnly is the one layer of such a model.
type weightsOnly struct {
	nn.Custom
	weights []nn.WeightSpec
	outputs int
}

func (*weightsOnly) Kind() string    { return "program" }
func (*weightsOnly) Validate() error { return nil }

func (l *weightsOnly) Function([]int) (*nn.Function, error) {
	forward := func([][]float32, []float32, []float32) { panic("task: " + ErrTraced.Error()) }
	backward := func(weights [][]float32, x, y, _, _ []float32, _ [][]float32) { forward(weights, x, y) }
	return &nn.Function{Output: []int{l.outputs}, Weights: l.weights, Forward: forward, Backward: backward}, nil
}

// buildProgram is buildModel for a job with a program. It compiles that, unless the task has it already.
func (t *Task) buildProgram() error {
	if t.evaluates {
		return ErrTraced
	}
	j, info := t.Job, t.Train.Info()
	t.Plan = shard.Plan{N: t.Train.Len(), Global: min(j.Batch.Global, t.Train.Len()), Seed: j.Seed}
	t.Plan.Micro, t.Plan.Unshuffled = min(j.Batch.Microbatch, t.Plan.Global), j.Shuffle == job.ShuffleNone
	if t.Validation != nil {
		t.EvalPlan = shard.EvalPlan{N: t.Validation.Len(), Micro: t.Plan.Micro}
	}
	if t.Validation != nil && j.Batch.Pooled > 0 { // each batch is a microbatch
		t.EvalPlan = t.TestBatches()
	}
	if err := t.compileProgram(); err != nil {
		return j.Blame("program.steps", err)
	}
	if err := cmp.Or(t.setProgramRate(), t.checkLogs()); err != nil {
		return err
	}

	layer := &weightsOnly{Custom: nn.NewCustom(), outputs: max(1, info.Target)} // a model needs some
	layer.Name = weightsLayer
	for _, w := range t.Program.Weights {
		layer.weights = append(layer.weights, nn.WeightSpec{Name: w.Name, Shape: w.Shape, Initializer: "zeros"})
	}
	t.spec = nn.Spec{Layers: []nn.LayerSpec{layer}, Loss: recipe.AnyTargetLoss} // a model needs one
	t.decisions = []nn.Decision{{}}
	model, err := nn.Build(t.spec, []int{info.InputLen()}, nn.Target{Len: layer.outputs})
	if err != nil {
		return j.Blame("program.steps", err)
	}
	t.Model, t.Trained = model, model
	return t.Plan.Validate()
}

// setProgramRate sets Optimizer, of which only the schedule applies, and LacksRate.
func (t *Task) setProgramRate() error {
	spec := t.Job.RateOptimizer()
	switch {
	case spec == nil && t.Program.HasRateVariable():
		const text = "missing, but the program has a variable for it (want a number or a schedule)"
		return t.Job.Blame("program.learning_rate", errors.New(text))
	case spec == nil:
		spec, t.LacksRate = optim.NewSGD(1), true
	case usesEMA(spec):
		return t.Job.Blame("optimizer.sgd.use_ema", errors.New("has no effect on a program (remove it)"))
	}
	t.Optimizer = t.NewOptimizer(spec, nil).ForRun(t.TotalSteps(), t.StepsPerEpoch())
	return nil
}

// The names of a program's variables in checkpoints and weights files begin with these.
const (
	weightsLayer = "model"
	othersPrefix = slotPrefix + "state/"
)

// compileProgram sets Program, which must have a step for each batch of stored samples.
func (t *Task) compileProgram() error {
	if t.Program == nil {
		file, err := traced.Decode(t.Job.Program.Steps)
		if err != nil {
			return err
		}
		t.Program, err = traced.New(file, traced.Config{
			SampleLen:   t.Train.Info().InputLen(),
			Microbatch:  t.Plan.Micro,
			Batch:       t.Plan.Global,
			LargestTest: t.TestBatches().Micro,
			LargestFed:  t.Feed.LargestBatch,
			Numerics:    numerics.Of(t.Job.Numerics),
			Pooled:      t.Job.Batch.Pooled,
		})
		if err != nil {
			return err
		}
	}
	training := shard.EvalPlan{N: t.Plan.N, Micro: t.Plan.Global}
	return cmp.Or(t.checkSteps(program.Train, training), t.checkSteps(program.Test, t.TestBatches()))
}

func (t *Task) checkSteps(kind program.Kind, batches shard.EvalPlan) error {
	for _, size := range []int{min(batches.N, batches.Micro), batches.N % batches.Micro} {
		if size == 0 {
			continue
		}
		step := t.Program.Step(kind, size)
		if step == nil {
			return traced.NoStepError(kind, size)
		}
		if err := step.CheckSamples(); err != nil {
			return err
		}
	}
	return nil
}

// TestBatches divides the stored validation samples into the batches of a program's test step.
func (t *Task) TestBatches() shard.EvalPlan {
	return shard.EvalPlan{N: t.EvalPlan.N, Micro: cmp.Or(t.Job.Program.ValidationBatch, t.Job.Batch.Global)}
}

// ScalarIndex returns the index of a monitored metric in the names of some scalars, or -1.
func ScalarIndex(scalars []string, metric string) int {
	if i := slices.Index(scalars, metric); i >= 0 {
		return i
	}
	return slices.IndexFunc(scalars, func(log string) bool { return job.FullMetricName(log) == metric })
}

// checkLogs returns an error if the job monitors something that the program does not report.
func (t *Task) checkLogs() error {
	check := func(section, monitor string) error {
		if ScalarIndex(t.Program.Scalars, strings.TrimPrefix(monitor, "val_")) >= 0 {
			return nil
		}
		const text = "the program has no log %q (want %s)"
		return t.Job.Blame(section+".monitor", fmt.Errorf(text, monitor, field.Either(t.Program.Scalars)))
	}
	var errs []error
	if es := t.Job.EarlyStopping; es != nil {
		errs = append(errs, check("early_stopping", es.Monitor))
	}
	if r := t.Job.ReduceOnPlateau; r != nil {
		errs = append(errs, check("reduce_on_plateau", r.Monitor))
	}
	return cmp.Or(errs...)
}

// ProgramTensors lists the tensors in the two vectors of a program's state, under their names in a checkpoint.
func ProgramTensors(p *traced.Program, s traced.State) (weights, others []checkpoint.Tensor) {
	list := func(prefix string, all []traced.Stored, vector []float32) (named []checkpoint.Tensor) {
		for _, x := range all {
			data := vector[x.Off:][:x.Len]
			named = append(named, checkpoint.Tensor{Name: prefix + x.Name, Shape: x.Shape, Data: data})
		}
		return named
	}
	return list(weightsLayer+"/", p.Weights, s.Weights), list(othersPrefix, p.Others, s.Others)
}

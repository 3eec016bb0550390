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
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

// A job with a program has no layers, so its Task.Model is empty. The program lists the tensors of the state: see
// Task.ParamTensors.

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

// buildProgram is buildModel for a job with a program. It compiles that, unless the task has it already.
func (t *Task) buildProgram() error {
	if t.evaluates {
		return ErrTraced
	}
	j := t.Job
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

	t.Model = &nn.Model{}
	t.Trained = t.Model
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
	weightsPrefix = "model/"
	othersPrefix  = slotPrefix + "state/"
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
			MayOnlyTest: t.Feed.Calls,
		})
		if err != nil {
			return err
		}
	}
	training := shard.EvalPlan{N: t.Plan.N, Micro: t.Plan.Global}
	return cmp.Or(t.checkSteps(t.Program.Main.Kind, training), t.checkSteps(program.Test, t.TestBatches()))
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
	return namedIn(s.Weights, weightsPrefix, p.Weights), namedIn(s.Others, othersPrefix, p.Others)
}

// namedIn lists some variables as slices of their vector, with a prefix before each name.
func namedIn(vector []float32, prefix string, all []traced.Stored) (named []checkpoint.Tensor) {
	for _, x := range all {
		data := vector[x.Off:][:x.Len:x.Len]
		named = append(named, checkpoint.Tensor{Name: prefix + x.Name, Shape: x.Shape, Data: data})
	}
	return named
}

package step

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// programTrainer is the trainer of a job with a tensor program.
//
//   - A pass runs the stages of a traced.Step, whose exchanges may also gather: see program_passes.go.
//   - The sum of an update has the windows of the program, and is not divided.
//   - Losses and metrics are results of the program, whose terms travel in the headers: see program_trailers.go.
//   - Commit runs the program's update in place of an optimizer, also for a test step: see program_commit.go.
//   - All variables other than weights lie in one vector of the optimizer state.
type programTrainer struct{ *traced.Program }

// useProgram is setTrainer for a job with a program.
func (t *Task) useProgram(compiled *traced.Program) {
	p := &programTrainer{compiled}
	t.trainer, t.scheme, t.scalarNames = p, programSteps{}, p.Scalars
	for _, w := range p.Windows {
		t.windows = append(t.windows, exact.Window{Lo: w.Lo, Hi: w.Hi})
	}
	needs := p.Needs()
	t.messages = messageLimits{
		usualExchanges:   len(p.Main.Exchanges),
		exchangesInTests: true,
		exchangedBytes:   needs.Exchanged,
		resultBytes:      trailersLen(p.mostMicrobatches(t), needs.TrailerBytes),
		carriedLen:       needs.CarriedLen,
		hasFurtherSteps:  needs.HasFurtherSteps,
	}
	if needs.HasExchanges { // the longest part that is sent as it is may take more bytes than a longer one
		most := needs.Exchange
		asItIs := exchangeSize{Values: min(most.Values, LargeExchange), GatheredBytes: most.GatheredBytes}
		t.messages.exchanges = []exchangeSize{most, asItIs}
	}
}

// programSteps is the scheme of a program: each step sums the terms of its microbatches at full precision.
type programSteps struct{ microbatchUnits }

func (programSteps) steps(*Task, uint64) int { return 1 }

func (programSteps) compute(w *worker, unit int, params []float32, then microbatch) error {
	return w.pass(w.attempt.microbatch(unit), then, params, false, w.gradReady)
}

func (programSteps) divisor(*Task, *Attempt) float64 { return 1 }

func (programSteps) gradient([]float32) []float32 { return nil }

// A boundStep is the step of a program that an attempt computes, with its arguments.
type boundStep struct {
	step    *traced.Step // nil without samples
	start   traced.Start
	shared  *traced.Shared // the engine starts it
	failure string         // Meta.Failure
}

func (b *boundStep) hasSamples() bool { return b.step != nil }

func (s *State) ofProgram() traced.State { return traced.State{Weights: s.params, Others: s.slots[0]} }

// prepare compiles the step that a batch brings, if any.
func (p *programTrainer) prepare(b *batches.Batch) {
	if b.Program != "" {
		_, _ = p.Further(b.Program, program.Train, b.Samples) // the kind matters only to the error, which bind reports
	}
}

func (p *programTrainer) bind(t *Task, s *State, a *Attempt) (err error) {
	bound := &a.program
	bound.start, bound.failure = traced.Start{State: s.ofProgram(), Rate: t.rate(s, s.Step)}, s.Failure
	kind, size, isFirst := program.Train, 0, s.Samples == 0
	if a.Kind == Evaluate {
		kind, isFirst = program.Test, !s.IsValidating()
	}
	switch {
	case a.Fed != nil:
		size = a.Fed.Samples
		next := State{Meta: s.Meta}
		next.Feed.consume(a.Fed)
		bound.start.Rate = t.rate(&next, s.Step)
	case t.consumesBatch(a.Kind):
	case a.Kind == Update:
		size = t.Plan.Count(s.Step)
	case a.Kind == Evaluate:
		_, plan := t.validationPlan(a.validationBatch)
		size = plan.N
	}
	if isFirst {
		bound.start.Initial = t.start.slots[0]
	}
	switch {
	case size == 0:
	case a.Fed != nil && a.Fed.Program != "":
		bound.step, err = p.Further(a.Fed.Program, kind, size)
	default:
		if bound.step = p.Step(kind, size); bound.step == nil {
			err = traced.NoStepError(kind, size)
		}
	}

	if err == nil && size > 0 && a.fed != nil {
		err = checkFed(bound.step, a.fed.batch)
	}

	// The step for one sample computes everything in its update. So other attempts check the first step, whose batch
	// is full, and not the previous one.
	a.checkedStep, a.hasIdlePasses = 0, a.Kind == Update && size == 1 && bound.step != p.Main
	return err
}

// checkFed returns an error unless a step can read a batch.
func checkFed(s *traced.Step, b *batches.Batch) error {
	if b.Tensors != nil {
		return s.CheckTensors(b.Tensors)
	}
	return s.CheckSamples()
}

func (*programTrainer) validationBatchSize(t *Task) int { return t.TestBatches().Micro }

func (*programTrainer) exchangesOf(a *Attempt) []exchangeSize {
	if !a.program.hasSamples() {
		return nil
	}
	return a.program.step.Exchanges
}

func (*programTrainer) mostMicrobatches(t *Task) int {
	samples := min(t.EvalPlan.N, t.TestBatches().Micro)
	if t.Feed.Validation {
		samples = t.Feed.LargestBatch
	}
	return max(t.maxUnits(), shard.EvalPlan{N: samples, Micro: t.Plan.Micro}.Microbatches())
}

func (p *programTrainer) slotShape(*Task) (vectors, length int) { return 1, p.OthersLen() }

func (p *programTrainer) slotTensors(_ *Task, s *State) []checkpoint.Tensor {
	_, others := task.ProgramTensors(p.Program, s.ofProgram())
	return others
}

func (p *programTrainer) initState(_ *Task, s *State) {
	s.Running = make([]report.Number, len(p.Scalars)) // the last logs
	s.watchedSlots = []int{0}                         // seeds affect gradients, and so may an optimizer within the step
}

func (p *programTrainer) checkMeta(t *Task, m *Meta) error {
	if len(m.Running) != len(p.Scalars) || len(m.GradExps) != len(p.Windows) {
		return errors.New("its logs or exponents are not those of the job's program")
	}
	_, plan := t.validationPlan(m.Feed.ValidationBatches)
	if m.Next == Evaluate && (len(m.History) == 0 || !t.Feed.Validation && plan.N == 0) {
		return errors.New("it is within a validation that the job does not have")
	}
	return nil
}

// readStart needs each variable under its own name in the file.
func (p *programTrainer) readStart(t *Task, path string) (*checkpoint.Snapshot, []dataset.Note, error) {
	if err := t.CheckWeightsDigest(path); err != nil {
		return nil, nil, err
	}
	s := NewState(t)
	weights, others := task.ProgramTensors(p.Program, s.ofProgram())
	if err := task.ReadProgramTensors(path, append(weights, others...)); err != nil {
		return nil, nil, t.Job.Blame("weights.from", err)
	}
	start := Snapshot(t, s)
	start.Model = t.ModelTensors(s.params)
	return start, nil, nil
}

func (*programTrainer) inheritSlots(t *Task, s *State, from *checkpoint.Snapshot) (bool, error) {
	switch {
	case from.Transition > 0: // each epoch resets the metrics to those of the initial state
		return false, errors.New("a traced step cannot start from a checkpoint (call fit again with the trained model)")
	case !t.copySlots(s, from):
		return false, errors.New("the checkpoint lacks the state of the job's program")
	}
	return true, nil
}

func (p *programTrainer) gradientLen(*Task) int { return p.GradientLen() }

func (p *programTrainer) nodeBytes(t *Task) int64 {
	return t.slotBytes() + p.Needs().Node + p.Needs().Lockstep
}

func (p *programTrainer) workspaceBytes(*Task, fusion) (least, most int64) {
	bytes := p.Needs().Pass + p.Needs().Thread
	return bytes, bytes
}

// lockstepWorkers is 0, since nodeBytes has the passes that wait for each other.
func (*programTrainer) lockstepWorkers(*Task) int { return 0 }

// allot can neither fuse nor recompute. With exchanges, there is a worker for each microbatch, which takes memory only
// once it computes: see traced.Needs.Lockstep.
func (p *programTrainer) allot(t *Task, threads, nodes int, spare func() int64) allotment {
	workers := t.usefulWorkers(threads)
	for workers > 1 && t.Resident(workers, nodes)-t.StateBytes() > spare() {
		workers--
	}
	if t.mayExchange() {
		workers = p.mostMicrobatches(t)
	}
	return allotment{workers: workers, workspace: math.MaxInt, lazyGradients: true}
}

func (p *programTrainer) summary(t *Task) string {
	const text = "a traced step with %d weights; microbatches: %d, exchanges between them: %d\n"
	return fmt.Sprintf(text, t.Model.NumParams(), p.Main.Microbatches(), t.Exchanges())
}

// notes has only the sizes of the data, since the program alone knows what the samples mean.
func (*programTrainer) notes(_ context.Context, t *Task, _ int64) ([]dataset.Note, error) {
	return []dataset.Note{{Topic: diag.OnSamples, Text: t.PartSizes()}}, nil
}

func (p *programTrainer) describeWindow(_ *Task, i int) string {
	return "gradient of " + p.Windows[i].Name
}

// nonfiniteRemedy also names the data, which is not checked.
func (*programTrainer) nonfiniteRemedy() string {
	return "lower the learning rate, or look for NaN and infinite values in the data"
}

// Nothing but its own steps can compute the model of a program, so it has no base, no scores and no predictions.

func (*programTrainer) startsTrained(*Task) bool                        { return false }
func (*programTrainer) scoredSplit(*Task) string                        { return "" }
func (*programTrainer) subject(*Task, *State) *diagnose.Subject         { return nil }
func (*programTrainer) predictor(*Task, []float32) *inference.Predictor { return nil }

package step

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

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
//   - An attempt finds the steps for its batches: see program_binding.go.
//   - A pass runs the stages of a traced.Step, whose exchanges may also gather: see program_passes.go.
//   - The sum of an update has the windows of the program, and is not divided.
//   - Losses and metrics are results of the program, whose terms travel in the headers: see program_trailers.go.
//   - Commit runs the program's update in place of an optimizer, also for a test step: see program_commit.go.
//   - All variables other than weights lie in one vector of the optimizer state.
//   - Frozen variables are in no state, and only in the first checkpoint: see program_frozen.go.
type programTrainer struct {
	*traced.Program
	further func(text string, kind program.Kind, batchSize int) (*traced.Step, error) // compiles the step of a batch
}

// useProgram is setTrainer for a job with a program.
func (t *Task) useProgram(compiled *traced.Program) {
	p := &programTrainer{compiled, compiled.Further}
	t.trainer, t.scalarNames = p, p.Scalars
	var gradients []exact.Window
	for _, w := range p.Windows {
		t.windows = append(t.windows, exact.Window{Lo: w.Lo, Hi: w.Hi})
		if w.IsPooledGradient {
			gradients = append(gradients, exact.Window{Lo: w.Lo, Hi: w.Hi})
		}
	}
	t.scheme = newScheme(t.Job, programStep{}, gradients)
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

func (s *State) ofProgram() traced.State { return traced.State{Weights: s.params, Others: s.slots[0]} }

// prepare compiles the step that a batch brings, if any.
func (p *programTrainer) prepare(b *batches.Batch) {
	if b.Program != "" {
		_, _ = p.further(b.Program, program.Train, b.Samples) // the kind matters only to the error, which bind reports
	}
}

func (*programTrainer) validationBatchSize(t *Task) int {
	return t.TestBatches().Micro
}

func (*programTrainer) fedMicrobatch(t *Task) int {
	return t.scheme.programMicrobatch(t, t.Feed.LargestBatch)
}

func (*programTrainer) exchangesOf(a *Attempt) []exchangeSize {
	if !a.program.hasSamples() {
		return nil
	}
	return a.program.step.Exchanges
}

func (*programTrainer) mostMicrobatches(t *Task) int {
	if t.Feed.Validation {
		return max(t.maxUnits(), t.mostFedMicrobatches())
	}
	samples := max(1, min(t.EvalPlan.N, t.TestBatches().Micro))
	tested := shard.EvalPlan{N: samples, Micro: t.scheme.programMicrobatch(t, samples)}
	return max(t.maxUnits(), t.scheme.batches()*tested.Microbatches())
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
	frozen, err := task.NewFrozenTensors(p.Program)
	if err != nil {
		return nil, nil, err
	}
	if err := task.ReadProgramTensors(path, slices.Concat(weights, others, frozen)); err != nil {
		return nil, nil, t.Job.Blame("weights.from", err)
	}
	start := Snapshot(t, s)
	start.Model = append(weights, frozen...)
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
	return t.slotBytes() + p.Needs().Node
}

func (p *programTrainer) workspaceBytes(*Task, fusion) (least, most int64) {
	bytes := p.Needs().Pass + p.Needs().Thread
	return bytes, bytes
}

// lockstepWorkers is 0, since pausedBytes has the passes that wait for each other.
func (*programTrainer) lockstepWorkers(*Task) int { return 0 }

func (p *programTrainer) pausedBytes() int64 { return p.Needs().Lockstep }

func (p *programTrainer) heldUnits(t *Task) int {
	if p.Needs().Lockstep == 0 {
		return 0
	}
	return MostUnits(t)
}

func (p *programTrainer) shareBytes(t *Task, units, threads int) (least, most int64) {
	runners := int64(max(1, min(threads, units))-1) * p.Needs().Thread // beside that of the first worker
	bytes := t.workerBytes(fusion{}) + runners + p.LockstepBytes(units, p.heldUnits(t))
	return bytes, bytes
}

// allot can neither fuse nor recompute. With exchanges, there is a worker for each microbatch, which takes memory only
// once it computes: see traced.Needs.Lockstep.
func (p *programTrainer) allot(t *Task, threads, nodes int, spare func() int64) allotment {
	workers := t.usefulWorkers(threads)
	for workers > 1 && t.Resident(workers, nodes)-t.StateBytes() > spare() {
		workers--
	}
	a := allotment{workers: workers, workspace: math.MaxInt, lazyGradients: true}
	if t.mayExchange() {
		a.workers = p.mostMicrobatches(t)
	}
	if t.HeldUnits() > 0 && nodes > 1 {
		a.concurrent = min(threads, a.workers)
		for a.concurrent > 1 && p.shareResident(t, a.concurrent, nodes)-t.StateBytes() > spare() {
			a.concurrent--
		}
	}
	return a
}

// shareResident returns the peak memory of one of some nodes, if so many microbatches compute at a time. That may be
// more than its even share, since the shares follow the speeds.
func (p *programTrainer) shareResident(t *Task, concurrent, nodes int) int64 {
	least, _ := p.shareBytes(t, max(concurrent, t.evenShare(nodes)), concurrent)
	return t.residentHolding(nodes, least)
}

func (p *programTrainer) summary(t *Task) string {
	const text = "a traced step with %d weights; microbatches: %d, exchanges between them: %d\n"
	return fmt.Sprintf(text, t.NumParams(), p.Main.Microbatches(), t.Exchanges())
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

package step

import (
	"cmp"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/traced"
)

// A boundStep is what an attempt computes of a program, with its arguments.
type boundStep struct {
	step    *traced.Step   // of the first batch, which has the update; nil without samples
	steps   []*traced.Step // by microbatch; only those of pooled batches may differ
	start   traced.Start
	shared  map[*traced.Step]*traced.Shared // the engine starts them
	watched [][]float32                     // the vectors of the next WatchSum; set only for a device
	failure string                          // Meta.Failure
}

func (b *boundStep) hasSamples() bool { return b.step != nil }

// startShared sets shared.
func (b *boundStep) startShared() {
	b.shared = map[*traced.Step]*traced.Shared{}
	for _, step := range b.steps {
		if b.shared[step] == nil {
			b.shared[step] = step.NewShared(b.start)
		}
	}
}

func (p *programTrainer) bind(t *Task, s *State, a *Attempt) error {
	next := State{Meta: s.Meta}
	if a.Fed != nil {
		next.Feed.consume(a.Fed)
	}
	a.program = boundStep{start: traced.Start{State: s.ofProgram(), Rate: t.rate(&next, s.Step)}, failure: s.Failure}
	a.program.start.Frozen = task.ValuesOf(t.FrozenVariables())
	bound, kind, isFirst := &a.program, program.Train, s.Samples == 0
	if a.Kind == Evaluate {
		kind, isFirst = program.Test, !s.IsValidating()
	}
	if isFirst {
		bound.start.Initial = t.start.slots[0]
	}
	for i, label := range t.batchesOf(a) {
		if label.Samples == 0 {
			continue
		}
		step, err := p.stepFor(kind, &label)
		if err != nil {
			return err
		}
		bound.step = cmp.Or(bound.step, step)
		if err := cmp.Or(step.CheckPoolsWith(bound.step), a.checkFed(i, step)); err != nil {
			return err
		}
		for range step.Microbatches() / t.scheme.batches() {
			bound.steps = append(bound.steps, step)
		}
	}

	// A divided step for one sample computes everything in its update. So other attempts check the first step, whose
	// batch is full, and not the previous one.
	isIdle := bound.hasSamples() && bound.step.HasIdlePasses()
	a.checkedStep, a.hasIdlePasses = 0, a.Kind == Update && isIdle && bound.step != p.Main
	return nil
}

// batchesOf describes the batches that the steps of a program take in an attempt.
func (t *Task) batchesOf(a *Attempt) (labels []batches.Label) {
	switch {
	case a.Fed != nil:
		return a.Fed.Each()
	case t.consumesBatch(a.Kind):
	case a.Kind == Update:
		for i := range Steps(t, a) {
			labels = append(labels, batches.Label{Samples: t.Plan.Count(a.Step + i)})
		}
	case a.Kind == Evaluate:
		_, plan := t.validationPlan(a.validationBatch)
		for first, size := 0, t.TestBatches().Micro; first < plan.N; first += size {
			labels = append(labels, batches.Label{Samples: min(size, plan.N-first)})
		}
	}
	return labels
}

// stepFor returns the step that a batch brings, or else that of the job for its size.
func (p *programTrainer) stepFor(kind program.Kind, l *batches.Label) (*traced.Step, error) {
	if l.Program != "" {
		return p.further(l.Program, kind, l.Samples)
	}
	if step := p.Step(kind, l.Samples); step != nil {
		return step, nil
	}
	return nil, traced.NoStepError(kind, l.Samples)
}

// checkFed returns an error unless a step can read one of the attempt's batches of the feed, if it has any.
func (a *Attempt) checkFed(batch int, s *traced.Step) error {
	switch {
	case a.fed == nil:
		return nil
	case a.fed[batch].batch.Tensors != nil:
		return s.CheckTensors(a.fed[batch].batch.Tensors)
	}
	return s.CheckSamples()
}

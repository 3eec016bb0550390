package divide

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// Run executes the plan in one thread with package plain. It takes the inputs of the undivided function, and returns
// its outputs. It is the reference for an engine, which may distribute the microbatches in any way, and may add the
// sums in any manner that does not depend on their distribution. stop is as in plain.Run. The plan must not be pooled.
func (p *Plan) Run(state, batch []program.Tensor, stop func() bool) ([]program.Tensor, error) {
	r := &runner{plan: p, stop: stop}
	if err := r.load(state, batch); err != nil {
		return nil, err
	}
	for i, stage := range p.Stages {
		if err := r.runStage(stage); err != nil {
			return nil, fmt.Errorf("stage %d: %w", i, err)
		}
	}
	outputs, err := r.call(p.Update, nil)
	if err != nil {
		return nil, fmt.Errorf("the update: %w", err)
	}
	return outputs, nil
}

// A runner holds the slots of a step.
type runner struct {
	plan   *Plan
	stop   func() bool
	shared []program.Tensor
	local  [][]program.Tensor // by microbatch
}

// load fills the first slots.
func (r *runner) load(state, batch []program.Tensor) error {
	p := r.plan
	if len(state) != p.States || len(batch) != p.BatchTensors {
		const text = "%d state tensors and %d batch tensors, want %d and %d"
		return fmt.Errorf(text, len(state), len(batch), p.States, p.BatchTensors)
	}
	last := p.Microbatches[len(p.Microbatches)-1]
	samples := last.Offset + last.Size
	for i, t := range batch {
		part := p.Local[last.Variant][i]
		if want := part.Type.Of(append([]int{samples}, part.Dims[1:]...)...); !t.Shape.Equal(want) {
			return fmt.Errorf("batch tensor %d is %v, want %v", i, t.Shape, want)
		}
	}

	r.shared = make([]program.Tensor, len(p.Shared))
	copy(r.shared, state)
	for _, m := range p.Microbatches {
		shapes := p.Local[m.Variant]
		slots := make([]program.Tensor, len(shapes))
		for i, t := range batch {
			sampleBytes := len(t.Data) / samples
			slots[i] = program.Tensor{Shape: shapes[i], Data: t.Data[m.Offset*sampleBytes:][:m.Size*sampleBytes]}
		}
		slots[len(batch)] = program.TensorOf(program.Int32.Of(), int32(m.Offset))
		r.local = append(r.local, slots)
	}
	return nil
}

func (r *runner) runStage(stage Stage) error {
	if _, err := r.call(stage.Prepare, nil); err != nil {
		return err
	}
	for i, m := range r.plan.Microbatches {
		if _, err := r.call(stage.Compute[m.Variant], r.local[i]); err != nil {
			return fmt.Errorf("microbatch %d: %w", i, err)
		}
	}
	for _, t := range stage.Exchange.Sums {
		r.shared[t.Whole] = r.sum(t)
	}
	for _, t := range stage.Exchange.Gathers {
		r.shared[t.Whole] = r.gather(t)
	}
	for _, slots := range r.local {
		for _, index := range stage.Dead {
			slots[index] = program.Tensor{}
		}
	}
	return nil
}

// call runs a function on the shared slots and the local slots of one microbatch, and returns its outputs.
func (r *runner) call(c Call, local []program.Tensor) ([]program.Tensor, error) {
	at := func(s Slot) *program.Tensor {
		if s.IsLocal {
			return &local[s.Index]
		}
		return &r.shared[s.Index]
	}
	args := make([]program.Tensor, len(c.Args))
	for i, slot := range c.Args {
		args[i] = *at(slot)
	}
	outputs, err := plain.Run(c.Function, args, r.stop)
	if err != nil {
		return nil, err
	}
	for i, slot := range c.Results {
		*at(slot) = outputs[i]
	}
	return outputs, nil
}

// sum adds the parts in float64, in the order of the microbatches, and rounds once.
func (r *runner) sum(t Transfer) program.Tensor {
	s := r.plan.Shared[t.Whole]
	sums := make([]float64, s.Len())
	for _, slots := range r.local {
		for i, term := range program.Elements[float32](slots[t.Part]) {
			sums[i] += float64(term)
		}
	}
	return program.TensorFrom(s, sums...)
}

func (r *runner) gather(t Transfer) program.Tensor {
	all := program.NewTensor(r.plan.Shared[t.Whole])
	rest := all.Data
	for _, slots := range r.local {
		rest = rest[copy(rest, slots[t.Part].Data):]
	}
	return all
}

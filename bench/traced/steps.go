package main

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
	"github.com/dlnode/dlnode/internal/compute/program/fast"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/team"
)

// A stepper computes the same training step again and again.
type stepper interface {
	run() ([]program.Tensor, error)
	reference() ([]program.Tensor, error) // the outputs of package plain
	bytes(threads int) int
}

func newTensors(shapes []program.Shape) []program.Tensor {
	tensors := make([]program.Tensor, len(shapes))
	for i, shape := range shapes {
		tensors[i] = program.NewTensor(shape)
	}
	return tensors
}

// A wholeStep runs the function of the whole batch. Its threads share each operation.
type wholeStep struct {
	function        *program.Function
	plan            *fast.Plan
	workspace       *fast.Workspace
	inputs, outputs []program.Tensor
	team            *team.Team
}

func newWholeStep(in *input, t *team.Team) *wholeStep {
	plan := fast.Compile(in.function, fast.Options{})
	inputs, outputs := slices.Concat(in.state, in.batch), newTensors(in.function.OutputShapes())
	return &wholeStep{in.function, plan, fast.NewWorkspace(plan), inputs, outputs, t}
}

func (s *wholeStep) run() (_ []program.Tensor, err error) {
	s.team.Tasks(1, func(int) { err = s.workspace.Run(s.plan, s.inputs, s.outputs, s.team.Submitter(0), nil) })
	return s.outputs, err
}

func (s *wholeStep) reference() ([]program.Tensor, error) {
	return plain.Run(s.function, s.inputs, nil)
}

func (s *wholeStep) bytes(threads int) int {
	return s.plan.Memory().Workspace + threads*s.plan.Memory().Thread
}

// A dividedStep runs the stages of a divided step. Its threads compute microbatches side by side.
type dividedStep struct {
	*divide.Plan
	in         *input
	plans      map[*program.Function]*fast.Plan
	workspaces []*fast.Workspace // one for each thread
	team       *team.Team

	shared, outputs []program.Tensor
	local           [][]program.Tensor // by microbatch
	localBytes      int
}

func newDividedStep(in *input, microbatch int, t *team.Team, threads int) (*dividedStep, error) {
	plan, err := divide.New(in.function, len(in.state), divide.Sizes(in.samples, microbatch), numerics.Newest)
	if err != nil {
		return nil, err
	}
	s := &dividedStep{Plan: plan, in: in, team: t, plans: map[*program.Function]*fast.Plan{}}
	all := []*fast.Plan{fast.Compile(plan.Update.Function, fast.Options{})}
	s.plans[plan.Update.Function] = all[0]
	for _, stage := range plan.Stages {
		for _, call := range append([]divide.Call{stage.Prepare}, stage.Compute...) {
			var options fast.Options
			for i := range call.Results {
				options.Intermediate = append(options.Intermediate, i)
			}
			s.plans[call.Function] = fast.Compile(call.Function, options)
			all = append(all, s.plans[call.Function])
		}
	}
	for range min(threads, len(plan.Microbatches)) {
		s.workspaces = append(s.workspaces, fast.NewWorkspace(all...))
	}
	s.shared = append(slices.Clone(in.state), newTensors(plan.Shared[plan.States:])...)
	s.outputs = newTensors(plan.Update.Function.OutputShapes())
	for _, m := range plan.Microbatches {
		s.local = append(s.local, s.newLocalSlots(m))
	}
	return s, nil
}

// newLocalSlots returns the slots of a microbatch. A slot takes the memory of a dead one of its size.
func (s *dividedStep) newLocalSlots(m divide.Microbatch) []program.Tensor {
	shapes := s.Local[m.Variant]
	slots, free := make([]program.Tensor, len(shapes)), map[int][][]byte{}
	for i, t := range s.in.batch {
		size := t.Bytes() / s.in.samples
		slots[i] = program.Tensor{Shape: shapes[i], Data: t.Data[m.Offset*size:][:m.Size*size]}
	}
	slots[s.BatchTensors] = program.TensorOf(program.Int32.Of(), int32(m.Offset))
	for _, stage := range s.Stages {
		for _, slot := range stage.Compute[m.Variant].Results {
			shape := shapes[slot.Index]
			if list := free[shape.Bytes()]; len(list) > 0 {
				slots[slot.Index], free[shape.Bytes()] = program.Tensor{Shape: shape, Data: list[0]}, list[1:]
			} else {
				slots[slot.Index] = program.NewTensor(shape)
				s.localBytes += shape.Bytes()
			}
		}
		for _, dead := range stage.Dead {
			if data := slots[dead].Data; dead > s.BatchTensors {
				free[len(data)] = append(free[len(data)], data)
			}
		}
	}
	return slots
}

func (s *dividedStep) run() ([]program.Tensor, error) {
	errs := make([]error, len(s.workspaces))
	for _, stage := range s.Stages {
		if err := s.call(0, stage.Prepare, nil, s.tensors(stage.Prepare.Results, nil)); err != nil {
			return nil, err
		}
		s.team.Tasks(len(s.workspaces), func(thread int) {
			for i := thread; i < len(s.local) && errs[thread] == nil; i += len(s.workspaces) {
				call := stage.Compute[s.Microbatches[i].Variant]
				errs[thread] = s.call(thread, call, s.local[i], s.tensors(call.Results, s.local[i]))
			}
		})
		if err := errors.Join(errs...); err != nil {
			return nil, err
		}
		s.exchange(stage.Exchange)
	}
	return s.outputs, s.call(0, s.Update, nil, s.outputs)
}

func (s *dividedStep) call(thread int, c divide.Call, local, results []program.Tensor) error {
	args := s.tensors(c.Args, local)
	return s.workspaces[thread].Run(s.plans[c.Function], args, results, s.team.Submitter(thread), nil)
}

func (s *dividedStep) tensors(slots []divide.Slot, local []program.Tensor) []program.Tensor {
	tensors := make([]program.Tensor, len(slots))
	for i, slot := range slots {
		if slot.IsLocal {
			tensors[i] = local[slot.Index]
		} else {
			tensors[i] = s.shared[slot.Index]
		}
	}
	return tensors
}

// exchange adds in float64 and in the order of the microbatches, as divide.Plan.Run does.
func (s *dividedStep) exchange(e divide.Exchange) {
	const strip = 1024
	var totals [strip]float64
	for _, sum := range e.Sums {
		whole := program.Elements[float32](s.shared[sum.Whole])
		for lo := 0; lo < len(whole); lo += strip {
			total := totals[:min(strip, len(whole)-lo)]
			clear(total)
			for _, local := range s.local {
				kernel.SumShort(total, total, program.Elements[float32](local[sum.Part])[lo:][:len(total)])
			}
			for i, x := range total {
				whole[lo+i] = float32(x)
			}
		}
	}
	for _, gather := range e.Gathers {
		rest := s.shared[gather.Whole].Data
		for _, local := range s.local {
			rest = rest[copy(rest, local[gather.Part].Data):]
		}
	}
}

func (s *dividedStep) reference() ([]program.Tensor, error) {
	return s.Run(s.in.state, s.in.batch, nil)
}

func (s *dividedStep) bytes(threads int) int {
	var workspace, thread int
	for _, p := range s.plans {
		workspace, thread = max(workspace, p.Memory().Workspace), max(thread, p.Memory().Thread)
	}
	return s.localBytes + len(s.workspaces)*workspace + threads*thread
}

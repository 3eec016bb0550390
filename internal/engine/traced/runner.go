package traced

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
	"github.com/dlnode/dlnode/internal/compute/program/fast"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// A Runner runs functions on one thread, in memory that grows as they need it. Its zero value is ready to use.
type Runner struct {
	Team kernel.Team // of the threads that help; may be nil
	Stop func() bool // as in fast.Workspace.Run; may be nil

	final           func(output int) // as in fast.Workspace; may be nil
	workspace       *fast.Workspace
	inputs, outputs []program.Tensor
}

// ErrStopped means that Runner.Stop has ended a computation.
var ErrStopped = plain.ErrStopped

// ErrBound means that a loop has not ended within its bound, as it will not in any other attempt.
var ErrBound = errors.New("a loop of the traced step has exceeded its bound; give it a maximum_iterations")

// call runs the plan of a call on some slots.
func (r *Runner) call(plan *fast.Plan, c divide.Call, shared, local []program.Tensor) error {
	r.inputs = operands(r.inputs[:0], c.Args, shared, local)
	r.outputs = operands(r.outputs[:0], c.Results, shared, local)
	return r.run(plan, r.inputs, r.outputs)
}

func (r *Runner) run(plan *fast.Plan, inputs, outputs []program.Tensor) error {
	if r.workspace == nil {
		r.workspace = fast.NewWorkspace()
	}
	r.workspace.Grow(plan)
	r.workspace.Final = r.final
	err := r.workspace.Run(plan, inputs, outputs, r.Team, r.Stop)
	if errors.Is(err, plain.ErrBound) {
		return ErrBound
	}
	return err
}

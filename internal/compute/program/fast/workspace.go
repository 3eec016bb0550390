package fast

import (
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// A Workspace is the memory in which plans run, one at a time. It keeps nothing from run to run, so one workspace
// serves all stages of all microbatches that a thread computes.
type Workspace struct {
	// Final, if not nil, receives each output in Options.Reported as soon as the run neither writes nor reads it again.
	// It is called on the goroutine of Run, and may overwrite the output.
	Final func(output int)

	homes   [][]byte // the arena, the inputs and the outputs
	tensors []program.Tensor
	scratch kernel.Scratch

	team kernel.Team
	stop func() bool

	// The current parallel loop.
	job          job
	items, parts int
	batch        int // the number of items between two checks for a stop
	patches      int // of a productPatches
	shift        shift
	doPart       func(s *kernel.Scratch, part int) // computePart, allocated once
}

// arenaHome is the index of the arena in Workspace.homes.
const arenaHome = 0

// The buffers of a kernel.Scratch. The first ones are its rooms, and the kernels manage the others.
const (
	tileRoom = iota
	imageRoom
	filterRoom
	convBuffers
	winogradBuffers
	rooms
)

// NewWorkspace returns a workspace in which each of the plans can run. It allocates the greatest of their
// Memory.Workspace.
func NewWorkspace(plans ...*Plan) *Workspace {
	arena, homes, tensors := 0, 1, 0
	for _, p := range plans {
		arena, homes, tensors = max(arena, p.memory.Workspace), max(homes, p.homes()), max(tensors, p.maxOperands)
	}
	w := &Workspace{homes: make([][]byte, homes), tensors: make([]program.Tensor, tensors)}
	w.homes[arenaHome] = pages.BytesOf(pages.Float32s(arena / 4))
	w.doPart = w.computePart
	return w
}

// Run computes the outputs of a plan from its inputs. It reads and writes the given tensors where they are. An output
// must not share memory with an input or with another output, apart from Options.Replaces. Run panics if a tensor has
// the wrong shape, or if the workspace was not made for the plan.
//
// team may be nil, and so may stop. Otherwise all threads call stop every few milliseconds, and once it has returned
// true it must keep doing so. Run then returns plain.ErrStopped. The only other error is plain.ErrBound. After an
// error, the outputs are undefined.
func (w *Workspace) Run(p *Plan, inputs, outputs []program.Tensor, team kernel.Team, stop func() bool) error {
	if len(w.homes[arenaHome]) < p.memory.Workspace || len(w.homes) < p.homes() || len(w.tensors) < p.maxOperands {
		panic("fast: the workspace is too small for the plan")
	}
	bind(w.homes[1:], "input", inputs, p.inputs)
	bind(w.homes[1+len(inputs):], "output", outputs, p.outputs)
	w.team, w.stop = team, stop
	err := w.runSteps(p.steps)
	w.team, w.stop = nil, nil
	clear(w.homes[1:p.homes()])
	clear(w.tensors)
	return err
}

func bind(homes [][]byte, what string, tensors []program.Tensor, shapes []program.Shape) {
	if len(tensors) != len(shapes) {
		panic(fmt.Sprintf("fast: got %d %ss, want %d", len(tensors), what, len(shapes)))
	}
	for i, t := range tensors {
		if !t.Equal(shapes[i]) || len(t.Data) != t.Bytes() {
			panic(fmt.Sprintf("fast: %s %d is a %v of %d bytes, want a %v", what, i, t.Shape, len(t.Data), shapes[i]))
		}
		homes[i] = t.Data
	}
}

func (w *Workspace) runSteps(tasks []task) error {
	for _, t := range tasks {
		if err := t.run(w); err != nil {
			return err
		}
		if w.stopped() {
			return plain.ErrStopped
		}
	}
	return nil
}

func (w *Workspace) stopped() bool { return w.stop != nil && w.stop() }

// bytes returns the memory of a tensor.
func (w *Workspace) bytes(t *tensor) []byte {
	if t.home == constantHome {
		return t.constant
	}
	return w.homes[t.home][t.offset : t.offset+t.size]
}

func (w *Workspace) floats(t *tensor) []float32 { return cast[float32](w.bytes(t)) }

// contiguous returns the elements of a contiguous view of float32.
func (w *Workspace) contiguous(v *view) []float32 { return w.floats(v.of)[v.Offset:][:v.Len()] }

// index returns an element of a tensor of integers or Bool, limited to the range of int32.
func (w *Workspace) index(t *tensor, at int) int {
	switch b := w.bytes(t); t.typ {
	case program.Int32:
		return int(cast[int32](b)[at])
	case program.Int64:
		return int(min(max(cast[int64](b)[at], math.MinInt32), math.MaxInt32))
	case program.Uint32:
		return int(min(cast[uint32](b)[at], math.MaxInt32))
	case program.Uint64:
		return int(min(cast[uint64](b)[at], math.MaxInt32))
	case program.Int8:
		return int(int8(b[at]))
	default:
		return int(b[at])
	}
}

package traced

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// A State has the variables of a program in two vectors. Early stopping restores only the first.
//
// A float32 variable lies in its vector as it is. Any other has an element for each of its bytes, with a value from 0
// to 255. So checkpoints, copies and checksums need to know only one type.
type State struct {
	Weights []float32 // the variables with the roles Trainable and Weight
	Others  []float32 // those of optimizers, seeds and metrics
}

// Stored is the place of a variable in one of these vectors. An empty variable has none.
type Stored struct {
	Name     string // that of the variable, with underscores for slashes
	Shape    []int  // at least one axis
	Off, Len int
}

// A Start is the state as a step sees it.
type Start struct {
	State
	Frozen []floats.Values // in the order and the types of Program.Frozen

	Rate      float64 // replaces the learning rate, unless the step changes that itself
	KeepsRate bool    // Rate does not apply

	// Initial is State.Others of the first state, if the step begins an epoch or a validation. The metrics then have
	// those values.
	Initial []float32
}

type variable struct {
	program.Variable
	off, len    int // in its vector; 0 if it is frozen
	frozenIndex int // in Program.Frozen
}

func (v *variable) isWeight() bool { return v.Role == program.Trainable || v.Role == program.Weight }

// isReadInPlace reports whether a step that changes the variable always reads it from the state's own memory.
func (v *variable) isReadInPlace() bool {
	return v.Shape.Type == program.Float32 && v.Role != program.Metric
}

// of returns the variable's part of a state.
func (v *variable) of(s State) []float32 {
	if v.isWeight() {
		return s.Weights[v.off:][:v.len]
	}
	return s.Others[v.off:][:v.len]
}

// The most elements in the vectors of a state.
const (
	mostWeights = math.MaxInt32 // as in a gradient
	mostOthers  = 1 << 38       // so that no estimate of memory overflows
)

// placeVariables sets variables, Weights, Others and Frozen.
func (p *Program) placeVariables(all []program.Variable) error {
	isTaken := map[string]bool{}
	for _, described := range all {
		v := variable{Variable: described, len: StoredLen(described.Shape)}
		shape := v.Shape.Dims
		if v.Shape.Type != program.Float32 || len(shape) == 0 {
			shape = []int{v.len}
		}
		name := strings.ReplaceAll(v.Name, "/", "_")
		if isTaken[name] {
			return fmt.Errorf("two variables would be stored under the name %q", name)
		}
		isTaken[name] = true
		if v.isFrozen() {
			p.variables = append(p.variables, variable{Variable: described, frozenIndex: len(p.Frozen)})
			p.Frozen = append(p.Frozen, FrozenTensor{name, shape, v.len, storageTypes[v.Storage]})
			continue
		}
		list, most, what := &p.Others, mostOthers, "optimizers and metrics"
		if v.isWeight() {
			list, most, what = &p.Weights, mostWeights, "weights that are not frozen"
		}
		v.off = lenOf(*list)
		if v.len > most-v.off {
			return fmt.Errorf("the %s have more than %d elements", what, most)
		}
		if v.len > 0 {
			*list = append(*list, Stored{name, shape, v.off, v.len})
		}
		p.variables = append(p.variables, v)
	}
	if len(p.Weights) == 0 {
		return errors.New("the program has no weights")
	}
	return nil
}

func lenOf(vector []Stored) int {
	if len(vector) == 0 {
		return 0
	}
	return vector[len(vector)-1].Off + vector[len(vector)-1].Len
}

// OthersLen returns the length of State.Others.
func (p *Program) OthersLen() int { return lenOf(p.Others) }

// load returns the value of a variable, given its elements in a vector. It may share their memory.
func (v *variable) load(elements []float32) program.Tensor {
	if v.Shape.Type == program.Float32 {
		return program.Tensor{Shape: v.Shape, Data: tensors.Bytes(elements)}
	}
	t := program.NewTensor(v.Shape)
	if v.Shape.Type == program.Bool { // it may be large, as the mask of an attention is
		kernel.CompareScalar(t.Data, kernel.GreaterOrEqual, elements, 1)
		return t
	}
	for i, x := range elements {
		if x > 0 { // a foreign checkpoint may have any number here
			t.Data[i] = byte(min(x, math.MaxUint8))
		}
	}
	return t
}

// store reverses load.
func (v *variable) store(elements []float32, data []byte) {
	if v.Shape.Type == program.Float32 {
		copy(tensors.Bytes(elements), data)
		return
	}
	for i, b := range data {
		elements[i] = float32(b)
	}
}

// readState fills the first slots with the variables as a step sees them.
func (s *Step) readState(slots []program.Tensor, start Start) {
	for i := range s.program.variables {
		switch v := &s.program.variables[i]; {
		case v.isFrozen():
			slots[i] = v.frozenInput(start.Frozen)
		case s.takesRate(i, start):
			slots[i] = program.TensorFrom(v.Shape, start.Rate)
		case v.Role == program.Metric && start.Initial != nil:
			slots[i] = v.load(v.of(State{Others: start.Initial}))
		default:
			slots[i] = v.load(v.of(start.State))
		}
	}
}

// takesRate reports whether Start.Rate replaces a variable.
func (s *Step) takesRate(i int, start Start) bool {
	return s.Kind == program.Train && !start.KeepsRate && s.program.variables[i].IsLearningRate && s.keeps[i]
}

// putInt32 writes a scalar.
func putInt32(t program.Tensor, x int) { binary.LittleEndian.PutUint32(t.Data, uint32(x)) }

// StoredLen returns the number of float32 elements that hold a tensor in the way of a State.
func StoredLen(s program.Shape) int {
	if s.Type == program.Float32 {
		return s.Len()
	}
	return s.Bytes()
}

// Load returns the tensor that such elements hold.
func Load(s program.Shape, elements []float32) program.Tensor {
	return (&variable{Variable: program.Variable{Shape: s}}).load(elements)
}

// Store sets all variables of a state.
func (p *Program) Store(s State, variables []program.Tensor) {
	for i := range p.variables {
		v := &p.variables[i]
		v.store(v.of(s), variables[i].Data)
	}
}

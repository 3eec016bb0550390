package traced

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/fast"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// A State has the variables of a program in two vectors. Early stopping restores only the first.
//
// A variable lies in its vector as its bytes, followed by zeros up to a whole element. So checkpoints, copies and
// checksums need to know only one type, and must keep the bits of NaNs. The exception is a variable that is neither
// float32 nor program.Packed. It has an element for each of its bytes, with a value from 0 to 255.
type State struct {
	Weights []float32 // the variables with the roles Trainable and Weight
	Others  []float32 // those of optimizers, seeds and metrics
}

// Stored is the place of a variable in one of these vectors. An empty variable has none.
type Stored struct {
	Name     string // that of the variable, with underscores for slashes
	Shape    []int  // at least one axis
	Off, Len int

	IsFloat32 bool // its elements are those of the variable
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
	fillsWords := !v.Storage.IsHalf() || v.Shape.Len()%2 == 0
	return v.Shape.Type == program.Float32 && v.Role != program.Metric && fillsWords
}

// isSpread reports whether each byte of the variable takes an element of its vector.
func (v *variable) isSpread() bool { return v.Shape.Type != program.Float32 && v.Storage == "" }

// storedLen returns the number of elements that the variable takes in a vector.
func (v *variable) storedLen() int {
	switch {
	case v.Storage.IsHalf():
		return program.Words(v.Shape).Len()
	case v.isSpread():
		return v.Shape.Bytes()
	}
	return (v.Shape.Bytes() + 3) / 4
}

// of returns the variable's part of a state.
func (v *variable) of(s State) []float32 {
	if v.isWeight() {
		return s.Weights[v.off:][:v.len]
	}
	return s.Others[v.off:][:v.len]
}

// mostElements bounds each vector of a state, only so that no estimate of memory overflows.
const mostElements = 1 << 38

// placeVariables sets variables, Weights, Others and Frozen.
func (p *Program) placeVariables(all []program.Variable) error {
	isTaken := map[string]bool{}
	for _, described := range all {
		v := variable{Variable: described}
		shape := v.Shape.Dims
		if len(shape) == 0 {
			shape = []int{1}
		}
		name := strings.ReplaceAll(v.Name, "/", "_")
		if isTaken[name] {
			return fmt.Errorf("two variables would be stored under the name %q", name)
		}
		isTaken[name] = true
		if v.isFrozen() {
			p.variables = append(p.variables, variable{Variable: described, frozenIndex: len(p.Frozen)})
			p.Frozen = append(p.Frozen, FrozenTensor{name, shape, v.Shape.Len(), storageTypes[v.Storage]})
			continue
		}
		isFloat32 := v.Shape.Type == program.Float32 && v.Storage == ""
		v.len = v.storedLen()
		if !isFloat32 {
			shape = []int{v.len}
		}
		list, what := &p.Others, "optimizers and metrics"
		if v.isWeight() {
			list, what = &p.Weights, "weights that are not frozen"
		}
		v.off = lenOf(*list)
		if v.len > mostElements-v.off {
			return fmt.Errorf("the %s have more than %d elements", what, mostElements)
		}
		if v.len > 0 {
			*list = append(*list, Stored{name, shape, v.off, v.len, isFloat32})
		}
		p.variables = append(p.variables, v)
	}
	return nil
}

func lenOf(vector []Stored) int {
	if len(vector) == 0 {
		return 0
	}
	return vector[len(vector)-1].Off + vector[len(vector)-1].Len
}

// WeightsLen returns the length of State.Weights.
func (p *Program) WeightsLen() int { return lenOf(p.Weights) }

// NumWeights returns the number of elements of the variables in State.Weights.
func (p *Program) NumWeights() (n int) {
	for i := range p.variables {
		if v := &p.variables[i]; v.isWeight() {
			n += v.Shape.Len()
		}
	}
	return n
}

// OthersLen returns the length of State.Others.
func (p *Program) OthersLen() int { return lenOf(p.Others) }

// load returns a variable as a plan of compileCall takes it, given its elements in a vector. It may share their memory.
func (v *variable) load(elements []float32) program.Tensor {
	switch {
	case v.Storage.IsHalf():
		return program.Tensor{Shape: fast.StoredShape(v.Shape), Data: tensors.Bytes(elements)[:2*v.Shape.Len()]}
	case v.Shape.Type == program.Float32:
		return program.Tensor{Shape: v.Shape, Data: tensors.Bytes(elements)}
	case v.Storage == program.Packed:
		return program.Tensor{Shape: v.Shape, Data: v.packedBytes(elements)[:v.Shape.Bytes()]}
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

// packedBytes returns a copy of the elements of a packed variable, which is aligned for its type.
func (v *variable) packedBytes(elements []float32) []byte {
	t := program.NewTensor(program.Uint64.Of((len(elements) + 1) / 2))
	copy(t.Data, tensors.Bytes(elements))
	if v.Shape.Type == program.Bool { // a foreign checkpoint may have any bits here
		words := program.Elements[uint64](t)
		for i := range words {
			words[i] &= 0x0101_0101_0101_0101
		}
	}
	return t.Data[:4*len(elements)]
}

// store reverses load.
func (v *variable) store(elements []float32, data []byte) {
	if !v.isSpread() {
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

// StoredLen returns the number of float32 elements that hold a tensor, as for a variable without a storage.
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

// Store sets all variables of a state. One of 16 bits must be given as its program.Words.
func (p *Program) Store(s State, variables []program.Tensor) {
	for i := range p.variables {
		v := &p.variables[i]
		v.store(v.of(s), variables[i].Data)
	}
}

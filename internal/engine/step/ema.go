package step

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/nn"
)

// With use_ema, a state has two values of each dense weight: the raw one, which is trained, and its moving average,
// which is the model. A pass needs all parameters in one vector, and the sparse tables in it are too large to copy. The
// two values therefore change places, so that State.params always holds what the next state change works on:
//
//	                    State.params    last dense vector of State.slots
//	Next is Update      raw weights     average
//	any other Next      average         raw weights
//
// Batch statistics, frozen tensors and sparse tables have one value, in State.params. A checkpoint always has the
// average as its model, and the raw weights with its optimizer state.

// rawPrefix begins the names of the raw weights in a checkpoint.
const rawPrefix = "raw/"

// averagedTensors returns the tensors that have a moving average.
func (t *Task) averagedTensors() []nn.Tensor {
	if !t.Optimizer.UsesEMA() {
		return nil
	}
	hasNone := func(x nn.Tensor) bool { return x.Use != nn.Weight || x.Sparse }
	return slices.DeleteFunc(slices.Clone(t.Trained.Tensors()), hasNone)
}

// rawAndAverage returns the vectors that hold the two values of the averaged tensors, or nil if there are none.
func (s *State) rawAndAverage() (raw, average []float32) {
	switch {
	case len(s.averaged) == 0:
		return nil, nil
	case s.Next == Update:
		return s.params, s.slots[s.denseSlots-1]
	}
	return s.slots[s.denseSlots-1], s.params
}

// setNext sets the next state change, and moves the weights that it works on to the parameters.
func (s *State) setNext(k Kind) {
	if (k == Update) != (s.Next == Update) {
		raw, average := s.rawAndAverage()
		for _, x := range s.averaged {
			swap(raw[x.Off:][:x.Len], average[x.Off:][:x.Len])
		}
	}
	s.Next = k
}

func swap(a, b []float32) {
	for i, x := range b {
		a[i], b[i] = x, a[i]
	}
}

// startAverage makes both values of the averaged tensors equal to the parameters.
func (s *State) startAverage() {
	if len(s.averaged) > 0 {
		copyTensors(s.averaged, s.slots[s.denseSlots-1], s.params)
	}
}

// copyTensors copies some tensors from one vector to another.
func copyTensors(some []nn.Tensor, dst, src []float32) {
	for _, x := range some {
		copy(dst[x.Off:][:x.Len], src[x.Off:])
	}
}

// ModelParams returns the parameters of the model that a checkpoint of the state has. They are those of Params, unless
// these are raw weights: then it returns a copy with the average.
func ModelParams(s *State) []float32 { return s.model().joined() }

// modelView is the model of a state, without a copy: params, in which some tensors are replaced by those of average.
type modelView struct {
	params, average []float32
	replaced        []nn.Tensor
}

func (s *State) model() modelView {
	s.refresh()
	if s.Next != Update {
		return modelView{params: s.params}
	}
	_, average := s.rawAndAverage()
	return modelView{s.params, average, s.averaged}
}

// joined returns the model as one vector, which is a copy if any tensor is replaced.
func (m modelView) joined() []float32 {
	if len(m.replaced) == 0 {
		return m.params
	}
	all := slices.Clone(m.params)
	copyTensors(m.replaced, all, m.average)
	return all
}

// replace makes a list of the tensors of params one of the model, and returns it.
func (m modelView) replace(all []checkpoint.Tensor) []checkpoint.Tensor {
	if len(m.replaced) == 0 {
		return all
	}
	return replaced(all, namedTensors(m.replaced, "", m.average))
}

// modelTensors lists all tensors of the model of a state, without copying.
func (t *Task) modelTensors(s *State) []checkpoint.Tensor {
	return s.model().replace(t.ModelTensors(s.params))
}

// rawTensors lists the raw weights of the averaged tensors, without copying.
func (s *State) rawTensors() []checkpoint.Tensor {
	raw, _ := s.rawAndAverage()
	return namedTensors(s.averaged, rawPrefix, raw)
}

// inheritRaw copies the raw weights that the checkpoint of a fork has. The others stay equal to the model. So do all
// if the model is that of an earlier epoch, since the raw weights are those of the last.
func (s *State) inheritRaw(from *checkpoint.Snapshot) error {
	raw := slices.DeleteFunc(s.rawTensors(), func(x checkpoint.Tensor) bool {
		_, ok := checkpoint.Find(from.State, x.Name)
		return !ok
	})
	if len(raw) == 0 {
		return nil
	}
	var m Meta
	if err := json.Unmarshal(from.Meta, &m); err != nil {
		return fmt.Errorf("meta.json: %w", err)
	}
	if m.restored() {
		return nil
	}
	return tensors.Copy(raw, from.State)
}

// namedTensors lists some tensors as slices of a vector, with a prefix before each name.
func namedTensors(some []nn.Tensor, prefix string, vector []float32) (all []checkpoint.Tensor) {
	for _, x := range some {
		all = append(all, checkpoint.Tensor{Name: prefix + x.Name, Shape: x.Shape, Data: vector[x.Off:][:x.Len:x.Len]})
	}
	return all
}

package step

import (
	"runtime"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/nn"
)

// Of a model in which little learns, states hold only what does. So sums, messages and the optimizer's slots are small, too.
//
//	Task.Model       all tensors, in one vector: what is loaded, exported and applied
//	  Task.front     the layers before anything learns
//	  Task.trained   the others. Its vector, that of a state, has all their tensors; with adapters only those that learn,
//	                 and the model holds the rest: see nn.Spec.HoldFrozen

// divide sets the trained part of the model. That is all of it in runs of the first release, whose states have the parameters of
// all layers. There is no front if the first layers learn, or if samples are others in each epoch.
func (t *Task) divide(spec nn.Spec) error {
	t.trained = t.Model
	if numerics.Of(t.Job.Numerics) == numerics.Released {
		return nil
	}
	info := t.Train.Info()
	target := nn.Target{Len: info.Target, Classes: info.Classes, Sequence: info.Sequence}
	spec.HoldFrozen = t.Model.HasAdapters()
	if t.augmenter == nil && !dataset.Varies(t.Train) {
		model, rest, err := nn.Split(spec, info.Input, target)
		if err != nil {
			return err
		}
		if rest != nil {
			t.trained, t.front = rest, newFront(t, model)
			return nil
		}
	}
	if !spec.HoldFrozen {
		return nil
	}
	model, err := nn.Build(spec, info.Input, target)
	if err == nil {
		t.trained = model
	}
	return err
}

// undivided returns the task with a trained part that takes samples of the data, and parameters of the whole model.
func (t *Task) undivided() *Task {
	whole := *t
	whole.front, whole.trained = nil, t.Model
	return &whole
}

// initParams sets the parameters of the whole model to their first values. It leaves them 0 if they come from a snapshot, or will
// come from the job's weights.
func (t *Task) initParams(s *State) {
	if t.from != nil || t.Job.Weights != nil {
		return
	}
	if t.trained == t.Model {
		drawParams(t.Model.InitParts(t.Job.Seed, s.params, nil))
		return
	}
	whole := pages.Float32s(t.Model.NumParams())
	drawParams(t.Model.InitParts(t.Job.Seed, whole, nil))
	mustCopy(t.modelTensors(s.params), tensors(t.Model, "", whole))
}

// drawParams calls the functions of [nn.Model.InitParts] on all cores.
func drawParams(parts []func()) {
	const few = 8 // for which it doesn't pay to start threads
	if len(parts) <= few {
		Sequential(len(parts), func(i int) { parts[i]() })
		return
	}
	t := team.New(team.Config{Threads: runtime.GOMAXPROCS(0)})
	defer t.Close()
	t.ParallelFor(len(parts), func(i int) { parts[i]() })
}

// wholeParams returns the parameters of all layers, as Model.Tensors lists them, of those of the trained part. It makes no copy if
// that is the whole model.
func (t *Task) wholeParams(params []float32) []float32 {
	if t.trained == t.Model {
		return params
	}
	whole := make([]float32, t.Model.NumParams())
	mustCopy(tensors(t.Model, "", whole), t.modelTensors(params))
	return whole
}

// modelTensors lists all tensors of the model, in its order. params are those of the trained part.
func (t *Task) modelTensors(params []float32) []checkpoint.Tensor {
	all := append(t.front.tensors(), tensors(t.trained, "", params)...)
	held, values := t.trained.Held()
	if len(held) == 0 {
		return all
	}
	byName := make(map[string]checkpoint.Tensor, len(all)+len(held))
	for _, x := range all {
		byName[x.Name] = x
	}
	for i, x := range held {
		byName[x.Name] = checkpoint.Tensor{Name: x.Name, Shape: x.Shape, Data: values[i]}
	}
	all = all[:0]
	for _, x := range t.Model.Tensors() {
		all = append(all, byName[x.Name])
	}
	return all
}

// mustCopy is copyTensors between parts of one model.
func mustCopy(dst, src []checkpoint.Tensor) {
	if err := copyTensors(dst, src); err != nil {
		panic("step: " + err.Error())
	}
}

// heldBytes is the size of the tensors that the trained part holds itself.
func (t *Task) heldBytes() (n int64) {
	held, _ := t.trained.Held()
	for _, x := range held {
		n += 4 * int64(x.Len)
	}
	return n
}

package task

import (
	"runtime"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/engine/backbone"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/nn"
)

// Of a model in which little learns, states hold only what does. So sums, messages and the optimizer's slots are small, too.
//
//	Task.Model       all tensors, in one vector: what is loaded, exported and applied
//	  Task.Backbone     the layers before anything learns
//	  Task.Trained   the others. Its vector, that of a state, has all their tensors; with adapters only those that learn,
//	                 and the model holds the rest: see nn.Spec.HoldFrozen

// divide sets the trained part of the model. That is all of it in runs of the first release, whose states have the parameters of
// all layers. There is no front if the first layers learn, or if samples are others in each epoch.
func (t *Task) divide(spec nn.Spec) error {
	t.Trained = t.Model
	if numerics.Of(t.Job.Numerics) == numerics.Released {
		return nil
	}
	info := t.Train.Info()
	target := nn.Target{Len: info.Target, Classes: info.Classes, Sequence: info.Sequence}
	spec.HoldFrozen = t.Model.HasAdapters()
	if t.Augmenter == nil && !dataset.Varies(t.Train) {
		model, rest, err := nn.Split(spec, info.Input, target)
		if err != nil {
			return err
		}
		if rest != nil {
			t.Trained, t.Backbone = rest, backbone.New(model, t.Train, t.Validation, t.CheckSample)
			return nil
		}
	}
	if !spec.HoldFrozen {
		return nil
	}
	model, err := nn.Build(spec, info.Input, target)
	if err == nil {
		t.Trained = model
	}
	return err
}

// InitParams initializes the parameters of the whole model randomly. params are those of the trained part.
func (t *Task) InitParams(params []float32) {
	if t.Trained == t.Model {
		drawParams(t.Model.InitParts(t.Job.Seed, params, nil))
		return
	}
	whole := pages.Float32s(t.Model.NumParams())
	drawParams(t.Model.InitParts(t.Job.Seed, whole, nil))
	mustCopy(t.ModelTensors(params), tensors.Of(t.Model, "", whole))
}

// drawParams calls the functions of [nn.Model.InitParts] on all cores.
func drawParams(parts []func()) {
	const few = 8 // for which it doesn't pay to start threads
	if len(parts) <= few {
		for _, draw := range parts {
			draw()
		}
		return
	}
	t := team.New(team.Config{Threads: runtime.GOMAXPROCS(0)})
	defer t.Close()
	t.ParallelFor(len(parts), func(i int) { parts[i]() })
}

// WholeParams returns the parameters of all layers, as Model.Tensors lists them, of those of the trained part. It makes no copy if
// that is the whole model.
func (t *Task) WholeParams(params []float32) []float32 {
	if t.Trained == t.Model {
		return params
	}
	whole := make([]float32, t.Model.NumParams())
	mustCopy(tensors.Of(t.Model, "", whole), t.ModelTensors(params))
	return whole
}

// ModelTensors lists all tensors of the model, in its order. params are those of the trained part.
func (t *Task) ModelTensors(params []float32) []checkpoint.Tensor {
	all := append(t.Backbone.Tensors(), tensors.Of(t.Trained, "", params)...)
	held, values := t.Trained.Held()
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

// mustCopy is tensors.Copy between parts of one model.
func mustCopy(dst, src []checkpoint.Tensor) {
	if err := tensors.Copy(dst, src); err != nil {
		panic("task: " + err.Error())
	}
}

// HeldBytes is the size of the tensors that the trained part holds itself.
func (t *Task) HeldBytes() (n int64) {
	held, _ := t.Trained.Held()
	for _, x := range held {
		n += 4 * int64(x.Len)
	}
	return n
}

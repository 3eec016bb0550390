package task

import (
	"cmp"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/engine/backbone"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/nn"
)

// The training state holds only the trained part of a model. If most layers are frozen, sums, messages and the optimizer state are small.
//
//	Task.Model        all tensors, in one vector: used to load, export and predict
//	  Task.Backbone   the layers before the first trainable one
//	  Task.Trained    the remaining layers. The state's parameter vector has their trainable tensors, and in some
//	                  cases the frozen ones (see holdsFrozen); otherwise the model holds the others itself (see nn.Spec.HoldFrozen)

// splitModel sets Trained and Backbone. There is no backbone if the first layer is trainable, or if the samples change from epoch to
// epoch, as with augmentation or a feed.
func (t *Task) splitModel(spec nn.Spec) error {
	t.Trained = t.Model
	if t.evaluates || !omitsFrozenLayers(t.Job) {
		return nil
	}
	spec.HoldFrozen = t.holdsFrozen()
	if t.Augmenter == nil && !dataset.Varies(t.Train) && !t.HasPeriods() && !t.HasFeed() {
		model, rest, err := nn.Split(spec, t.Train.Info().Input, t.target())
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
	model, err := t.build(spec)
	if err == nil {
		t.Trained = model
	}
	return err
}

// holdsFrozen reports whether frozen tensors after the backbone stay out of the state. Up to numerics version 3, they do so only in a model
// with adapters.
func (t *Task) holdsFrozen() bool {
	if t.Model.HasAdapters() || numerics.FrozenTensorsInState.In(t.Job.Numerics) {
		return t.Model.HasAdapters()
	}
	all := t.Model.Tensors()
	return slices.ContainsFunc(all, func(x nn.Tensor) bool { return x.Use == nn.Frozen }) && slices.ContainsFunc(all, func(x nn.Tensor) bool { return x.Use != nn.Frozen })
}

// InitParams initializes the whole model randomly. params receives the parameters of the trained part.
func (t *Task) InitParams(params []float32) {
	if t.Program != nil { // its weights start at zero, unless a file has them
		return
	}
	if t.Trained == t.Model {
		drawParams(t.Model.InitParts(t.Job.Seed, params, nil))
		return
	}
	must(t.TakeTensors(params, t.randomTensors(nil)))
}

// randomTensors returns the randomly initialized tensors of the model, each in memory of its own, except for those in skip.
func (t *Task) randomTensors(skip map[string]bool) (all []checkpoint.Tensor) {
	var parts []func()
	for i, x := range t.Model.Tensors() {
		if !skip[x.Name] {
			data := pages.Float32s(x.Len)
			all, parts = append(all, checkpoint.Tensor{Name: x.Name, Shape: x.Shape, Data: data}), append(parts, t.Model.InitTensor(t.Job.Seed, i, data)...)
		}
	}
	drawParams(parts)
	return all
}

// SetTensors fills a new task with the tensors of the whole model. params receives those of the trained part. The task shares the memory
// of the tensors that it holds outside the state. SetTensors fails if a tensor is missing or has a different shape.
func (t *Task) SetTensors(params []float32, src []checkpoint.Tensor) error {
	return cmp.Or(t.holdFrozenVariables(src), tensors.Hold(t.Trained, src), tensors.Copy(t.vectorTensors(params), src))
}

// TakeTensors is like SetTensors, but leaves src undefined, so that no values are in memory twice.
func (t *Task) TakeTensors(params []float32, src []checkpoint.Tensor) error {
	return cmp.Or(t.holdFrozenVariables(src), tensors.Take(t.Trained, src), tensors.Move(t.vectorTensors(params), src))
}

// vectorTensors lists the tensors of the backbone and of params.
func (t *Task) vectorTensors(params []float32) []checkpoint.Tensor {
	return append(t.Backbone.Tensors(), t.ParamTensors("", params)...)
}

// ParamTensors lists the tensors in the parameter vector of a state, with a prefix before each name.
func (t *Task) ParamTensors(prefix string, params []float32) []checkpoint.Tensor {
	if t.Program != nil {
		return namedIn(params, prefix+weightsPrefix, t.Program.Weights)
	}
	return tensors.Of(t.Trained, prefix, params)
}

// ParamsLen returns the length of that vector.
func (t *Task) ParamsLen() int {
	if t.Program != nil {
		return t.Program.WeightsLen()
	}
	return t.Trained.NumParams()
}

// DenseLen returns the length of its part before the sparse tables.
func (t *Task) DenseLen() int {
	return t.ParamsLen() - (t.Trained.NumParams() - t.Trained.NumDenseParams())
}

// NumParams returns the number of weights, without the frozen variables of a program.
func (t *Task) NumParams() int {
	if t.Program != nil {
		return t.Program.NumWeights()
	}
	return t.Model.NumParams()
}

// InputLen returns the number of values that the trained part takes for a sample.
func (t *Task) InputLen() int {
	if t.Program != nil {
		return t.Train.Info().InputLen()
	}
	return t.Trained.InputLen()
}

// FrozenTensors lists the tensors that are outside the state, without copying.
func (t *Task) FrozenTensors() []checkpoint.Tensor {
	return slices.Concat(t.Backbone.Tensors(), tensors.Held(t.Trained), t.frozenVariables)
}

// drawParams runs the initializers of [nn.Model.InitParts] on all cores.
func drawParams(parts []func()) {
	const few = 8 // not worth starting threads for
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

// WholeParams expands the parameters of the trained part to those of the whole model, at the offsets of Model.Tensors.
// It returns params itself if the trained part is the whole model.
func (t *Task) WholeParams(params []float32) []float32 {
	if t.Trained == t.Model {
		return params
	}
	whole := make([]float32, t.Model.NumParams())
	must(tensors.Copy(tensors.Of(t.Model, "", whole), t.ModelTensors(params)))
	return whole
}

// Runnable returns a task whose Model computes all layers, and that model's parameters, given those of the trained part. It copies the
// frozen tensors only if there is a backbone: otherwise the trained part holds them itself.
func (t *Task) Runnable(params []float32) (*Task, []float32) {
	whole := *t
	if t.Backbone == nil {
		whole.Model = t.Trained
	}
	return &whole, whole.WholeParams(params)
}

// WithTensors is like Runnable for the tensors of a checkpoint. See [tensors.Load]. The model is frozen, unless it has moving
// statistics, which package diagnose compares with those of a batch.
func (t *Task) WithTensors(src []checkpoint.Tensor) (_ *Task, params []float32, err error) {
	if err := t.CheckIsModel(); err != nil {
		return t, nil, err
	}
	whole, spec := *t, t.spec
	spec.HoldFrozen, spec.Frozen = true, !slices.ContainsFunc(t.Model.Tensors(), func(x nn.Tensor) bool { return x.Use == nn.Statistic })
	whole.Model, params, err = tensors.Load(t.Model, spec, t.build, src)
	return &whole, params, err
}

// ModelTensors lists all tensors of the model in order, without copying. params holds the parameters of the trained part.
func (t *Task) ModelTensors(params []float32) []checkpoint.Tensor {
	all, held := t.vectorTensors(params), tensors.Held(t.Trained)
	if len(held) == 0 {
		return append(all, t.frozenVariables...)
	}
	byName := make(map[string]checkpoint.Tensor, len(all)+len(held))
	for _, x := range append(all, held...) {
		byName[x.Name] = x
	}
	all = all[:0]
	for _, x := range t.Model.Tensors() {
		all = append(all, byName[x.Name])
	}
	return all
}

// must panics if a copy between parts of one model has failed.
func must(err error) {
	if err != nil {
		panic("task: " + err.Error())
	}
}

// HeldBytes returns the size of the frozen tensors that the trained part holds outside the state. If the task has neither their values nor
// WeightBytes, it is a lower bound, which assumes that pretrained weights have 16 bits.
func (t *Task) HeldBytes() (n int64) {
	if t.Program != nil {
		return t.Program.FrozenBytes()
	}
	for i, x := range t.Trained.HeldTensors() {
		if v := floats.Values(t.Trained.HeldValues(i)); v.Len() > 0 || t.Job.Weights == nil {
			n += v.Type().Bytes(x.Len)
		} else {
			n += int64(cmp.Or(t.WeightBytes, 2) * float64(x.Len))
		}
	}
	return n
}

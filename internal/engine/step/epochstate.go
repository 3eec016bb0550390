package step

import (
	"strings"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// EpochState is the run at the end of an epoch. A callback receives it once the epoch has ended and, if the job has a validation set, has
// been evaluated. It must not be modified, and the results of Tensors and Predictor are valid only until the callback returns.
type EpochState struct {
	report.Epoch // the results of the epoch
	Task         *Task

	model    modelView // of the trained part; zero if this process did not have it at the end of the epoch
	gradient []float32 // mean gradient of the last step; nil if it is unknown

	last      bool      // the run ends with this epoch
	best      []float32 // parameters that early stopping then restores; nil if it restores none
	bestEpoch int       // their epoch; 0 for the initial weights

	bestConfusion [][]uint64 // of that epoch's validation; nil if the job lacks that metric
}

// NewEpochState returns the EpochState of epoch e. s is the state after it, and gradient comes from EpochGradient.Of. Both may be nil.
func NewEpochState(t *Task, e report.Epoch, s *State, gradient []float32) EpochState {
	state := EpochState{Epoch: e, Task: t, gradient: gradient}
	if s != nil {
		state.model, state.last = s.model(), s.Next != Update && s.Next != Evaluate
	}
	if s != nil && s.Next == Restore {
		state.best, state.bestEpoch = s.best, s.SavedEpoch()
		if state.bestEpoch > 0 {
			state.bestConfusion = s.History[state.bestEpoch-1].Confusion
		}
	}
	return state
}

// InitialEpoch returns the state before training, as epoch 0.
func InitialEpoch(t *Task) EpochState { return EpochState{Task: t, model: t.initial().model()} }

// Last reports whether the run ends with this epoch, as far as this process knows.
func (e EpochState) Last() bool { return e.last }

// Restored returns the final model and its epoch if early stopping restores the best weights after this epoch. Otherwise m is nil.
func (e EpochState) Restored() (m *inference.Predictor, epoch int) {
	return e.predictor(e.best), e.bestEpoch
}

// RestoredConfusion returns the confusion matrix of the model that Restored returns, or nil if its validation has none.
func (e EpochState) RestoredConfusion() [][]uint64 { return e.bestConfusion }

// Tensors returns all parameters, in the order of the layers. It is nil if only the results of the epoch are known.
func (e EpochState) Tensors() (all []report.EpochTensor) {
	if e.model.params == nil {
		return nil
	}
	if e.Task.Program != nil {
		return programEpochTensors(e.Task, e.model.params)
	}
	if f := e.Task.Backbone; f != nil {
		all = epochTensors(f.Model, f.Params, nil)
	}
	return append(all, epochTensors(e.Task.Trained, e.model.joined(), e.gradient)...)
}

// programEpochTensors lists the weights of a program whose elements are float32.
func programEpochTensors(t *Task, params []float32) (all []report.EpochTensor) {
	for i, x := range t.ParamTensors("", params) {
		if layer, name, _ := strings.Cut(x.Name, "/"); t.Program.Weights[i].IsFloat32 {
			all = append(all, report.EpochTensor{Layer: layer, Name: name, Shape: x.Shape, Data: x.Data})
		}
	}
	return all
}

func epochTensors(m *nn.Model, params, gradient []float32) (all []report.EpochTensor) {
	for _, w := range m.Tensors() {
		layer, name, _ := strings.Cut(w.Name, "/")
		t := report.EpochTensor{Layer: layer, Name: name, Shape: w.Shape, Data: params[w.Off : w.Off+w.Len : w.Off+w.Len]}
		if gradient != nil && w.Use == nn.Weight && !w.Sparse {
			t.Gradient = gradient[w.Off : w.Off+w.Len : w.Off+w.Len]
		}
		all = append(all, t)
	}
	return all
}

// Predictor returns the model at the end of the epoch. It is nil if only the results of the epoch are known. It copies the parameters
// only if the task has a backbone or a moving average.
func (e EpochState) Predictor() *inference.Predictor { return e.predictor(e.model.joined()) }

func (e EpochState) predictor(params []float32) *inference.Predictor {
	if params == nil {
		return nil
	}
	return e.Task.trainer.predictor(e.Task, params)
}

// EpochMemory holds reusable buffers for a copy of an EpochState that outlives the training state.
type EpochMemory struct{ params, gradient, best []float32 }

// Copy returns a copy of e. It is valid until the next call.
func (m *EpochMemory) Copy(e EpochState, parallel ParallelFor) EpochState {
	params := copyInto(&m.params, e.model.params, parallel)
	copyTensors(e.model.replaced, params, e.model.average)
	e.model = modelView{params: params}
	e.gradient = copyInto(&m.gradient, e.gradient, parallel)
	e.best = copyInto(&m.best, e.best, parallel)
	return e
}

// copyInto copies src to *memory, which it allocates if needed, and returns the copy. It returns nil if src is nil.
func copyInto(memory *[]float32, src []float32, parallel ParallelFor) []float32 {
	if src == nil {
		return nil
	}
	if len(*memory) != len(src) {
		*memory = make([]float32, len(src))
	}
	copyVectors(parallel, [][]float32{*memory}, [][]float32{src})
	return *memory
}

// EpochGradient keeps the mean gradient of an epoch's last step until the epoch is evaluated. A nil EpochGradient keeps nothing.
type EpochGradient struct {
	Off    bool // keep nothing
	memory []float32
	mean   []float32 // nil if the step was skipped, or its scheme has no such gradient
	step   uint64    // number of steps done after it; 0 before the first
}

// Keep copies the mean gradient of a successful attempt if it is the last step of an epoch. Call it before Commit, which overwrites mean.
func (g *EpochGradient) Keep(t *Task, a *Attempt, skipped bool, mean []float32, parallel ParallelFor) {
	if g == nil || g.Off || !EndsEpoch(t, a) {
		return
	}
	g.step, g.mean = a.Step+1, nil
	if !skipped {
		g.mean = copyInto(&g.memory, t.scheme.gradient(mean), parallel)
	}
}

// Of returns the gradient of the last step before s, nil if it was not kept.
func (g *EpochGradient) Of(s *State) []float32 {
	if g == nil || g.step != s.Step {
		return nil
	}
	return g.mean
}

// EpochComplete returns the epoch that the last state change completed, including its evaluation if the task has a validation set, or
// nil. k is the kind of that change, s the state after it.
func EpochComplete(t *Task, s *State, k Kind) *report.Epoch {
	if k != Evaluate && t.Validates() {
		return nil
	}
	return EpochEnded(s, k)
}

// IsAtEpochEnd reports whether s has the weights with which its last epoch ended, and all results of that epoch.
func IsAtEpochEnd(s *State) bool {
	complete := CompleteEpochs(s)
	return len(complete) > 0 && complete[len(complete)-1].Step == s.Step && !s.restored() && !s.IsValidating()
}

// CompleteEpochs returns the epochs that have ended and, if the task has validation samples, were evaluated.
func CompleteEpochs(s *State) []report.Epoch {
	if s.Next == Evaluate && len(s.History) > 0 && s.PeriodStart == nil {
		return s.History[:len(s.History)-1-len(EpochsWithin(s.History))]
	}
	return s.History
}

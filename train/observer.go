package train

import (
	"log/slog"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/panics"
)

// An Observer follows a run, like a callback in Keras. All its functions are optional, and none affects the trained model. A run can
// have any number of observers, which are called in the order of [Config.Observers]. Each function is called serially, but different
// functions can be called concurrently.
//
// A panic in an observer is logged and does not end the run. After a panic, Task, Line or Status is not called again.
type Observer struct {
	// Task is called when [Run] has built the task of [Config.Job], before training starts, and again if it rebuilds the task. Its
	// datasets are valid until Run returns.
	Task func(*Task)

	// Warning is called before training with each likely mistake: those of [Task.Warnings], another directory in which
	// the same job has got further, and the warnings on a dataset that Run has opened. Config.Log receives them too.
	Warning func(string)

	// Line receives each report of the node: progress, epoch results and events. It may block without stalling training.
	Line func(Line)

	// Epoch is called after each epoch and its validation, on every node and in order, with the parameters of that epoch. It is called
	// asynchronously, so canceling the context from it does not stop training at that epoch.
	//
	// After a resume or a late join, it is first called for the earlier epochs. For those, and for some epochs that end while an earlier
	// call is still running (never the last), only the loss and metrics are available: [EpochState.Predictor] and [EpochState.Tensors] return nil.
	// After a rollback, an epoch can be reported again.
	//
	// Training waits only for a copy of the parameters, and Run returns after the last call. The copies use 4 bytes per parameter, and
	// twice that while an earlier call is running. A panic is logged, later observers miss that epoch, and training continues.
	Epoch func(EpochState)

	// Gradients requests [report.EpochTensor.Gradient] for Epoch, which uses up to three times as much memory.
	Gradients bool

	// Status receives the node's status twenty times a second, on the training goroutine. It must not block or modify the status.
	Status func(*Status)
}

// fanOut returns a function that calls one hook of all observers, or nil if none has that hook.
func fanOut[T any](observers []Observer, hook func(Observer) func(T)) func(T) {
	hooks := slices.DeleteFunc(convert(observers, hook), func(f func(T)) bool { return f == nil })
	if len(hooks) == 0 {
		return nil
	}
	return func(v T) {
		for _, f := range hooks {
			f(v)
		}
	}
}

// contained returns the observer with functions that log a panic and then do nothing. The node itself does that for Epoch.
func (o Observer) contained(log *slog.Logger) Observer {
	o.Task, o.Line, o.Status = untilPanic(o.Task, log), untilPanic(o.Line, log), untilPanic(o.Status, log)
	o.Warning = untilPanic(o.Warning, log)
	return o
}

func untilPanic[T any](f func(T), log *slog.Logger) func(T) {
	if f == nil {
		return nil
	}
	usable := true
	return func(v T) {
		if usable {
			defer panics.Log(log, "an observer")
			usable = false
			f(v)
			usable = true
		}
	}
}

// hidden is embedded in the types that have an internal part for other packages of this module.
//
//lint:ignore U1000 it is only embedded
type hidden[T any] = bridge.Hidden[T]

// EpochState is the state of a run at the end of an epoch, after its validation. It must not be modified, and the results of its
// methods are valid only until the callback returns.
type EpochState struct {
	Epoch       // the loss and the metrics of the epoch
	Task  *Task // what is trained

	//lint:ignore U1000 package bridge calls the promoted methods
	hidden[step.EpochState] // internal; use the methods of EpochState
}

func publicEpoch(e step.EpochState, t *Task) EpochState {
	state := EpochState{Epoch: e.Epoch, Task: t}
	*bridge.Of(&state) = e
	return state
}

// InitialState returns the state before training, as epoch 0 without loss and metrics.
func (t *Task) InitialState() EpochState { return publicEpoch(step.InitialEpoch(t.built), t) }

// Tensors returns all parameters, in the order of the layers. It is nil if only the results of the epoch are known.
func (e EpochState) Tensors() []EpochTensor { return bridge.Of(&e).Tensors() }

// Predictor returns the model at the end of the epoch. It is nil if only the results of the epoch are known.
func (e EpochState) Predictor() *Predictor { return e.public(bridge.Of(&e).Predictor()) }

// Last reports whether the run ends with this epoch, as far as this process knows.
func (e EpochState) Last() bool { return bridge.Of(&e).Last() }

// Restored returns the final model and its epoch if early stopping restores the best weights after this epoch. Otherwise m is nil.
// Epoch 0 stands for the initial weights.
func (e EpochState) Restored() (m *Predictor, epoch int) {
	best, epoch := bridge.Of(&e).Restored()
	return e.public(best), epoch
}

// public returns p with the task's architecture, which lists the frozen tensors too.
func (e EpochState) public(p *inference.Predictor) *Predictor {
	m := publicPredictor(p)
	if m != nil {
		m.Model = bridge.Of(&e).Task.Model
	}
	return m
}

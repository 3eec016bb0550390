package step

import (
	"math"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/shard"
)

// A stepping defines what a unit computes from its microbatches.
//
//	gradientStep   the gradient of layers
//	programStep    the terms of a program's sums
//	rounds         the change of the weights in several local steps: see rounds.go and pooled_rounds.go
type stepping interface {
	// steps returns the number of steps of the update that starts at step first.
	steps(t *Task, first uint64) int
	// mostLocalSteps returns the most steps that a unit of any update takes, one after the other.
	mostLocalSteps() int
	// checkBetweenUpdates returns an error if the state after some steps is one that the task never has.
	checkBetweenUpdates(t *Task, steps uint64) error
	// bind gives an update what its units need from the state.
	bind(t *Task, s *State, a *Attempt)
	// firstExponent returns that of a window in the first attempt at an update, given the state's: see guess.go.
	firstExponent(t *Task, a *Attempt, window int, ofState int16) int16
	// turn returns the number of microbatches of an attempt after which a unit takes another one, or math.MaxInt.
	turn(t *Task, a *Attempt) int
	// localStepsOf returns what a unit of an update computes.
	localStepsOf(t *Task, a *Attempt, d deal, unit int) []localStep
	// vectorLengths returns those of a virtualMemory.
	vectorLengths(t *Task) (result, gradient, second int)
	// compute computes a unit and adds it to the sums of the worker's engine. then is the microbatch that the worker
	// will probably need afterwards.
	compute(w *worker, unit int, params []float32, then microbatch) error
	// divisor returns the number that turns the sum of all units of an attempt into their mean.
	divisor(t *Task, a *Attempt) float64
	// shareOfUpdate returns the steps that an update pools, as a share of the usual number. A round counts fully.
	shareOfUpdate(t *Task, a *Attempt) float32
	// gradient returns such a mean if it is the gradient of the parameters, and otherwise nil.
	gradient(mean []float32) []float32
}

// A layerStepping also defines how its mean changes the parameters of layers.
type layerStepping interface {
	stepping
	// apply updates the parameters and the optimizer state. It overwrites mean.
	apply(t *Task, s *State, a *Attempt, mean []float32, parallel ParallelFor)
	// slots returns the names of the vectors of the optimizer state.
	slots(t *Task) []string
	// watchedSlots returns those that affect the contribution of a unit.
	watchedSlots() []int
	// furtherWindows returns the windows of the sum that follow those of the model's tensors.
	furtherWindows() []exact.Window
	// describeWindow names the content of a window of the sum.
	describeWindow(t *Task, window int) string
}

// A localStep is one of the consecutive steps of a unit.
type localStep struct {
	step  uint64
	share shard.Range // of the microbatches that are named after that step
	rate  float64     // only in a round
}

// singleStep provides the methods of the steppings whose units compute everything from the parameters of the state.
type singleStep struct{}

func (singleStep) steps(t *Task, first uint64) int                      { return t.scheme.batchesAt(t, first) }
func (singleStep) mostLocalSteps() int                                  { return 1 }
func (singleStep) checkBetweenUpdates(*Task, uint64) error              { return nil }
func (singleStep) bind(*Task, *State, *Attempt)                         {}
func (singleStep) turn(*Task, *Attempt) int                             { return math.MaxInt }
func (singleStep) vectorLengths(t *Task) (result, gradient, second int) { return t.GradientLen(), 0, 0 }

func (singleStep) firstExponent(_ *Task, _ *Attempt, _ int, ofState int16) int16 {
	return guessed(ofState, guessedExponent)
}

func (singleStep) localStepsOf(t *Task, a *Attempt, _ deal, unit int) []localStep {
	return []localStep{{step: a.Step, share: t.scheme.share(t, a.Step, unit)}}
}

func (singleStep) shareOfUpdate(t *Task, a *Attempt) float32 {
	return float32(Steps(t, a)) / float32(t.scheme.batches())
}

// programStep is the stepping of a program, which applies the sums itself.
type programStep struct{ singleStep }

func (programStep) compute(w *worker, unit int, params []float32, then microbatch) error {
	mb := w.attempt.microbatch(unit)
	if w.task.scheme.quantization == nil {
		return w.pass(mb, then, params, false, w.gradReady)
	}
	if w.virtual == nil { // see allotment.lazyGradients
		w.virtual = newVirtualMemory(w.task)
	}
	err := w.pass(mb, then, params, false, func(lo int, g []float32) { w.contributeGradient(unit, lo, lo+len(g)) })
	w.engine.passes.hashResults(w, &w.virtual.hash)
	return err
}

func (programStep) divisor(*Task, *Attempt) float64 { return 1 }
func (programStep) gradient([]float32) []float32    { return nil }

// gradientStep is the stepping of layers without rounds. It passes the mean gradient to the job's optimizer.
type gradientStep struct{ singleStep }

func (gradientStep) compute(w *worker, unit int, params []float32, then microbatch) error {
	if w.task.scheme.quantization != nil {
		return w.contributeShare(unit, params, then)
	}
	a := w.attempt
	if w.engine.acceptsSparse() {
		w.ws.Sparse = w.sparseReady
		defer func() { w.ws.Sparse = nil }()
	}
	// Only other ranks need a digest, which requires the whole gradient.
	bands := a.Alone && len(a.SpotChecks) == 0
	if err := w.pass(a.microbatch(unit), then, params, bands, w.gradReady); err != nil {
		return err
	}
	for i := range w.task.tables() {
		w.addRows(i, w.rowGradient(i))
	}
	return nil
}

func (gradientStep) divisor(t *Task, a *Attempt) float64 {
	if a.Fed != nil {
		return float64(a.Fed.Samples)
	}
	count := 0
	for i := range t.scheme.batchesAt(t, a.Step) {
		count += t.expectedCount(a.Step + uint64(i))
	}
	return float64(count)
}

func (gradientStep) gradient(mean []float32) []float32 { return mean }

func (gradientStep) apply(t *Task, s *State, a *Attempt, mean []float32, parallel ParallelFor) {
	rate := t.rate(s, s.Step) * t.rateFactor(s)
	optimizer := t.Optimizer.ForShare(t.scheme.shareOfUpdate(t, a))
	u := optimizer.Begin(rate, s.params[:s.dense], mean, s.slots[:s.denseSlots], t.updatesBefore(s))
	parallel(u.Len(), u.Do)
}

func (gradientStep) slots(t *Task) []string { return t.Optimizer.Slots() }

func (gradientStep) watchedSlots() []int            { return nil }
func (gradientStep) furtherWindows() []exact.Window { return nil }

func (gradientStep) describeWindow(t *Task, window int) string {
	return "gradient of " + t.Trained.Tensors()[window].Name
}

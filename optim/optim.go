// Package optim turns a gradient into an update of the parameters.
//
//	gradient ──► clip by global norm ──► rule (SGD, Adam, ...) ─────► parameters
//	                                       ▲            ▲
//	                     LR(step) ─────────┘            └── slots
//
// An Optimizer is a value without state. What it needs from earlier steps, such as momentum,
// lies in slots: vectors as long as the parameters, which belong to the replicated state of
// the run. The step is an argument. So an update is a pure function, and an interrupted one
// can be computed again.
//
// Every node computes the same update and must get the same bits. Elements are updated
// independently of one another in float32, each operation rounded, none fused. Numbers that
// are computed once per step (learning rate, bias corrections, the norm) are float64, use
// package fmath, and are rounded once.
//
// The mathematics is PyTorch's, and tests compare with steps recorded from it. Names and
// defaults are Keras'. Where the two differ:
//
//   - Adam adds epsilon to sqrt(v̂), after the bias correction, as the paper's
//     algorithm 1 and PyTorch do; Keras adds it before. The difference is invisible
//     unless v̂ is close to epsilon².
//   - SGD's velocity holds gradients, and the learning rate of a step scales it
//     whole. Keras' holds updates, each scaled by the rate of its own step. With a
//     constant rate both are the same.
//   - AdamW's decay is decoupled and scaled by the learning rate, p −= lr·λ·p, in
//     both; the default λ is Keras' 0.004 (PyTorch's is 0.01).
//   - RMSprop and Adagrad add epsilon to the number under the root, as Keras does; PyTorch
//     adds it to the root. Runs of numerics version 2 do that, too.
//   - LAMB's decay enters the update before its norm is taken, as in the paper;
//     Keras' is decoupled. Without decay, the default, they are the same.
//
// To add an optimizer, see spec.go and docs/guides/adding-a-layer.md.
package optim

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// Optimizer updates one flat parameter vector. It is an immutable value and may be shared by
// goroutines.
type Optimizer struct {
	params   int
	windows  []Window
	learned  []span  // the windows that are Learned; neighbours are joined
	pieces   []piece // of an update
	clip     float64 // largest global norm; 0 for no limit
	schedule Schedule
	rule     rule
}

// Window is a part of the flat vectors, usually one tensor, and says what changes it.
type Window struct {
	Lo, Hi int
	Name   string // of the tensor, such as "dense/kernel"
	Axes   int    // of its shape
	Use    Use
	// Momentum is the share of an Averaged window that a step keeps, in [0, 1):
	// p = momentum·p + (1−momentum)·g, with g from the gradient.
	Momentum float64
	// L1 and L2 are penalties: a step adds the gradient of L1·Σ|p| + L2·Σp² to that of the
	// loss, before it is clipped, as in Keras.
	L1, L2 float64
}

// Use says what changes a window.
type Use byte

// The optimizer changes Learned windows. Kept ones stay as they are. Averaged ones move
// towards the numbers that the gradient has in their place.
const (
	Learned Use = iota
	Kept
	Averaged
)

// span is elements [lo, hi) of learned windows.
type span struct {
	lo, hi int
	steady bool // they are excluded from weight decay
}

// rule is the part of an optimizer that differs from the others.
type rule interface {
	// slots returns the names of the vectors that the rule keeps.
	slots() []string
	// update changes the elements of s in all vectors. It may be called for several parts at
	// the same time, and for those of one step in any order.
	update(s span, params, grads []float32, slots [][]float32, lr float64, step uint64)
}

// spender is a rule that may overwrite the gradient.
type spender interface{ spends() bool }

// whole is a rule whose update has to get each tensor as a whole.
type whole interface{ whole() }

// New returns the optimizer of a spec for vectors of params elements. Gradients with a global
// norm above clipNorm are scaled down to it; 0 is no limit. New panics if the spec is not
// valid.
func New(spec Spec, params int, clipNorm float64) Optimizer {
	return Over(spec, []Window{{Hi: params}}, clipNorm)
}

// Over is New for vectors whose windows differ in what changes them. Windows lie one after
// another from 0 on, without gaps.
func Over(spec Spec, windows []Window, clipNorm float64) Optimizer {
	return OfVersion(numerics.Newest, spec, windows, clipNorm)
}

// OfVersion is Over by the rules of a run's numerics version.
func OfVersion(version int, spec Spec, windows []Window, clipNorm float64) Optimizer {
	if err := spec.Validate(); err != nil {
		panic("optim: " + err.Error())
	}
	if !(clipNorm >= 0) {
		panic(fmt.Sprintf("optim: clipping at a norm of %v", clipNorm))
	}
	o := Optimizer{windows: windows, clip: clipNorm}
	excluded := excludedBy(spec)
	for _, w := range windows {
		o.add(w, excluded.has(w))
	}
	switch s := spec.(type) {
	case maker:
		o.schedule, o.rule = s.make(windows, version)
	case Custom:
		o.schedule, o.rule = s.Rate(), customRule{s}
	default:
		panic(fmt.Sprintf("optim: a spec of type %T", spec))
	}
	o.cut()
	return o
}

// add adds the next window. steady says that its weights don't decay.
func (o *Optimizer) add(w Window, steady bool) {
	if w.Lo != o.params || w.Hi < w.Lo {
		panic(fmt.Sprintf("optim: a window [%d, %d) after %d elements", w.Lo, w.Hi, o.params))
	}
	o.params = w.Hi
	if w.Use != Learned || w.Lo == w.Hi {
		return
	}
	if n := len(o.learned); n > 0 && o.learned[n-1].hi == w.Lo && o.learned[n-1].steady == steady {
		o.learned[n-1].hi = w.Hi
		return
	}
	o.learned = append(o.learned, span{w.Lo, w.Hi, steady})
}

// ForRun returns the optimizer with the learning rates of a run of so many steps: see [Schedule.ForRun].
func (o Optimizer) ForRun(steps, stepsPerEpoch uint64) Optimizer {
	o.schedule = o.schedule.ForRun(steps, stepsPerEpoch)
	return o
}

// Slots returns the names of the vectors that the optimizer keeps, if any. All start as
// zeros.
func (o Optimizer) Slots() []string { return o.rule.slots() }

// LR returns the learning rate of a step; steps count from 0.
func (o Optimizer) LR(step, stepsPerEpoch uint64) float64 {
	return o.schedule.At(step, stepsPerEpoch)
}

// Step updates params in place by the mean gradient grads. If the gradient is clipped, that
// is scaled in place. slots are vectors in the order of Slots. Steps count from 0 without
// gaps, since bias corrections depend on them.
func (o Optimizer) Step(params, grads []float32, slots [][]float32, step, stepsPerEpoch uint64) {
	u := o.Begin(o.LR(step, stepsPerEpoch), params, grads, slots, step)
	for i := range u.Len() {
		u.Do(i)
	}
}

// Begin starts a step with the caller's learning rate. The caller then does all pieces of the
// update, in any order, and several at the same time if it likes.
func (o Optimizer) Begin(rate float64, params, grads []float32, slots [][]float32, step uint64) Update {
	o.check(params, grads, slots)
	u := Update{optimizer: o, params: params, grads: grads, slots: slots, rate: rate, step: step, factor: 1}
	if o.clip > 0 {
		for i := range o.pieces {
			u.prepare(&o.pieces[i])
		}
		u.factor = o.clipFactor(grads)
	}
	return u
}

// ByPieces reports whether a piece of an update depends only on its own elements of the
// gradient, so that it can be done before the others are known. With clipping it depends on
// the norm of the whole gradient.
func (o Optimizer) ByPieces() bool { return o.clip == 0 }

// Spends reports whether an update overwrites the gradient.
func (o Optimizer) Spends() bool {
	if s, ok := o.rule.(spender); ok && s.spends() || o.clip > 0 {
		return true
	}
	return slices.ContainsFunc(o.windows, func(w Window) bool { return w.Use == Learned && w.prepared() })
}

// prepared reports whether prepare has something to do.
func (w *Window) prepared() bool {
	return w.Use == Averaged || w.Use == Learned && (w.L1 != 0 || w.L2 != 0)
}

// prepare applies the average or the penalties of a window.
func (w *Window) prepare(p, g []float32) {
	switch {
	case w.Use == Averaged:
		average(p, g, float32(w.Momentum), float32(1-w.Momentum))
	case w.Use == Learned && (w.L1 != 0 || w.L2 != 0):
		regularize(g, p, float32(w.L1), float32(2*w.L2))
	}
}

func average(p, g []float32, momentum, rest float32) {
	g = g[:len(p)]
	for i := range p {
		p[i] = quiet(float32(momentum*p[i]) + float32(rest*g[i]))
	}
}

// regularize adds the derivative of l1·|p| + l2/2·p², that of |p| at 0 being 0.
func regularize(g, p []float32, l1, l2 float32) {
	g = g[:len(p)]
	for i, x := range p {
		d := float32(l2 * x)
		if x > 0 {
			d += l1
		} else if x < 0 {
			d -= l1
		}
		g[i] += d
	}
}

func (o Optimizer) check(params, grads []float32, slots [][]float32) {
	if len(params) != o.params || len(grads) != o.params || len(slots) != len(o.rule.slots()) {
		panic(fmt.Sprintf("optim: %d parameters, %d gradients and %d slots for an optimizer of %d and %d",
			len(params), len(grads), len(slots), o.params, len(o.rule.slots())))
	}
	for _, s := range slots {
		if len(s) != o.params {
			panic(fmt.Sprintf("optim: a slot of %d elements for %d parameters", len(s), o.params))
		}
	}
}

// clipFactor returns the factor that clips g: limit/‖g‖ if the norm of its learned windows is
// above the limit, else 1, as tf.clip_by_global_norm does. A norm of NaN clips nothing.
func (o Optimizer) clipFactor(g []float32) float32 {
	var sum float64
	for _, s := range o.learned {
		sum += kernel.SumSquares(g[s.lo:s.hi])
	}
	norm := math.Sqrt(sum)
	if !(norm > o.clip) {
		return 1
	}
	return float32(o.clip / norm)
}

// GlobalNorm returns the Euclidean norm of the whole vector. Squares of float32
// are exact in float64; square i is added to lane i mod 8, in order, and the lanes
// by a fixed tree. No gradient overflows it.
func GlobalNorm(g []float32) float64 { return math.Sqrt(kernel.SumSquares(g)) }

// of returns the elements of a vector that lie in the span.
func (s span) of(x []float32) []float32 { return x[s.lo:s.hi:s.hi] }

// quiet replaces any NaN by the one that package kernel writes. Which NaN an overflowing step
// gives depends on the processor.
func quiet(x float32) float32 {
	if x != x {
		return math.Float32frombits(0x7fc00000)
	}
	return x
}

func sqrt(x float32) float32 { return float32(math.Sqrt(float64(x))) }

// divisor is a root with epsilon, which keeps it above 0.
type divisor struct {
	epsilon float32
	under   bool // the root, as Keras has it; otherwise epsilon is added to the root
}

// divisorOf returns the form of a numerics version.
func divisorOf(version int, epsilon float64) divisor {
	return divisor{float32(epsilon), version > numerics.Released}
}

func (d divisor) of(square float32) float32 {
	if d.under {
		return sqrt(square + d.epsilon)
	}
	return sqrt(square) + d.epsilon
}

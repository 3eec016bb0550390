package optim

import (
	"fmt"
	"slices"
)

// Custom is an optimizer of another package. Its fields have yaml tags, so that a job file can set them.
type Custom interface {
	Spec
	// Rate returns the learning rate.
	Rate() Schedule
	// Slots returns the names of the vectors that the optimizer keeps beside the parameters. They start as zeros.
	Slots() []string
	// Update changes some elements of the parameters by the same elements of the mean gradient and of the slots. It gets
	// the learning rate of the step, and the number of steps before it. Each element may depend on its own values only:
	// the vectors are divided into parts, which several goroutines update. Results have to be the same bits on every
	// processor: see docs/guides/use-from-go.md.
	Update(params, grads []float32, slots [][]float32, rate float64, step uint64)
}

// builtIn has the kinds of this package, which others can't take.
var builtIn = Kinds()

// Register adds a kind of optimizer to those that jobs can name. make returns it with its defaults. It has to be called before
// jobs are read, by all programs that train together. It panics if this package has such a kind.
func Register(make func() Custom) {
	kind := make().Kind()
	if slices.Contains(builtIn, kind) || kind == "" {
		panic(fmt.Sprintf("optim: a custom optimizer can't be called %q", kind))
	}
	kinds[kind] = func() Spec { return make() }
}

// customRule is the rule of a Custom.
type customRule struct{ Custom }

func (r customRule) slots() []string { return r.Slots() }

func (r customRule) update(s span, params, grads []float32, slots [][]float32, rate float64, step uint64) {
	parts := make([][]float32, len(slots))
	for i, v := range slots {
		parts[i] = s.of(v)
	}
	r.Update(s.of(params), s.of(grads), parts, rate, step)
}

// spends reports that an update may overwrite the gradient.
func (customRule) spends() bool { return true }

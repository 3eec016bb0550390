package optim

import (
	"fmt"
	"slices"
)

// Custom is a user-defined optimizer: a pointer to a struct, whose fields are saved like those of an nn.CustomLayer.
type Custom interface {
	Spec
	// Rate returns the learning rate schedule.
	Rate() Schedule
	// Slots returns the names of the optimizer's state vectors. Each is as long as the parameters and is initialized to zeros.
	Slots() []string
	// Update updates a range of the parameters, given the same range of the mean gradient and of each state vector. rate is the
	// current learning rate, and step the number of completed steps. The update must be element-wise, because it is called
	// concurrently for different ranges. Its results must be bit-identical on every CPU: see docs/guides/use-from-go.md.
	Update(params, grads []float32, slots [][]float32, rate float64, step uint64)
}

// builtIn holds the kinds that custom optimizers must not use.
var builtIn = Kinds()

// Register makes a custom optimizer available to jobs. make returns it with its defaults. Every program that takes part in a run
// must call Register before it reads a job. It writes to a package-level registry, and is not safe to call concurrently with other
// functions of this package. It panics if the kind is empty or built in.
func Register(make func() Custom) {
	kind := make().Kind()
	if slices.Contains(builtIn, kind) || kind == "" {
		panic(fmt.Sprintf("optim: invalid name for a custom optimizer: %q is empty or built in", kind))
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

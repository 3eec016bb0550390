package optim

import (
	"maps"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Spec describes an optimizer and its numbers: a *SGD, *Adam, *AdamW, *RMSprop, *Adagrad or
// *Lamb.
type Spec interface {
	// Kind is the optimizer's name in a job file, such as "adam".
	Kind() string
	// Validate returns an error for each wrong field, joined by errors.Join.
	Validate() error
}

// kinds are the optimizers that a job file can name, with Keras' defaults. To add one, write
// a file with its Spec, which has to be a maker, and a line here; docs/guides/adding-a-layer.md says
// what else belongs to it.
var kinds = map[string]func() Spec{
	"adagrad": func() Spec { return &Adagrad{Constant(0.001), 0.1, 1e-7} },
	"adam":    func() Spec { return &Adam{Constant(0.001), 0.9, 0.999, 1e-7} },
	"adamw":   func() Spec { return &AdamW{Constant(0.001), 0.004, 0.9, 0.999, 1e-7, nil} },
	"lamb":    func() Spec { return &Lamb{Constant(0.001), 0, 0.9, 0.999, 1e-7, nil} },
	"rmsprop": func() Spec { return &RMSprop{Constant(0.001), 0.9, 0, 1e-7} },
	"sgd":     func() Spec { return &SGD{Constant(0.01), 0, false} },
}

// maker is a Spec that New knows.
type maker interface {
	// make returns the learning rate, and the rule of a numerics version for vectors with such windows.
	make(windows []Window, version int) (Schedule, rule)
}

// Kinds lists the kinds that NewSpec knows.
func Kinds() []string { return slices.Sorted(maps.Keys(kinds)) }

// NewSpec returns the spec of a kind with Keras' defaults, and whether there is such a kind.
func NewSpec(kind string) (Spec, bool) {
	make, ok := kinds[kind]
	if !ok {
		return nil, false
	}
	return make(), true
}

const maxFloat32 = math.MaxFloat32

// checkFraction wants [0, 1), in float32 too, where 1−1e-9 is 1.
func checkFraction(name string, x float64) error {
	return field.Check(x >= 0 && float32(x) < 1, name, x, "a number from 0 to below 1")
}

// checkPositive wants a number above 0 that float32 can hold.
func checkPositive(name string, x float64) error {
	return field.Check(float32(x) > 0 && float32(x) <= maxFloat32, name, x, "a number above 0")
}

// checkNotNegative wants a number of at least 0 that float32 can hold.
func checkNotNegative(name string, x float64) error {
	return field.Check(x >= 0 && float32(x) <= maxFloat32, name, x, "a number of at least 0")
}

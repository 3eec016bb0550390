package optim

import (
	"maps"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Spec describes an optimizer and its hyperparameters: a *SGD, *Adam, *AdamW, *RMSprop, *Adagrad, *Lamb or
// *WhitenedMuon.
type Spec interface {
	// Kind returns the optimizer's name in a job file, such as "adam".
	Kind() string
	// Validate returns one error per invalid field, joined by errors.Join.
	Validate() error
}

// kinds maps the optimizer names of a job file to specs with Keras' defaults. To add one, put its Spec, which must implement
// maker, in a new file and add a line here; docs/design/extending.md lists the other steps.
var kinds = map[string]func() Spec{
	"adagrad": func() Spec { return &Adagrad{Constant(0.001), 0.1, 1e-7} },
	"adam":    func() Spec { return &Adam{Constant(0.001), 0.9, 0.999, 1e-7} },
	"adamw":   func() Spec { return &AdamW{Constant(0.001), 0.004, 0.9, 0.999, 1e-7, nil} },
	"lamb":    func() Spec { return &Lamb{Constant(0.001), 0, 0.9, 0.999, 1e-7, nil} },
	"rmsprop": func() Spec { return &RMSprop{Constant(0.001), 0.9, 0, 1e-7} },
	"sgd":     func() Spec { return &SGD{Constant(0.01), 0, false} },

	"whitened_muon": func() Spec { return &WhitenedMuon{Constant(0.0015), 0.7, 0.95, 1e-12} }, // not in Keras
}

// maker is the Spec of a built-in optimizer.
type maker interface {
	// make returns the learning rate, and the rule of a numerics version for vectors with such windows.
	make(windows []Window, version int) (Schedule, rule)
}

// Kinds returns the optimizer kinds that NewSpec accepts.
func Kinds() []string { return slices.Sorted(maps.Keys(kinds)) }

// NewSpec returns a spec of the given kind with Keras' defaults, and reports whether the kind exists.
func NewSpec(kind string) (Spec, bool) {
	make, ok := kinds[kind]
	if !ok {
		return nil, false
	}
	return make(), true
}

const maxFloat32 = math.MaxFloat32

// checkFraction requires [0, 1), also in float32, where 1−1e-9 rounds to 1.
func checkFraction(name string, x float64) error {
	return field.Check(x >= 0 && float32(x) < 1, name, x, "at least 0 and less than 1")
}

// checkPositive requires a number above 0 that fits a float32.
func checkPositive(name string, x float64) error {
	return field.Check(float32(x) > 0 && float32(x) <= maxFloat32, name, x, "a number above 0")
}

// checkNotNegative requires a number of at least 0 that fits a float32.
func checkNotNegative(name string, x float64) error {
	return field.Check(x >= 0 && float32(x) <= maxFloat32, name, x, "a number of at least 0")
}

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
	"adagrad": func() Spec { return NewAdagrad(0.001) },
	"adam":    func() Spec { return NewAdam(0.001) },
	"adamw":   func() Spec { return NewAdamW(0.001) },
	"lamb":    func() Spec { return NewLamb(0.001) },
	"rmsprop": func() Spec { return NewRMSprop(0.001) },
	"sgd":     func() Spec { return NewSGD(0.01) },

	"whitened_muon": func() Spec { return NewWhitenedMuon(0.0015) }, // not in Keras
}

// NewAdagrad returns [Adagrad] with a constant learning rate and the other defaults.
// The usual rate is 0.001.
func NewAdagrad(rate float64) *Adagrad {
	return &Adagrad{LearningRate: Constant(rate), InitialAccumulatorValue: 0.1, Epsilon: 1e-7, EMA: defaultEMA}
}

// NewAdam returns [Adam] with a constant learning rate and the other defaults.
// The usual rate is 0.001.
func NewAdam(rate float64) *Adam {
	return &Adam{LearningRate: Constant(rate), Beta1: 0.9, Beta2: 0.999, Epsilon: 1e-7, EMA: defaultEMA}
}

// NewAdamW returns [AdamW] with a constant learning rate and the other defaults.
// The usual rate is 0.001.
func NewAdamW(rate float64) *AdamW {
	return &AdamW{Constant(rate), 0.004, 0.9, 0.999, 1e-7, nil, Clipping{}, defaultEMA}
}

// NewLamb returns [Lamb] with a constant learning rate and the other defaults.
// The usual rate is 0.001.
func NewLamb(rate float64) *Lamb {
	return &Lamb{LearningRate: Constant(rate), Beta1: 0.9, Beta2: 0.999, Epsilon: 1e-7, EMA: defaultEMA}
}

// NewRMSprop returns [RMSprop] with a constant learning rate and the other defaults.
// The usual rate is 0.001.
func NewRMSprop(rate float64) *RMSprop {
	return &RMSprop{LearningRate: Constant(rate), Rho: 0.9, Epsilon: 1e-7, EMA: defaultEMA}
}

// NewSGD returns [SGD] with a constant learning rate and the other defaults.
// The usual rate is 0.01.
func NewSGD(rate float64) *SGD { return &SGD{LearningRate: Constant(rate), EMA: defaultEMA} }

// NewWhitenedMuon returns [WhitenedMuon] with a constant learning rate and the other defaults.
// The usual rate is 0.0015.
func NewWhitenedMuon(rate float64) *WhitenedMuon {
	return &WhitenedMuon{Constant(rate), 0.7, 0.95, 1e-12, defaultEMA}
}

// maker is the Spec of a built-in optimizer.
type maker interface {
	// make returns the learning rate, and the rule for vectors with such windows.
	make(windows []Window, d definitions) (Schedule, rule)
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

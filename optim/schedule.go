package optim

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Schedule is the learning rate of each step. A job file has a number for a constant rate,
// or a map of the fields below.
//
//	       warm-up     decay
//	initial   ╭─────────╮
//	         ╱           ╲
//	        ╱             ╲____
//	       ╱
//	step 0 ╱  W       W+D
//
// In the W steps of the warm-up the rate rises in a straight line from initial/(W+1) to
// initial. The decay follows, of length D; s counts its steps. Where no D is given, the decay
// takes the rest of the run, so that its end is that of the last step.
type Schedule struct {
	Name         string  `yaml:"schedule" json:"schedule"`                                   // one of [Schedules]
	Initial      float64 `yaml:"initial" json:"initial"`                                     // the rate after the warm-up, above 0
	WarmupSteps  uint64  `yaml:"warmup_steps,omitempty" json:"warmup_steps,omitempty"`       // length W of the warm-up
	WarmupEpochs uint64  `yaml:"warmup_epochs,omitempty" json:"warmup_epochs,omitempty"`     // W in epochs instead
	WarmupRatio  float64 `yaml:"warmup_ratio,later,omitempty" json:"warmup_ratio,omitempty"` // W as a share of all steps of the run, in [0, 1)
	DecaySteps   uint64  `yaml:"decay_steps,omitempty" json:"decay_steps,omitempty"`         // length D of the decay
	DecayEpochs  uint64  `yaml:"decay_epochs,omitempty" json:"decay_epochs,omitempty"`       // D in epochs instead
	DecayRate    float64 `yaml:"decay_rate,omitempty" json:"decay_rate,omitempty"`           // of "step" and "exponential": the factor, in (0, 1]
	Alpha        float64 `yaml:"alpha,omitempty" json:"alpha,omitempty"`                     // of "cosine" and "linear": the share of Initial that is left at the end, in [0, 1]

	Boundaries []uint64  `yaml:"boundaries,later,omitempty" json:"boundaries,omitempty"` // of "piecewise": ascending numbers of steps
	Values     []float64 `yaml:"values,later,omitempty" json:"values,omitempty"`         // of "piecewise": the rate after each boundary
}

// Schedules lists the names that a Schedule may have.
func Schedules() []string {
	return []string{
		"constant",    // Initial
		"step",        // Initial · DecayRate^floor(s/D): falls once every D steps
		"exponential", // Initial · DecayRate^(s/D)
		"cosine",      // from Initial to Initial · Alpha along half a cosine wave of D steps
		"linear",      // from Initial to Initial · Alpha in a straight line of D steps
		"piecewise",   // Initial up to s = Boundaries[0], then Values[0] up to Boundaries[1], and so on
	}
}

// Constant returns the schedule that a plain number stands for.
func Constant(rate float64) Schedule { return Schedule{Name: "constant", Initial: rate} }

// IsConstant reports whether a plain number describes the schedule completely.
func (s Schedule) IsConstant() bool { return s.Name == "constant" && s.isPlain() }

// isPlain reports whether no field but name and initial is set.
func (s Schedule) isPlain() bool {
	return s.WarmupSteps|s.WarmupEpochs|s.DecaySteps|s.DecayEpochs == 0 && s.WarmupRatio == 0 && s.DecayRate == 0 && s.Alpha == 0 &&
		len(s.Boundaries) == 0 && len(s.Values) == 0
}

// FollowsRun reports whether the rate of a step depends on how long the run is.
func (s Schedule) FollowsRun() bool { return s.WarmupRatio > 0 || s.fillsRun() }

// fillsRun reports whether the decay takes the rest of the run.
func (s Schedule) fillsRun() bool { return s.DecaySteps|s.DecayEpochs == 0 && s.canFillRun() }

func (s Schedule) canFillRun() bool {
	return s.Name == "cosine" || s.Name == "linear" || s.Name == "exponential"
}

// ForRun returns the schedule of a run of so many steps, with lengths in steps in place of those that follow the run. A share
// of them is rounded up, as Hugging Face's Trainer does.
func (s Schedule) ForRun(steps, stepsPerEpoch uint64) Schedule {
	if s.WarmupRatio > 0 {
		s.WarmupSteps, s.WarmupRatio = uint64(math.Ceil(float64(s.WarmupRatio*float64(steps)))), 0
	}
	if warmup := s.warmup(stepsPerEpoch); s.fillsRun() {
		s.DecaySteps = max(steps, warmup+1) - warmup
	}
	return s
}

func (s Schedule) warmup(stepsPerEpoch uint64) uint64 {
	return s.WarmupSteps + s.WarmupEpochs*stepsPerEpoch
}

// At returns the learning rate of a step; steps count from 0. A schedule that follows the run has to come from ForRun.
func (s Schedule) At(step, stepsPerEpoch uint64) float64 {
	warmup := s.warmup(stepsPerEpoch)
	if step < warmup {
		return float64(s.Initial*float64(step+1)) / float64(warmup+1)
	}
	decay := s.DecaySteps + s.DecayEpochs*stepsPerEpoch
	switch s.Name {
	case "constant":
		return s.Initial
	case "step":
		return float64(s.Initial * fmath.Pow(s.DecayRate, float64((step-warmup)/decay)))
	case "exponential":
		return float64(s.Initial * fmath.Pow(s.DecayRate, float64(step-warmup)/float64(decay)))
	case "piecewise":
		return s.piece(step - warmup)
	case "cosine":
		return float64(s.Initial * cosine(s.Alpha, min(float64(step-warmup)/float64(decay), 1)))
	case "linear":
		left := 1 - min(float64(step-warmup)/float64(decay), 1)
		return float64(s.Initial * (s.Alpha + float64((1-s.Alpha)*left)))
	}
	panic(fmt.Sprintf("optim: a schedule named %q", s.Name))
}

// piece returns the rate of a piecewise schedule, step steps after the warm-up.
func (s Schedule) piece(step uint64) float64 {
	rate := s.Initial
	for i, b := range s.Boundaries {
		if step > b {
			rate = s.Values[i]
		}
	}
	return rate
}

// cosine falls from 1 at 0 to alpha at 1 (Loshchilov and Hutter, "SGDR", ICLR
// 2017, equation 5, without restarts).
func cosine(alpha, progress float64) float64 {
	wave := float64(0.5 * (1 + fmath.Cos(float64(math.Pi*progress))))
	return alpha + float64((1-alpha)*wave)
}

// validate checks the schedule as the field "learning_rate" of an optimizer.
func (s Schedule) validate() error {
	if s.IsConstant() {
		return checkPositive("learning_rate", s.Initial)
	}
	err := field.OneOf("schedule", s.Name, Schedules()...)
	if err == nil {
		err = errors.Join(checkPositive("initial", s.Initial), s.checkWarmup(), s.checkDecay(), s.checkPieces())
	}
	return field.Within("learning_rate", err)
}

func (s Schedule) checkWarmup() error {
	return errors.Join(checkLength("warmup", s.WarmupSteps, s.WarmupEpochs),
		field.Check(s.WarmupRatio >= 0 && s.WarmupRatio < 1, "warmup_ratio", s.WarmupRatio, "a share of all steps, from 0 to below 1"),
		field.Check(s.WarmupRatio == 0 || s.WarmupSteps|s.WarmupEpochs == 0, "warmup_ratio", s.WarmupRatio, "either it or warmup_steps or warmup_epochs"))
}

// checkDecay checks the fields of schedules that decay, and that others don't have them.
func (s Schedule) checkDecay() error {
	if s.Name == "constant" || s.Name == "piecewise" {
		return errors.Join(
			s.unused("decay_steps", s.DecaySteps, s.DecaySteps == 0), s.unused("decay_epochs", s.DecayEpochs, s.DecayEpochs == 0),
			s.unused("decay_rate", s.DecayRate, s.DecayRate == 0), s.unused("alpha", s.Alpha, s.Alpha == 0))
	}
	err := checkLength("decay", s.DecaySteps, s.DecayEpochs)
	if s.DecaySteps|s.DecayEpochs == 0 && !s.canFillRun() {
		err = field.Missing("decay_steps", "the length of the decay, in decay_steps or decay_epochs")
	}
	if s.Name == "cosine" || s.Name == "linear" {
		return errors.Join(err, s.unused("decay_rate", s.DecayRate, s.DecayRate == 0),
			field.Check(s.Alpha >= 0 && s.Alpha <= 1, "alpha", s.Alpha, "a number from 0 to 1"))
	}
	return errors.Join(err, s.unused("alpha", s.Alpha, s.Alpha == 0),
		field.Check(s.DecayRate > 0 && s.DecayRate <= 1, "decay_rate", s.DecayRate, "a number above 0, at most 1"))
}

func (s Schedule) checkPieces() error {
	if s.Name != "piecewise" {
		return errors.Join(s.unused("boundaries", s.Boundaries, len(s.Boundaries) == 0), s.unused("values", s.Values, len(s.Values) == 0))
	}
	if len(s.Boundaries) == 0 {
		return field.Missing("boundaries", "a list of steps such as [1000, 2000]")
	}
	ascending := slices.IsSorted(s.Boundaries) && len(slices.Compact(slices.Clone(s.Boundaries))) == len(s.Boundaries)
	err := errors.Join(
		field.Check(ascending, "boundaries", s.Boundaries, "ascending steps"),
		field.Check(len(s.Values) == len(s.Boundaries), "values", s.Values, "one for each of the %d boundaries", len(s.Boundaries)))
	for i, v := range s.Values {
		err = errors.Join(err, checkPositive(fmt.Sprintf("values[%d]", i), v))
	}
	return err
}

// unused returns an error if a field is set that the schedule doesn't have.
func (s Schedule) unused(name string, value any, ok bool) error {
	return field.Check(ok, name, value, "no %s with schedule: %s", name, s.Name)
}

// checkLength checks the fields NAME_steps and NAME_epochs, of which one may be set. With its
// limit, lengths in steps stay below 2^63, whatever the length of an epoch.
func checkLength(name string, steps, epochs uint64) error {
	const most = 1 << 31
	return errors.Join(
		field.Check(steps == 0 || epochs == 0, name+"_epochs", epochs, "either it or %s_steps", name),
		field.Check(steps <= most, name+"_steps", steps, "at most %d", most),
		field.Check(epochs <= most, name+"_epochs", epochs, "at most %d", most))
}

package optim

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Schedule specifies a learning rate schedule. In a job file, it is a number for a constant rate, or a map with the
// fields below.
//
//	       warm-up     decay
//	initial   ╭─────────╮
//	         ╱           ╲
//	        ╱             ╲____
//	       ╱
//	step 0 ╱  W       W+D
//
// A schedule starts with a warm-up of W steps, during which the learning rate increases linearly from Initial/(W+1) to
// Initial. The learning rate then decays over D steps. If D is not set, the decay lasts until the last step of the run.
// In the formulas, s is the number of steps since the end of the warm-up.
type Schedule struct {
	Name         string  `yaml:"schedule" json:"schedule"`                                   // type of the schedule, one of [Schedules]
	Initial      float64 `yaml:"initial" json:"initial"`                                     // learning rate at the end of the warm-up, above 0; the rates of "piecewise_linear" may be 0
	WarmupSteps  uint64  `yaml:"warmup_steps,omitempty" json:"warmup_steps,omitempty"`       // length W of the warm-up, in steps
	WarmupEpochs uint64  `yaml:"warmup_epochs,omitempty" json:"warmup_epochs,omitempty"`     // length of the warm-up in epochs, instead of warmup_steps
	WarmupRatio  float64 `yaml:"warmup_ratio,later,omitempty" json:"warmup_ratio,omitempty"` // length of the warm-up as a fraction of the run's steps, in [0, 1)
	DecaySteps   uint64  `yaml:"decay_steps,omitempty" json:"decay_steps,omitempty"`         // length D of the decay, in steps
	DecayEpochs  uint64  `yaml:"decay_epochs,omitempty" json:"decay_epochs,omitempty"`       // length of the decay in epochs, instead of decay_steps
	DecayRate    float64 `yaml:"decay_rate,omitempty" json:"decay_rate,omitempty"`           // for "step" and "exponential": the decay factor, in (0, 1]
	Alpha        float64 `yaml:"alpha,omitempty" json:"alpha,omitempty"`                     // for "cosine" and "linear": the final rate as a fraction of Initial, in [0, 1]

	Boundaries []uint64  `yaml:"boundaries,later,omitempty" json:"boundaries,omitempty"` // for the piecewise schedules: the steps at which the rate changes, in ascending order
	Values     []float64 `yaml:"values,later,omitempty" json:"values,omitempty"`         // for "piecewise": the rate after each boundary; for "piecewise_linear": the rate at it
}

// Schedules returns the valid names of a Schedule.
func Schedules() []string {
	return []string{
		"constant",         // Initial
		"step",             // Initial · DecayRate^floor(s/D): drops every D steps
		"exponential",      // Initial · DecayRate^(s/D)
		"cosine",           // cosine decay from Initial to Initial · Alpha over D steps
		"linear",           // linear decay from Initial to Initial · Alpha over D steps
		"piecewise",        // Initial up to s = Boundaries[0], then Values[0] up to Boundaries[1], and so on
		"piecewise_linear", // Initial at s = 0, Values[i] at s = Boundaries[i], linear between them, and constant after
	}
}

// Constant returns a schedule with a constant learning rate.
func Constant(rate float64) Schedule { return Schedule{Name: "constant", Initial: rate} }

// IsConstant reports whether the schedule is a plain constant learning rate.
func (s Schedule) IsConstant() bool { return s.Name == "constant" && s.isPlain() }

// isPlain reports whether no field but name and initial is set.
func (s Schedule) isPlain() bool {
	return s.WarmupSteps|s.WarmupEpochs|s.DecaySteps|s.DecayEpochs == 0 && s.WarmupRatio == 0 && s.DecayRate == 0 && s.Alpha == 0 &&
		len(s.Boundaries) == 0 && len(s.Values) == 0
}

// FollowsRun reports whether the schedule depends on the total number of steps in the run.
func (s Schedule) FollowsRun() bool { return s.WarmupRatio > 0 || s.fillsRun() }

// fillsRun reports whether the decay takes the rest of the run.
func (s Schedule) fillsRun() bool { return s.DecaySteps|s.DecayEpochs == 0 && s.canFillRun() }

func (s Schedule) canFillRun() bool {
	return s.Name == "cosine" || s.Name == "linear" || s.Name == "exponential"
}

// ForRun resolves the schedule for a run of the given number of steps: lengths that depend on the run are replaced by numbers of
// steps. A warm-up ratio is rounded up, as in Hugging Face's Trainer.
func (s Schedule) ForRun(steps, stepsPerEpoch uint64) Schedule {
	if s.WarmupRatio > 0 {
		s.WarmupSteps = uint64(math.Ceil(float64(s.WarmupRatio * float64(steps))))
		s.WarmupRatio = 0
	}
	warmup := s.warmup(stepsPerEpoch)
	if s.fillsRun() {
		s.DecaySteps = max(steps, warmup+1) - warmup
	}
	return s
}

func (s Schedule) warmup(stepsPerEpoch uint64) uint64 {
	return s.WarmupSteps + s.WarmupEpochs*stepsPerEpoch
}

// At returns the learning rate of a step, counted from 0. A schedule that depends on the run must be resolved by ForRun first.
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
	case "piecewise_linear":
		return s.interpolate(step - warmup)
	case "cosine":
		return float64(s.Initial * cosine(s.Alpha, min(float64(step-warmup)/float64(decay), 1)))
	case "linear":
		left := 1 - min(float64(step-warmup)/float64(decay), 1)
		return float64(s.Initial * (s.Alpha + float64((1-s.Alpha)*left)))
	}
	panic(fmt.Sprintf("optim: unknown schedule %q", s.Name))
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

// interpolate is piece for a piecewise linear schedule.
func (s Schedule) interpolate(step uint64) float64 {
	next, _ := slices.BinarySearch(s.Boundaries, step+1)
	from, rate := uint64(0), s.Initial
	if next > 0 {
		from, rate = s.Boundaries[next-1], s.Values[next-1]
	}
	if next == len(s.Boundaries) {
		return rate
	}
	progress := float64(step-from) / float64(s.Boundaries[next]-from)
	return rate + float64(progress*(s.Values[next]-rate))
}

func (s Schedule) isPiecewise() bool { return s.Name == "piecewise" || s.Name == "piecewise_linear" }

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
		err = errors.Join(s.checkRate("initial", s.Initial), s.checkWarmup(), s.checkDecay(), s.checkPieces())
	}
	return field.Within("learning_rate", err)
}

func (s Schedule) checkRate(name string, rate float64) error {
	if s.Name == "piecewise_linear" {
		return checkNotNegative(name, rate)
	}
	return checkPositive(name, rate)
}

func (s Schedule) checkWarmup() error {
	return errors.Join(checkLength("warmup", s.WarmupSteps, s.WarmupEpochs),
		field.Check(s.WarmupRatio >= 0 && s.WarmupRatio < 1, "warmup_ratio", s.WarmupRatio, "a fraction of all steps, at least 0 and less than 1"),
		field.Check(s.WarmupRatio == 0 || s.WarmupSteps|s.WarmupEpochs == 0, "warmup_ratio", s.WarmupRatio, "only one of warmup_ratio, warmup_steps and warmup_epochs"))
}

// checkDecay checks the fields of schedules that decay, and that others don't have them.
func (s Schedule) checkDecay() error {
	if s.Name == "constant" || s.isPiecewise() {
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
	if !s.isPiecewise() {
		return errors.Join(s.unused("boundaries", s.Boundaries, len(s.Boundaries) == 0), s.unused("values", s.Values, len(s.Values) == 0))
	}
	if len(s.Boundaries) == 0 {
		return field.Missing("boundaries", "a list of steps such as [1000, 2000]")
	}
	ascending := slices.IsSorted(s.Boundaries) && len(slices.Compact(slices.Clone(s.Boundaries))) == len(s.Boundaries)
	err := errors.Join(
		field.Check(ascending, "boundaries", s.Boundaries, "steps in ascending order"),
		field.Check(s.Name == "piecewise" || s.Boundaries[0] > 0, "boundaries[0]", 0, "a step above 0"),
		field.Check(len(s.Values) == len(s.Boundaries), "values", s.Values, "one for each of the %d boundaries", len(s.Boundaries)))
	for i, v := range s.Values {
		err = errors.Join(err, s.checkRate(fmt.Sprintf("values[%d]", i), v))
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
		field.Check(steps == 0 || epochs == 0, name+"_epochs", epochs, "only one of %s_steps and %[1]s_epochs", name),
		field.Check(steps <= most, name+"_steps", steps, "at most %d", most),
		field.Check(epochs <= most, name+"_epochs", epochs, "at most %d", most))
}

package optim

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// EMA holds the fields of every built-in optimizer for an exponential moving average of the weights. After update
// t = 1, 2, ...
//
//	average += max(1 − ema_momentum, 9/(t+9))·(weights − average)
//
// The second term is the warm-up of TensorFlow's ExponentialMovingAverage, with which a short run does not keep its
// initial weights. The average has no effect on the updates, and covers only the [Learned] windows.
//
// A constructor such as [NewAdam] sets EMAMomentum to 0.99. A struct literal with UseEMA must set it itself.
type EMA struct {
	// Whether to keep an exponential moving average of the weights, which is then validated and saved as the model.
	UseEMA bool `yaml:"use_ema,later,omitempty" json:"use_ema,omitempty"`
	// The momentum of that average, above 0 and less than 1.
	EMAMomentum EMAMomentum `yaml:"ema_momentum,later,later=0.99,omitempty,omitempty=0.99" json:"ema_momentum,omitzero"`
}

// EMAMomentum is the momentum of a moving average of the weights.
type EMAMomentum float64

// IsZero reports whether JSON omits the momentum, because it is unset or the default. A custom optimizer may have a
// built-in one as a field, whose JSON is then part of the run fingerprint.
func (m EMAMomentum) IsZero() bool { return m == 0 || m == defaultEMA.EMAMomentum }

// defaultEMA has Keras' defaults.
var defaultEMA = EMA{EMAMomentum: 0.99}

// emaSlot is the name of the average in the optimizer state.
const emaSlot = "ema"

// averaging is a spec that embeds EMA.
type averaging interface{ ema() EMA }

func (e EMA) ema() EMA { return e }

func (e EMA) validate() error {
	omitted := !e.UseEMA && e.EMAMomentum == 0 // as in a struct literal
	inRange := e.EMAMomentum > 0 && float32(e.EMAMomentum) < 1
	return field.Check(omitted || inRange, "ema_momentum", float64(e.EMAMomentum), "above 0 and less than 1")
}

// UsesEMA reports whether the optimizer keeps a moving average of the weights: see [EMA]. That is the last of its
// [Optimizer.Slots], and step 0 starts it from the initial weights.
func (o Optimizer) UsesEMA() bool { return o.ema.UseEMA }

// Average moves an average towards the weights, as that many steps from first on would if each ended with these
// weights. It overwrites scratch. An update calls it itself, so only a loop that changes the weights in another way
// needs it.
func (o Optimizer) Average(average, weights, scratch []float32, first, steps uint64) {
	rate := 0.0
	for t := first + 1; t <= first+steps; t++ {
		rate += float64((1 - rate) * max(1-float64(o.ema.EMAMomentum), 9/float64(t+9)))
	}
	kernel.Blend(scratch, weights, average, 1, -1) // so that the average of a constant weight does not drift
	kernel.Blend(average, average, scratch, 1, float32(rate))
}

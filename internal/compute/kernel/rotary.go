package kernel

import (
	"cmp"
	"math"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// RotaryScaling lowers the frequencies of rotary position embeddings. The zero value changes none. See nn.RotaryScaling.
type RotaryScaling struct {
	Factor, LowFrequencyFactor, HighFrequencyFactor float64
	OriginalLength                                  int
	YarnAttention                                   float64
}

// frequency returns the scaled frequency of pair i, in radians per timestep.
func (s RotaryScaling) frequency(i, dim int, wavelength float64) float64 {
	f := fmath.Pow(wavelength, -float64(2*i)/float64(dim))
	if s.Factor == 0 {
		return f
	}
	kept := 0.0
	if s.YarnAttention > 0 && wavelength > 1 { // YaRN interpolates by the index of a pair, and Llama 3 by its number of turns
		pair := func(turns float64) float64 {
			return float64(dim) * fmath.Log(float64(s.OriginalLength)/(2*math.Pi*turns)) / (2 * fmath.Log(wavelength))
		}
		first, last := max(math.Floor(pair(s.HighFrequencyFactor)), 0), min(math.Ceil(pair(s.LowFrequencyFactor)), float64(dim-1))
		kept = 1 - min(max((float64(i)-first)/cmp.Or(last-first, 1), 0), 1)
	} else if s.OriginalLength > 0 {
		turns := float64(float64(s.OriginalLength)*f) / (2 * math.Pi)
		kept = min(max((turns-s.LowFrequencyFactor)/(s.HighFrequencyFactor-s.LowFrequencyFactor), 0), 1)
	}
	return float64((1-kept)*f)/s.Factor + float64(kept*f)
}

// Table sets the angles of rotary position embeddings (Su et al. 2021) for vectors of dim elements, dim even: for position t
// and i below dim/2,
//
//	turns[t,i], turns[t,dim/2+i] = cos(t*f), sin(t*f)    with f = wavelength^(-2i/dim), scaled by s
//
// YaRN multiplies both by its attention factor.
func (s RotaryScaling) Table(turns []float32, dim int, wavelength float64) {
	half, length := dim/2, cmp.Or(s.YarnAttention, 1)
	for i := range half {
		f := s.frequency(i, dim, wavelength)
		for t := 0; t*dim < len(turns); t++ {
			angle := float64(float64(t) * f)
			turns[t*dim+i] = float32(length * fmath.Cos(angle))
			turns[t*dim+half+i] = float32(length * fmath.Sin(angle))
		}
	}
}

// SineTable sets the vectors of sinusoidal position encodings (Vaswani et al. 2017), of dim elements each: for position t
//
//	table[t,i] = sin(t*f) for even i, cos(t*f) for odd i    with f = wavelength^(-(i&^1)/dim)
func SineTable(table []float32, dim int, wavelength float64) {
	for i := range dim {
		f := fmath.Pow(wavelength, -float64(i&^1)/float64(dim))
		for t := 0; t*dim < len(table); t++ {
			angle := float64(float64(t) * f)
			if i%2 == 0 {
				table[t*dim+i] = float32(fmath.Sin(angle))
			} else {
				table[t*dim+i] = float32(fmath.Cos(angle))
			}
		}
	}
}

// Rotate rotates the vectors of some heads in each of n timesteps by the angles of its position:
//
//	x[i], x[dim/2+i] = x[i]*cos - x[dim/2+i]*sin, x[dim/2+i]*cos + x[i]*sin
//
// If reverse is set it applies the inverse rotation, which is also the gradient.
func Rotate(x Steps, turns []float32, n, heads, dim int, reverse bool) {
	if x.X == nil {
		return
	}
	const ahead = 4 // timesteps, which lie too far apart for the hardware prefetcher
	half := dim / 2
	for t := range n {
		cos, sin := turns[t*dim:][:half], turns[t*dim+half:][:half]
		PrefetchNow(bytesOf(x.from(min(t+ahead, n-1), 0)[:heads*dim]))
		for h := range heads {
			lower, upper := x.from(t, h*dim)[:half], x.from(t, h*dim+half)[:half]
			if reverse {
				lower, upper = upper, lower
			}
			rotaryKernel.run(lower, upper, cos, sin)
		}
	}
}

// Rotate is the function [Rotate], with the help of idle threads.
func (s *Scratch) Rotate(x Steps, turns []float32, n, heads, dim int, reverse bool) {
	type call struct {
		x          Steps
		turns      []float32
		heads, dim int
		reverse    bool
	}
	if x.X == nil {
		return
	}
	Share(s, s.Dynamic(2*PassCost(n*heads*dim)), n, call{x, turns, heads, dim, reverse}, func(c call, _ *Scratch, lo, hi int) {
		Rotate(c.x.After(lo), c.turns[lo*c.dim:], hi-lo, c.heads, c.dim, c.reverse)
	})
}

var rotaryKernel = define("rotary", rotaryGeneric)

// rotaryGeneric rotates each point (x, y) by its angle.
func rotaryGeneric(x, y, cos, sin []float32) {
	for i, a := range x {
		b := y[i]
		x[i] = quiet32(float32(a*cos[i]) - float32(b*sin[i]))
		y[i] = quiet32(float32(b*cos[i]) + float32(a*sin[i]))
	}
}

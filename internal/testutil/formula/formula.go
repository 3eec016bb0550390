// Package formula holds textbook float64 implementations of elementwise functions. Tests use them as the reference for kernels and layers.
package formula

import "math"

// Functions maps the names of kernels and activations to their reference implementations.
var Functions = map[string]func(x float64) float64{
	"elu": func(x float64) float64 { return max(x, 0) + math.Expm1(min(x, 0)) },
	"exp": math.Exp,
	"gelu": func(x float64) float64 {
		return limited(x, x*math.Erfc(-x/math.Sqrt2)/2)
	},
	"gelu_tanh": func(x float64) float64 {
		return limited(x, x/(1+math.Exp(-2*math.Sqrt(2/math.Pi)*(x+0.044715*x*x*x))))
	},
	"exponential":  math.Exp,
	"hard_sigmoid": hardSigmoid,
	"hard_swish":   func(x float64) float64 { return limited(x, x*hardSigmoid(x)) },
	"leaky_relu":   func(x float64) float64 { return max(x, 0.2*x) },
	"linear":       func(x float64) float64 { return x },
	"log":          math.Log,
	"relu":         func(x float64) float64 { return max(x, 0) },
	"relu6":        func(x float64) float64 { return min(max(x, 0), 6) },
	"sigmoid":      func(x float64) float64 { return 1 / (1 + math.Exp(-x)) },
	"soft_clip":    softClip,
	"softplus":     func(x float64) float64 { return max(x, 0) + math.Log1p(math.Exp(-math.Abs(x))) },
	"swish":        func(x float64) float64 { return limited(x, x/(1+math.Exp(-x))) },
	"tanh":         math.Tanh,
}

// softClip is the sine of the angle whose tangent is x/3, times 3.
func softClip(x float64) float64 { return 3 * math.Sin(math.Atan(x/3)) }

// hardSigmoid is a line from 0 at -3 to 1 at 3.
func hardSigmoid(x float64) float64 { return min(max(x+3, 0), 6) / 6 }

// limited returns y, or max(x, 0) if x is infinite, where y would be infinity times 0.
func limited(x, y float64) float64 {
	if math.IsInf(x, 0) {
		return max(x, 0)
	}
	return y
}

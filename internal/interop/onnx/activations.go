package onnx

import "math"

// activations maps each activation function of package nn to its ONNX operators.
var activations = map[string]func(g *graph, x string) string{
	"elu":          func(g *graph, x string) string { return g.on("Elu", x) },
	"exponential":  func(g *graph, x string) string { return g.on("Exp", x) },
	"gelu":         gelu,
	"gelu_tanh":    geluTanh,
	"hard_sigmoid": hardSigmoid,
	"hard_swish":   func(g *graph, x string) string { return g.on("Mul", x, hardSigmoid(g, x)) },
	"leaky_relu":   func(g *graph, x string) string { return g.node("LeakyRelu", []string{x}, number("alpha", 0.2)) },
	"linear":       func(_ *graph, x string) string { return x },
	"relu":         func(g *graph, x string) string { return g.on("Relu", x) },
	"relu6":        func(g *graph, x string) string { return g.on("Clip", x, g.scalar(0), g.scalar(6)) },
	"sigmoid":      func(g *graph, x string) string { return g.on("Sigmoid", x) },
	"soft_clip":    softClip,
	"softmax":      func(g *graph, x string) string { return g.node("Softmax", []string{x}, integer("axis", -1)) },
	"softplus":     func(g *graph, x string) string { return g.on("Softplus", x) },
	"swish":        func(g *graph, x string) string { return g.on("Mul", x, g.on("Sigmoid", x)) },
	"tanh":         func(g *graph, x string) string { return g.on("Tanh", x) },
}

// hardSigmoid is x/6 + 1/2, clipped to [0, 1].
func hardSigmoid(g *graph, x string) string {
	return g.node("HardSigmoid", []string{x}, number("alpha", 1.0/6), number("beta", 0.5))
}

// softClip is 3x/√(x² + 9). Beyond the bounds of its Clip, the result is ±3 already, and the square could overflow.
func softClip(g *graph, x string) string {
	x = g.on("Clip", x, g.scalar(-1e9), g.scalar(1e9))
	return g.on("Div", g.on("Mul", x, g.scalar(3)), g.on("Sqrt", g.on("Add", g.on("Mul", x, x), g.scalar(9))))
}

// gelu is x·Φ(x) = x/2·(1 + erf(x/√2)). The Gelu operator is too new for most runtimes.
func gelu(g *graph, x string) string {
	phi := g.on("Add", g.on("Erf", g.on("Div", x, g.scalar(math.Sqrt2))), g.scalar(1))
	return g.on("Mul", g.on("Mul", x, phi), g.scalar(0.5))
}

// geluTanh is x/2·(1 + tanh(√(2/π)·(x + 0.044715·x³))), written with a sigmoid.
func geluTanh(g *graph, x string) string {
	slope := g.on("Add", g.on("Mul", g.on("Mul", x, x), g.scalar(0.0713548163)), g.scalar(1.5957691216))
	return g.on("Mul", x, g.on("Sigmoid", g.on("Mul", x, slope)))
}

// activate applies an activation function.
func (g *graph) activate(v *value, function string) *value {
	switch function {
	case "linear":
		return v
	case "softmax": // over the channels
		return &value{shape: v.shape, last: activations[function](g, g.asLast(v)), mask: v.mask}
	}
	return g.each(v, func(x string) string { return activations[function](g, x) })
}

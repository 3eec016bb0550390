package kernel

import "math"

var (
	momentumKernel     = define("momentum", momentumGeneric)
	nesterovKernel     = define("nesterov", nesterovGeneric)
	rmspropKernel      = define("rmsprop", rmspropGeneric)
	rmspropUnderKernel = define("rmspropUnder", rmspropUnderGeneric)
	adagradKernel      = define("adagrad", adagradGeneric)
)

// Momentum makes one step of gradient descent with momentum (Sutskever et al. 2013,
// in PyTorch's form) on the parameters p, with the velocity v:
//
//	for i := range p {
//		v[i] = momentum*v[i] + g[i]
//		p[i] = p[i] - lr*v[i]                    // or, if nesterov,
//		p[i] = p[i] - lr*(g[i] + momentum*v[i])
//	}
//
// Every operation is rounded to float32, none is fused.
func Momentum(p, g, v []float32, lr, momentum float32, nesterov bool) {
	same("Momentum: g", len(g), len(p))
	same("Momentum: v", len(v), len(p))
	step := momentumKernel.run
	if nesterov {
		step = nesterovKernel.run
	}
	for lo, hi := piece(0, len(g)); lo < hi; lo, hi = piece(hi, len(g)) {
		step(p[lo:hi], g[lo:hi], v[lo:hi], lr, momentum)
	}
}

// RMSprop makes one step of RMSprop (Hinton, lecture 6e, 2012) on the parameters p, with the
// mean square v:
//
//	rest := 1-rho
//	for i := range p {
//		v[i] = rho*v[i] + rest*(g[i]*g[i])
//		p[i] = p[i] - lr*(g[i]/(sqrt(v[i])+eps))   // PyTorch's form or, if under, Keras':
//		p[i] = p[i] - lr*(g[i]/sqrt(v[i]+eps))
//	}
//
// Every operation is rounded to float32, none is fused.
func RMSprop(p, g, v []float32, lr, rho, eps float32, under bool) {
	same("RMSprop: g", len(g), len(p))
	same("RMSprop: v", len(v), len(p))
	step := rmspropKernel.run
	if under {
		step = rmspropUnderKernel.run
	}
	for lo, hi := piece(0, len(g)); lo < hi; lo, hi = piece(hi, len(g)) {
		step(p[lo:hi], g[lo:hi], v[lo:hi], lr, rho, 1-rho, eps)
	}
}

// Adagrad makes one step of Adagrad (Duchi, Hazan and Singer 2011) on the parameters p, with the accumulator a:
//
//	for i := range p {
//		a[i] = a[i] + g[i]*g[i]
//		p[i] = p[i] - lr*(g[i]/sqrt((a[i]+initial)+eps))
//	}
//
// Every operation is rounded to float32, none is fused.
func Adagrad(p, g, a []float32, lr, initial, eps float32) {
	same("Adagrad: g", len(g), len(p))
	same("Adagrad: a", len(a), len(p))
	for lo, hi := piece(0, len(g)); lo < hi; lo, hi = piece(hi, len(g)) {
		adagradKernel.run(p[lo:hi], g[lo:hi], a[lo:hi], lr, initial, eps)
	}
}

func adagradGeneric(p, g, a []float32, lr, initial, eps float32) {
	for i, gi := range g {
		ai := a[i] + float32(gi*gi)
		root := float32(math.Sqrt(float64(ai + initial + eps)))
		p[i] = quiet32(p[i] - float32(lr*(gi/root)))
		a[i] = quiet32(ai)
	}
}

func momentumGeneric(p, g, v []float32, lr, momentum float32) {
	for i, gi := range g {
		v[i] = quiet32(float32(momentum*v[i]) + gi)
		p[i] = quiet32(p[i] - float32(lr*v[i]))
	}
}

func nesterovGeneric(p, g, v []float32, lr, momentum float32) {
	for i, gi := range g {
		v[i] = quiet32(float32(momentum*v[i]) + gi)
		p[i] = quiet32(p[i] - float32(lr*(gi+float32(momentum*v[i]))))
	}
}

func rmspropGeneric(p, g, v []float32, lr, rho, rest, eps float32) {
	for i, gi := range g {
		vi := float32(rho*v[i]) + float32(rest*float32(gi*gi))
		root := float32(math.Sqrt(float64(vi))) + eps
		p[i] = quiet32(p[i] - float32(lr*(gi/root)))
		v[i] = quiet32(vi)
	}
}

func rmspropUnderGeneric(p, g, v []float32, lr, rho, rest, eps float32) {
	for i, gi := range g {
		vi := float32(rho*v[i]) + float32(rest*float32(gi*gi))
		root := float32(math.Sqrt(float64(vi + eps)))
		p[i] = quiet32(p[i] - float32(lr*(gi/root)))
		v[i] = quiet32(vi)
	}
}

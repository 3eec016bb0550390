package kernel

import (
	"math"
	"testing"
)

func TestUpdatesAreTheirLoops(t *testing.T) {
	const lr, mu, eps = 1e-2, 0.9, 1e-7
	for _, f := range []struct {
		name string
		fast func(p, g, v []float32)
		slow func(p, g, v *float32)
	}{
		{"Momentum", func(p, g, v []float32) { Momentum(p, g, v, lr, mu, false) }, func(p, g, v *float32) {
			kept := float32(mu * *v)
			*v = kept + *g
			step := float32(lr * *v)
			*p -= step
		}},
		{"Nesterov", func(p, g, v []float32) { Momentum(p, g, v, lr, mu, true) }, func(p, g, v *float32) {
			kept := float32(mu * *v)
			*v = kept + *g
			ahead := float32(mu * *v)
			step := float32(lr * float32(*g+ahead))
			*p -= step
		}},
		{"RMSprop", func(p, g, v []float32) { RMSprop(p, g, v, lr, mu, eps, false) }, func(p, g, v *float32) {
			rho := float32(mu)
			square, kept := float32(*g**g), float32(rho**v)
			grown := float32((1 - rho) * square)
			*v = kept + grown
			root := float32(math.Sqrt(float64(*v)))
			step := float32(lr * (*g / (root + eps)))
			*p -= step
		}},
		{"RMSprop, epsilon under the root", func(p, g, v []float32) { RMSprop(p, g, v, lr, mu, eps, true) }, func(p, g, v *float32) {
			rho := float32(mu)
			square, kept := float32(*g**g), float32(rho**v)
			grown := float32((1 - rho) * square)
			*v = kept + grown
			under := float32(*v + eps)
			step := float32(lr * (*g / float32(math.Sqrt(float64(under)))))
			*p -= step
		}},
		{"Adagrad", func(p, g, a []float32) { Adagrad(p, g, a, lr, mu, eps) }, func(p, g, a *float32) {
			*a += float32(*g * *g)
			under := float32(*a+mu) + eps
			step := float32(lr * (*g / float32(math.Sqrt(float64(under)))))
			*p -= step
		}},
	} {
		t.Run(f.name, func(t *testing.T) {
			each(t, func(t *testing.T) {
				src := source(19)
				for _, n := range lengths() {
					old := [][]float32{src.nasty(n, n%2 == 0), src.nasty(n, n%2 == 0), src.nasty(n, n%2 == 0)}
					expectAll(t, f.name, old, func(x [][]float32) { f.fast(x[0], x[1], x[2]) }, func(x [][]float32) {
						for i := range n {
							f.slow(&x[0][i], &x[1][i], &x[2][i])
							x[0][i], x[2][i] = quiet32(x[0][i]), quiet32(x[2][i])
						}
					})
				}
			})
		})
	}
}

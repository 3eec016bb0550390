package kernel

import "github.com/dlnode/dlnode/internal/compute/fmath"

var (
	swish32Kernel     = define("swish32", swish32Generic)
	swish32GradKernel = define("swish32Grad", swish32GradGeneric)
)

// Swish32 is [Swish] in float32, with the sigmoid of gate.go. Its error is below 2^-22 of the result, or 2^-118. dst may be x.
func Swish32(dst, x []float32) { apply(swish32Kernel, dst, x) }

// Swish32Grad is [SwishGrad] with an error of less than 2^-19·dy. dx may be dy.
func Swish32Grad(dx, dy, x []float32) { apply2(swish32GradKernel, dx, dy, x) }

// The limits keep an infinite x from being multiplied by 0.

func swish32Generic(dst, x []float32) {
	for i, e := range x {
		dst[i] = quiet32(float32(max(e, -sigmoidLimit) * sigmoidGate(e)))
	}
}

func swish32GradGeneric(dx, dy, x []float32) {
	for i, e := range x {
		s := sigmoidGate(e)
		slope := float32(s * fmath.FMA32(min(max(e, -sigmoidLimit), sigmoidLimit), 1-s, 1))
		dx[i] = quiet32(float32(dy[i] * slope))
	}
}

package fast

import (
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

type layout = strided.Layout

// firstAxes returns 0, 1, ..., n-1.
func firstAxes(n int) []int { return program.OtherAxes(n) }

func product(factors []int) int { return program.Shape{Dims: factors}.Len() }

func ceilDiv(a, b int) int { return (a + b - 1) / b }

func roundUp(n, unit int) int { return ceilDiv(n, unit) * unit }

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

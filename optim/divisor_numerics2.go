package optim

import "github.com/dlnode/dlnode/internal/compute/numerics"

// divisor is the denominator of RMSprop and Adagrad. Only numerics version 2 needs a choice here: it adds epsilon to the square
// root.
type divisor struct {
	epsilon float32
	under   bool // epsilon is under the square root, as in Keras
}

// divisorOf returns the divisor of a numerics version, as [OfVersion] takes it.
func divisorOf(version int, epsilon float64) divisor {
	return divisor{float32(epsilon), !numerics.EpsilonAfterRoot.In(max(version, numerics.Oldest))}
}

func (d divisor) of(square float32) float32 {
	if d.under {
		return sqrt(square + d.epsilon)
	}
	return sqrt(square) + d.epsilon
}

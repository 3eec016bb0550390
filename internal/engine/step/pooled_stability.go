package step

import (
	"cmp"
	"math"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
)

// A step that is too long for the curvature of the loss is followed by a larger gradient that points back. Pooled
// layers take that as a sign to lower a limit of the factor of their rate.
//
// A program has the same rule in its traced step, since only that knows its optimizers and their gradients, which may
// stay on a device. python/dlnode/_run/_stability.py explains the rule and its constants, and a test of the Keras
// client compares the two.
const (
	stabilitySample  = 1024 // elements of the gradient
	stabilityTensors = 16   // from which they come
	stabilityDecay   = 0.9
	formingUpdates   = 10 // of an optimizer, in which the averages form
	mostSquareGrowth = 4
	mostLimitCut     = 2
	limitRecovery    = 1.002

	mostSign       = 1.5
	trendWeight    = 0.2
	varianceWeight = 0.005
	loneSign       = 6 // standard deviations
	repeatedSign   = 1.5
)

// stabilityName is that of the tensor in a checkpoint, and in a weights file with weights.optimizer_step.
const stabilityName = "optimizer/pooled_stability"

// stability is the memory of the rule, and a part of the optimizer state. It begins as zeros, and is nil in a task
// without a limit.
type stability []float32

// Its elements.
const (
	limitAt      = iota // 0 if there is no limit yet
	usualAt             // the moving average of the sample's squared norm
	trendAt             // the moving average of the signs
	varianceAt          // that of their squared distance from it
	recentAt            // and all further ones: the moving sum of the samples
	stabilityLen = recentAt + stabilitySample
)

func (m stability) tensors() []checkpoint.Tensor {
	if m == nil {
		return nil
	}
	return []checkpoint.Tensor{{Name: stabilityName, Shape: []int{len(m)}, Data: m}}
}

// isStability recognizes the only tensor of the optimizer state that the start of a run may lack.
func isStability(x checkpoint.Tensor) bool { return x.Name == stabilityName }

// limit returns that of a factor which never exceeds most.
func (m stability) limit(most float64) float64 {
	if m == nil || !(m[limitAt] > 0) {
		return most
	}
	return min(float64(m[limitAt]), most)
}

// remember adds some elements of a finite gradient. done counts the earlier updates of the optimizer, and factor is
// that of its warm-up. Products are converted explicitly, so that no compiler fuses them with a sum.
func (m stability) remember(gradient []float32, sample []int, done uint64, factor, most float64) {
	recent := m[recentAt:]
	var square, recentSquare, against float64
	for i, at := range sample {
		g, r := float64(gradient[at]), float64(recent[i])
		square += float64(g * g)
		recentSquare += float64(r * r)
		against -= float64(g * r)
	}
	if !(square <= math.MaxFloat32) {
		return
	}
	usual := square
	if m[usualAt] > 0 {
		usual = float64(m[usualAt])
	}

	sign := 0.0
	if unit := math.Sqrt(usual * recentSquare); unit > 0 {
		sign = against / unit
	}
	limit := m.limit(most)
	if exceedsNoise := m.addSign(sign); sign > 1 && exceedsNoise && done >= formingUpdates {
		limit = min(limit, factor) / min(sign, mostLimitCut)
	} else {
		limit *= limitRecovery
	}

	m[limitAt] = float32(max(1, min(limit, most)))
	m[usualAt] = averaged(usual, min(square, mostSquareGrowth*usual), 1-stabilityDecay)
	for i, at := range sample {
		recent[i] = float32(stabilityDecay*recent[i]) + gradient[at]
	}
}

// addSign reports whether a sign, or the trend that it continues, is more than the noise of the earlier ones explains.
func (m stability) addSign(sign float64) (exceedsNoise bool) {
	trend, variance := float64(m[trendAt]), float64(m[varianceAt])
	bounded, deviation := min(max(sign, -mostSign), mostSign), math.Sqrt(variance)
	m[trendAt] = averaged(trend, bounded, trendWeight)
	m[varianceAt] = averaged(variance, float64((bounded-trend)*(bounded-trend)), varianceWeight)
	return sign > loneSign*deviation || float64(m[trendAt]) > repeatedSign*deviation
}

// averaged returns a moving average after a value.
func averaged(average, x, weight float64) float32 {
	return float32(average + float64(weight*(x-average)))
}

// sampleOf returns at most stabilitySample elements of some tensors, which are of all sizes. The distance within a
// tensor has no divisor in common with its size, and so meets all rows and columns.
func sampleOf(tensors []exact.Window) (elements []int) {
	size := func(w exact.Window) int { return w.Hi - w.Lo }
	bySize := slices.DeleteFunc(slices.Clone(tensors), func(w exact.Window) bool { return size(w) == 0 })
	slices.SortStableFunc(bySize, func(a, b exact.Window) int { return cmp.Compare(size(a), size(b)) })
	count := min(len(bySize), stabilityTensors)
	for place := range count {
		w, share := bySize[(2*place+1)*len(bySize)/(2*count)], stabilitySample/count
		stride := (size(w) + share - 1) / share
		for greatestDivisor(stride, size(w)) > 1 {
			stride++
		}
		for at := w.Lo; at < w.Hi; at += stride {
			elements = append(elements, at)
		}
	}
	return elements
}

func greatestDivisor(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

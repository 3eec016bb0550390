package nn

import (
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// lossKind is an entry of losses.
type lossKind struct {
	// activation is the one that the model must end with: the loss is computed from its
	// input, the logits, and so is the gradient. "" for a loss that is computed from the
	// output of any model.
	activation string
	labels     LabelKind
	// make returns the loss for a workspace, whose last operation is end. smoothing is
	// Spec.LabelSmoothing, for a loss with an activation. It is nil for the losses of a siamese model.
	make func(end op, smoothing float64) loss
}

// fused reports whether the loss includes the model's last activation.
func (k lossKind) fused() bool { return k.activation != "" }

// padding is the label of a timestep that losses and metrics ignore.
const padding = -1

// loss computes the loss of one sample of the workspace's last forward pass: p is its output, y its label.
type loss interface {
	// value returns the sample's loss. Its order of operations is fixed.
	value(i int, p, y []float32) float64
	// gradient writes the derivative of value. It is with respect to the logits if the loss is fused with the last activation, which
	// backward then skips, and with respect to p otherwise.
	gradient(i int, p, y, d []float32)
}

// Penalty returns the regularization loss, Σ L1·Σ|w| + L2·Σw² over the trainable tensors. As in Keras, it is included in the
// reported training and validation losses. It depends only on the parameters: each |w| and w² is exact in float64, and they are
// summed in a fixed order.
func (m *Model) Penalty(params []float32) float64 {
	var sum float64
	for _, t := range m.tensors {
		r := t.Regularizer
		if t.Use != Weight || r == (Regularizer{}) {
			continue
		}
		absolutes, squares := norms(t.of(params))
		if r.L1 != 0 {
			sum += float64(r.L1 * absolutes)
		}
		if r.L2 != 0 {
			sum += float64(r.L2 * squares)
		}
	}
	return sum
}

// norms returns Σ|x| and Σx². Each is the sum of four: element i is added to number i mod
// 4, except for the last len(x) mod 4 elements, which are all added to the first.
func norms(x []float32) (absolutes, squares float64) {
	var a, s [4]float64
	for ; len(x) >= 4; x = x[4:] {
		for k, v := range x[:4] {
			a[k] += math.Abs(float64(v))
			s[k] += float64(float64(v) * float64(v))
		}
	}
	for _, v := range x {
		a[0] += math.Abs(float64(v))
		s[0] += float64(float64(v) * float64(v))
	}
	return (a[0] + a[1]) + (a[2] + a[3]), (s[0] + s[1]) + (s[2] + s[3])
}

// sparseCrossEntropy is -log p_c for the class index c = y[0], from logits z:
// log Σ_j exp(z_j - max z) + max z - z_c. With label smoothing s, z_c becomes
// (1-s)·z_c + s·(mean of z). If y has a class for each step, it is the mean over the steps.
type sparseCrossEntropy struct {
	end       *softmax
	smoothing float64
}

func newSparseCrossEntropy(end op, smoothing float64) loss {
	return &sparseCrossEntropy{end.(*softmax), smoothing}
}

func (l *sparseCrossEntropy) value(i int, _, y []float32) float64 {
	if len(y) == 1 && y[0] != padding {
		return l.ofStep(i, classOf(y))
	}
	var sum float64
	for t := range y {
		if y[t] != padding {
			sum += l.ofStep(i*len(y)+t, classOf(y[t:]))
		}
	}
	return quotient(sum, float64(countedSteps(y)))
}

// ofStep is the loss of row i of the logits.
func (l *sparseCrossEntropy) ofStep(i, class int) float64 {
	z := l.end.logits(i)
	if l.smoothing == 0 {
		return l.end.logSum(i) - float64(z[class])
	}
	var sum float64
	for _, v := range z {
		sum += float64(v)
	}
	return l.end.logSum(i) - (float64((1-l.smoothing)*float64(z[class])) + float64(l.smoothing*(sum/float64(len(z)))))
}

func (l *sparseCrossEntropy) gradient(_ int, p, y, d []float32) {
	if len(y) == 1 && y[0] != padding {
		copy(d, p)
		l.toGradient(classOf(y), d)
		return
	}
	units, share := len(p)/len(y), 1/float32(countedSteps(y))
	for t := range y {
		step := row(d, t, units)
		if y[t] == padding {
			clear(step)
			continue
		}
		l.stepGradient(classOf(y[t:]), share, row(p, t, units), step)
	}
}

// stepGradient writes the gradient of a step that has a share in its sample's loss.
func (l *sparseCrossEntropy) stepGradient(class int, share float32, p, d []float32) {
	if l.smoothing == 0 {
		kernel.Scale(d, p, share)
		d[class] = float32((p[class] - 1) * share)
		return
	}
	copy(d, p)
	l.toGradient(class, d)
	kernel.Scale(d, d, share)
}

// toGradient turns the probabilities of a step into the gradient of its loss.
func (l *sparseCrossEntropy) toGradient(class int, d []float32) {
	if l.smoothing == 0 {
		d[class] -= 1
		return
	}
	each := float32(l.smoothing / float64(len(d)))
	for j := range d {
		d[j] -= each
	}
	d[class] -= float32(1 - l.smoothing)
}

// logSum is log Σ_j exp(z_j) of row i, which is a sample or one of its steps.
func (s *softmax) logSum(i int) float64 {
	return fmath.Log(float64(s.sum[i])) + float64(s.max[i])
}

// logits are the inputs of row i.
func (s *softmax) logits(i int) []float32 { return row(s.x, i, s.width) }

// classOf is the class index of a label that CheckTarget has accepted.
func classOf(y []float32) int { return int(y[0]) }

// countedSteps is the number of steps with a label.
func countedSteps(y []float32) (n int) {
	for _, c := range y {
		if c != padding {
			n++
		}
	}
	return n
}

// crossEntropy is -Σ_j y_j·log p_j for a distribution y over the classes.
type crossEntropy struct {
	end       *softmax
	smoothing float64
}

func newCrossEntropy(end op, smoothing float64) loss {
	return &crossEntropy{end.(*softmax), smoothing}
}

func (l *crossEntropy) value(i int, _, y []float32) float64 {
	lse, z := l.end.logSum(i), l.end.logits(i)
	var sum float64
	for j, v := range y {
		sum += float64(smoothed(v, l.smoothing, len(y)) * (lse - float64(z[j])))
	}
	return sum
}

// smoothed returns a label's value after label smoothing by s over n classes.
func smoothed(v float32, s float64, n int) float64 {
	if s == 0 {
		return float64(v)
	}
	return float64(float64(v)*(1-s)) + float64(s/float64(n))
}

// gradient: p·Σy - y, which is p - y where y sums to 1.
func (l *crossEntropy) gradient(_ int, p, y, d []float32) {
	var mass float32
	for _, v := range y {
		mass += float32(smoothed(v, l.smoothing, len(y)))
	}
	for j, v := range y {
		d[j] = float32(p[j]*mass) - float32(smoothed(v, l.smoothing, len(y)))
	}
}

// binaryCrossEntropy is the mean over units of -y·log p - (1-y)·log(1-p), from
// logits z: max(z, 0) - z·y + log(1 + exp(-|z|)).
type binaryCrossEntropy struct {
	end       *pointwise
	smoothing float64 // between the two classes
}

func newBinaryCrossEntropy(end op, smoothing float64) loss {
	return &binaryCrossEntropy{end.(*pointwise), smoothing}
}

func (l *binaryCrossEntropy) value(i int, _, y []float32) float64 {
	var sum float64
	for j, z := range row(l.end.x, i, len(y)) {
		z := float64(z)
		sum += max(z, 0) - float64(z*smoothed(y[j], l.smoothing, 2)) + fmath.Log(1+fmath.Exp(-math.Abs(z)))
	}
	return sum / float64(len(y))
}

func (l *binaryCrossEntropy) gradient(_ int, p, y, d []float32) {
	n := float32(len(y))
	for j, v := range y {
		d[j] = (p[j] - float32(smoothed(v, l.smoothing, 2))) / n
	}
}

// squaredError is the mean over outputs of (p - y)².
type squaredError struct{}

func (squaredError) value(_ int, p, y []float32) float64 {
	var sum float64
	for j, v := range y {
		d := float64(p[j]) - float64(v)
		sum += float64(d * d)
	}
	return sum / float64(len(y))
}

func (squaredError) gradient(_ int, p, y, d []float32) {
	n := float32(len(y))
	for j, v := range y {
		d[j] = 2 * (p[j] - v) / n
	}
}

// absoluteError is the mean over outputs of |p - y|; its slope at 0 is 0.
type absoluteError struct{}

func (absoluteError) value(_ int, p, y []float32) float64 {
	var sum float64
	for j, v := range p {
		sum += math.Abs(float64(v) - float64(y[j]))
	}
	return sum / float64(len(p))
}

func (absoluteError) gradient(_ int, p, y, d []float32) {
	share := 1 / float32(len(y))
	for j, v := range y {
		switch e := p[j] - v; {
		case e > 0:
			d[j] = share
		case e < 0:
			d[j] = -share
		default:
			d[j] = e // 0 or NaN
		}
	}
}

// huberLoss is the mean over outputs of e²/2 where |e| = |p - y| is at most 1,
// and of |e| - 1/2 beyond (Huber 1964, δ = 1).
type huberLoss struct{}

func (huberLoss) value(_ int, p, y []float32) float64 {
	var sum float64
	for j, v := range y {
		e := math.Abs(float64(p[j]) - float64(v))
		if e > 1 {
			sum += e - 0.5
		} else {
			sum += float64(0.5 * float64(e*e))
		}
	}
	return sum / float64(len(y))
}

func (huberLoss) gradient(_ int, p, y, d []float32) {
	n := float32(len(y))
	for j, v := range y {
		d[j] = max(-1, min(1, p[j]-v)) / n
	}
}

func checkRange(y []float32, lo, hi float32, want string) error {
	for j, v := range y {
		if !(v >= lo && v <= hi) {
			return fmt.Errorf("value %d of the label is %v, but must be %s", j, v, want)
		}
	}
	return nil
}

// distributionSlack is the tolerance for the sum of a label: the error of rounding a few thousand probabilities to float32.
const distributionSlack = 1e-3

func checkDistribution(y []float32) error {
	if err := checkRange(y, 0, 1, "a probability from 0 to 1"); err != nil {
		return err
	}
	var sum float64
	for _, v := range y {
		sum += float64(v)
	}
	if math.Abs(sum-1) > distributionSlack {
		return fmt.Errorf("values of the label sum to %v, but must sum to 1, as in a one-hot label", sum)
	}
	return nil
}

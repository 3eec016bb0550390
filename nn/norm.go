package nn

import (
	"errors"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
)

// BatchNormalization normalizes each feature along the last axis (Ioffe and Szegedy 2015). It computes y = gamma·(x -
// mean)/sqrt(variance + Epsilon) + beta. Training uses the mean and variance of the current microbatch, or with
// Synchronized those of the global batch. Inference uses their moving averages. Its tensors are "gamma", "beta" and the
// non-trainable "moving_mean" and "moving_variance".
type BatchNormalization struct {
	Momentum float64 `yaml:"momentum" json:"momentum"` // momentum of the moving mean and variance, in [0, 1)
	Epsilon  float64 `yaml:"epsilon" json:"epsilon"`   // small constant added to the variance to avoid division by zero
	Center   bool    `yaml:"center" json:"center"`     // whether to add the learned offset beta
	Scale    bool    `yaml:"scale" json:"scale"`       // whether to multiply by the learned scale gamma
	// Whether training uses the statistics of the global batch, and not those of each microbatch. The nodes then wait
	// for each other twice per layer and step, and each keeps the activations of all its microbatches. The size of a
	// microbatch changes only the rounding, so a small one, such as 4 of 32, can give work to many nodes. A job with
	// such a layer cannot have a sync section.
	Synchronized bool `yaml:"synchronized,later,omitempty" json:"synchronized,omitempty"`
	Common       `yaml:",inline"`
}

// LayerNormalization normalizes each sample along its last axis (Ba, Kiros and Hinton 2016). It computes y = gamma·(x -
// mean)/sqrt(variance + Epsilon) + beta. Its tensors are "gamma" and "beta".
type LayerNormalization struct {
	Epsilon float64 `yaml:"epsilon" json:"epsilon"` // small constant added to the variance to avoid division by zero
	Center  bool    `yaml:"center" json:"center"`   // whether to add the learned offset beta
	Scale   bool    `yaml:"scale" json:"scale"`     // whether to multiply by the learned scale gamma
	Common  `yaml:",inline"`
}

// NewBatchNormalization returns a layer with Keras' defaults.
func NewBatchNormalization() *BatchNormalization {
	return &BatchNormalization{Momentum: 0.99, Epsilon: 1e-3, Center: true, Scale: true, Common: defaultCommon}
}

// NewLayerNormalization returns a layer with Keras' defaults.
func NewLayerNormalization() *LayerNormalization {
	return &LayerNormalization{Epsilon: 1e-3, Center: true, Scale: true, Common: defaultCommon}
}

func (*BatchNormalization) Kind() string { return "batch_normalization" }
func (*LayerNormalization) Kind() string { return "layer_normalization" }

// Validate implements [LayerSpec].
func (l *BatchNormalization) Validate() error {
	return errors.Join(checkFraction("momentum", l.Momentum), checkEpsilon(l.Epsilon), checkName(l.Name))
}

// Validate implements [LayerSpec].
func (l *LayerNormalization) Validate() error {
	return errors.Join(checkEpsilon(l.Epsilon), checkName(l.Name))
}

func checkEpsilon(e float64) error {
	return field.Check(float32(e) > 0 && e <= 1, "epsilon", e, "above 0 and at most 1")
}

func (l *BatchNormalization) add(b *builder) error {
	if b.mask >= 0 {
		return errors.New("masked sequences are not supported, because the statistics would include the padding: use layer_normalization, or set mask_zero: false")
	}
	n, err := b.norm(l.Scale, l.Center, l.Epsilon)
	if err != nil {
		return err
	}
	p := batchNorm{norm: n, limits: kernel.Unlimited}
	p.bySample = !n.frozen && n.width >= leastSampleRows*n.c && !numerics.ChainedNormalization.In(b.numerics)
	if p.mean, err = b.statistic("moving_mean", "zeros", l.Momentum, n.c); err != nil {
		return err
	}
	if p.variance, err = b.statistic("moving_variance", "ones", l.Momentum, n.c); err != nil {
		return err
	}
	if p.synchronized = l.Synchronized && !n.frozen; p.synchronized {
		p.planExchanges(&b.exchanges)
		statistics := b.m.tensors[len(b.m.tensors)-2:]
		statistics[0].Global, statistics[1].Global = true, true
	}
	return b.push(operation{plan: p, name: "batch_normalization", reusable: true, flops: 8 * int64(b.width)})
}

func (l *LayerNormalization) add(b *builder) error {
	n, err := b.norm(l.Scale, l.Center, l.Epsilon)
	if err != nil {
		return err
	}
	if n.c == 1 && !b.keras { // the output would always be beta, which Keras allows
		return fmt.Errorf("the last axis must have at least 2 values to normalize, got input shape %s", shapeString(b.shape))
	}
	return b.push(operation{plan: layerNorm{norm: n}, name: "layer_normalization", reusable: true, packed: true, flops: 8 * int64(b.width)})
}

// norm returns a normalization over the last axis, with tensors gamma and beta.
func (b *builder) norm(scale, center bool, epsilon float64) (n norm, err error) {
	n = norm{c: b.shape[len(b.shape)-1], width: b.width, epsilon: float64(float32(epsilon)), inner: b.inner(), frozen: b.frozen}
	if scale {
		if n.gamma, err = b.tensor("gamma", "ones", n.c); err != nil {
			return n, err
		}
	}
	if center {
		n.beta, err = b.tensor("beta", "zeros", n.c)
	}
	return n, err
}

// norm is what both normalizations have in common.
type norm struct {
	c, width      int // values of the last axis, and of a sample
	gamma, beta   Tensor
	epsilon       float64
	inner, frozen bool

	x, y []float32
}

// factor is gamma_j, or 1 without gamma.
func factor(gamma []float32, j int) float32 {
	if len(gamma) == 0 {
		return 1
	}
	return gamma[j]
}

// scale returns gamma and beta, which are empty if the layer has none.
func (n *norm) scale(flat []float32) (gamma, beta []float32) {
	return n.gamma.of(flat), n.beta.of(flat)
}

// inverse is 1/sqrt(variance + epsilon).
func (n *norm) inverse(variance float64) float64 {
	return 1 / math.Sqrt(variance+n.epsilon)
}

// final reports that the layer's gradient is final, from its first tensor on. rest are the tensors after gamma and beta.
func (n *norm) final(w *Workspace, rest Tensor) {
	switch {
	case n.frozen:
	case n.gamma.Len > 0:
		w.final(n.gamma)
	case n.beta.Len > 0:
		w.final(n.beta)
	case rest.Len > 0:
		w.final(rest)
	}
}

// narrow rounds the first len(dst) elements of x to float32, and any NaN to the one that
// kernels write.
func narrow(dst []float32, x []float64) {
	for j := range dst {
		dst[j] = float32(x[j])
		if x[j] != x[j] {
			dst[j] = float32(math.NaN())
		}
	}
}

// layerNorm: see [LayerNormalization]. It computes like [batchNorm], but each row of c
// values has its own statistics. Those of [RMSNormalization] have the mean 0.
type layerNorm struct {
	norm
	rms          bool // the mean counts as 0
	zeroCentered bool // the factor is 1 + gamma

	at, inv []float64 // [n, width/c] mean and s of each row
	sum     []float64 // [2, c]: Σ dy and Σ dy·x̂
	factors []float64 // [2, c]: gamma and beta
}

func (l layerNorm) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * l.width)
	rows := mem.fill.of(maxBatch * (l.width / l.c))
	l.at, l.inv = mem.wider(rows), mem.wider(rows)
	l.sum, l.factors = mem.wider(2*l.c), mem.wider(2*l.c)
	return &l
}

func (l *layerNorm) forward(w *Workspace, x []float32) []float32 {
	l.x = x
	gamma, beta := l.scale(w.params)
	factors, shifts := l.factors[:l.c], l.factors[l.c:]
	for j := range factors {
		factors[j], shifts[j] = float64(factor(gamma, j)), 0
		if l.zeroCentered {
			factors[j]++
		}
	}
	for j, v := range beta {
		shifts[j] = float64(v)
	}
	y := w.output(len(x))
	divide(w, w.scratch.Dynamic(l.cost(len(x))), len(x)/l.c, l, y, x, func(l *layerNorm, p part) {
		for i := p.lo; i < p.hi; i++ {
			v := row(p.src, i, l.c)
			mean, variance := l.moments(v)
			l.at[i], l.inv[i] = mean, l.inverse(variance)
			kernel.RowApply(row(p.dst, i, l.c), v, l.factors[:l.c], l.factors[l.c:], mean, l.inv[i])
		}
	})
	return y
}

// cost returns the cost of n values, forwards or backwards: two passes in float64.
func (*layerNorm) cost(n int) kernel.Cost { return 4 * kernel.PassCost(n) }

func (l *layerNorm) moments(x []float32) (mean, variance float64) {
	if l.rms {
		_, square := kernel.RowSums(x, 0)
		return 0, square / float64(len(x))
	}
	return moments(x)
}

// moments returns mean and variance of a row, from differences to its first value: see
// [batchNorm].
func moments(x []float32) (mean, variance float64) {
	n, first := float64(len(x)), float64(x[0])
	sum, square := kernel.RowSums(x, first)
	d := sum / n
	return first + d, max(0, square/n-float64(d*d))
}

// backward, for each row: dx_j = s·(gamma_j·dy_j - Σ gamma·dy / c - x̂_j·Σ gamma·dy·x̂ / c).
//
// The gradients of gamma and beta are accumulated sequentially over all rows. A single thread does that in the same pass. Several
// threads first split their columns, and then the rows of dx.
func (l *layerNorm) backward(w *Workspace, dy []float32) []float32 {
	clear(l.sum)
	n, threads := len(dy)/l.c, w.scratch.Threads(l.cost(len(dy)))
	if threads == 1 {
		l.rowGradients(dy, 0, n, l.sum)
	} else {
		if !l.frozen {
			kernel.RowGradColumns(&w.scratch, l.sum[:l.c], l.sum[l.c:], dy, l.x, l.at[:n], l.inv[:n])
		}
		divide(w, kernel.Static(threads), n, l, dy, nil, func(l *layerNorm, p part) {
			unused := p.s.WideRoom(len(l.sum))
			clear(unused)
			l.rowGradients(p.dst, p.lo, p.hi, unused)
		})
	}
	if !l.frozen {
		dgamma, dbeta := l.scale(w.grads)
		narrow(dgamma, l.sum[l.c:])
		narrow(dbeta, l.sum[:l.c])
		l.final(w, Tensor{})
	}
	if !l.inner {
		return nil
	}
	return dy
}

// rowGradients turns rows lo to hi of dy into those of dx, and adds them to sums, which are like layerNorm.sum.
func (l *layerNorm) rowGradients(dy []float32, lo, hi int, sums []float64) {
	factors, n := l.factors[:l.c], float64(l.c)
	for i := lo; i < hi; i++ {
		x, d := row(l.x, i, l.c), row(dy, i, l.c)
		sum, dot := kernel.RowGradSums(sums[:l.c], sums[l.c:], d, x, factors, l.at[i], l.inv[i])
		if l.rms {
			sum = 0
		}
		kernel.RowGrad(d, d, x, factors, l.at[i], l.inv[i], sum/n, dot/n)
	}
}

package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// GRU is a gated recurrent unit layer (Cho et al. 2014) for sequences of shape timesteps × features. It applies the
// reset gate after the matrix multiplication, like PyTorch, and Keras with reset_after=True. Let a = x_t·kernel +
// bias[0] and b = h_(t-1)·recurrent_kernel + bias[1]. The layer splits both a and b into three parts (z, r and h) and
// computes:
//
//	z = σ(a_z + b_z)    r = σ(a_r + b_r)    g = tanh(a_h + r·b_h)
//	h_t = z·h_(t-1) + (1-z)·g
//
// Its tensors are "kernel" [features, 3 · units], "recurrent_kernel" [units, 3 · units] and "bias" [2, 3 · units].
// Outputs, masking and dropout are as in [LSTM].
type GRU struct {
	Units                int     `yaml:"units" json:"units"`                                 // size of the hidden state, and of the output
	UseBias              bool    `yaml:"use_bias" json:"use_bias"`                           // whether the layer uses a bias vector
	ReturnSequences      bool    `yaml:"return_sequences" json:"return_sequences"`           // whether to return the output of every timestep instead of only the last
	Dropout              float64 `yaml:"dropout" json:"dropout"`                             // dropout rate of the inputs, in [0, 1)
	RecurrentDropout     float64 `yaml:"recurrent_dropout" json:"recurrent_dropout"`         // dropout rate of the recurrent state, in [0, 1)
	KernelInitializer    string  `yaml:"kernel_initializer" json:"kernel_initializer"`       // initializer of the kernel, one of [Initializers]
	RecurrentInitializer string  `yaml:"recurrent_initializer" json:"recurrent_initializer"` // initializer of the recurrent kernel, one of [Initializers]
	BiasInitializer      string  `yaml:"bias_initializer" json:"bias_initializer"`           // initializer of the bias, one of [Initializers]

	// The activation function in place of tanh: any of [Activations] but softmax.
	Activation string `yaml:"activation,later,later=tanh,omitempty,omitempty=tanh" json:"activation,omitempty"`

	KernelRegularizer    Regularizer `yaml:"kernel_regularizer,later,omitempty" json:"kernel_regularizer,omitzero"`       // regularizer of the kernel, see [Regularizer]
	RecurrentRegularizer Regularizer `yaml:"recurrent_regularizer,later,omitempty" json:"recurrent_regularizer,omitzero"` // regularizer of the recurrent kernel, see [Regularizer]
	Common               `yaml:",inline"`
}

// NewGRU returns a GRU with Keras' defaults.
func NewGRU(units int) *GRU {
	return &GRU{
		Units: units, Activation: "tanh", UseBias: true,
		KernelInitializer: "glorot_uniform", RecurrentInitializer: "orthogonal", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*GRU) Kind() string { return "gru" }

// Validate implements [LayerSpec].
func (l *GRU) Validate() error { return errors.Join(l.cell().validate(), checkName(l.Name)) }

func (l *GRU) add(b *builder) error { return b.recurrent(l, false, false) }

func (l *GRU) cell() cell {
	c := cell{
		gates: 3, units: l.Units, sequences: l.ReturnSequences, dropout: l.Dropout, carry: l.RecurrentDropout,
		kernel: l.KernelInitializer, recurrent: l.RecurrentInitializer, bias: l.BiasInitializer,
		activation:    l.Activation,
		kernelPenalty: l.KernelRegularizer, recurrentPenalty: l.RecurrentRegularizer,
	}
	if l.UseBias {
		c.biasShape = []int{2, 3 * l.Units}
	}
	return c
}

func (l *GRU) plan(r recurrent) plan { return gru{recurrent: r} }

// gru: see [GRU]. The sums of update and reset are one chain each: over x, then the sum of
// both biases, then over h. The candidate's part from h is a chain of its own that begins
// with its bias.
//
//	a [t, n, 3u] z, r, g; in backward the gradients at their sums
//	b [t, n, u] the candidate's part from h; in backward its gradient
//	both [3u] the biases that are added to x·W
type gru struct {
	recurrent

	a, b, both []float32

	unfused
}

func (g gru) bind(mem *arena, maxBatch int) op {
	g.bindTo(mem, maxBatch)
	g.a, g.b = mem.take(maxBatch*g.t*3*g.u), mem.take(maxBatch*g.t*g.u)
	if g.bias.Len > 0 {
		g.both = mem.take(3 * g.u)
	}
	g.unfused = g.bindUnfused(mem, maxBatch)
	return &g
}

func (g *gru) forward(w *Workspace, x []float32) []float32 {
	g.begin(w)
	if g.bias.Len > 0 { // the biases on h are added to those on x, except for the candidate's
		b := g.bias.of(w.params)
		copy(g.both, b[:3*g.u])
		addTo(g.both[:2*g.u], b[3*g.u:])
	}
	divide(w, g.division(w, g.t), w.n, g, nil, x, (*gru).steps)
	return g.output(w)
}

// steps computes all steps of some samples.
func (g *gru) steps(p part) {
	w := p.w
	u, bias := g.u, g.bias.orNil(w.params)
	for s := 0; s < g.t && !p.cancelled(); s++ {
		if s%g.span == 0 {
			g.inputs(p, g.both, g.a, s, min(s+g.span, g.t))
		}
		a, b, h := g.unpadded(p, g.a, s, 3*u), g.unpadded(p, g.b, s, u), g.previous(p, s)
		n := len(b) / u
		g.carryForward(p, h, a, 3*u, 0, 2*u, true)
		for i := 0; bias != nil && i < n; i++ {
			copy(row(b, i, u), bias[5*u:])
		}
		g.carryForward(p, h, b, u, 2*u, u, bias != nil)
		h0, h1 := g.h[s*w.n*u:], g.h[(s+1)*w.n*u:]
		for some := (run{}); g.next(p, s, &some); {
			switch {
			case !some.real:
				copy(some.samples(h1, u), some.samples(h0, u))
			case g.fused:
				kernel.GRUForward(u, some.rows(a, 3*u), some.rows(b, u), some.samples(h0, u), some.samples(h1, u))
			default:
				g.unfusedCells(w, s, some, a, b)
			}
		}
		g.emit(p, s)
	}
}

func (g *gru) backward(w *Workspace, dy []float32) []float32 {
	dx := g.inputGrad(w)
	g.beginBack(w, dy)
	g.blocksBack(w, g, dx, dy)
	return dx
}

// back replaces a and b of step s by the gradients of the sums, and dh by the gradient of h in the step before.
func (g *gru) back(p part, s int) {
	g.stepBack(p, s)
	u := g.u
	a, b, h := g.unpadded(p, g.a, s, 3*u), g.unpadded(p, g.b, s, u), g.h[s*p.w.n*u:]
	for some := (run{}); g.next(p, s, &some); {
		switch {
		case !some.real:
		case g.fused:
			kernel.GRUBackward(u, some.rows(a, 3*u), some.rows(b, u), some.samples(h, u), some.samples(g.dh, u))
		default:
			g.unfusedCellsBack(p.w, s, some, a, b)
		}
	}
	g.inputBack(p, a, s)
	if s > 0 {
		g.carryBack(p, s, a, 3*u, 0, 2*u)
		g.carryBack(p, s, b, u, 2*u, u)
	}
}

func (g *gru) weights(w *Workspace, lo, hi int) {
	u := g.u
	g.inputSums(w, g.a, lo, hi)
	g.sums(w, g.a, 3*u, 0, 2*u, lo, hi)
	g.sums(w, g.b, u, 2*u, u, lo, hi)
	if g.bias.Len > 0 {
		db := g.bias.of(w.grads)
		copy(db[3*u:5*u], db[:2*u])
		w.scratch.SumRows(db[5*u:], g.block(w, g.b, lo, hi, u), hi < g.t)
	}
}

package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// LSTM is a long short-term memory layer (Hochreiter and Schmidhuber 1997) for sequences of shape timesteps × features. It
// includes the forget gate of Gers et al. (2000). The gates are in the same order as in Keras:
//
//	i, f, g, o = σ, σ, tanh, σ of x_t·kernel + bias + h_(t-1)·recurrent_kernel
//	c_t = f·c_(t-1) + i·g
//	h_t = o·tanh(c_t)
//
// By default, it returns the last hidden state h. Masked timesteps leave h and the cell state c unchanged. The same
// dropout mask is used at every timestep of a sample. During backpropagation through time, gradients smaller than
// 2^-100 are flushed to 0. With definitions: keras and a recurrent_dropout, each gate has its own dropout masks.
//
// Its tensors are "kernel" [features, 4 · units], "recurrent_kernel" [units, 4 · units] and "bias" [4 · units].
type LSTM struct {
	Units                int     `yaml:"units" json:"units"`                                 // size of the hidden state, and of the output
	UseBias              bool    `yaml:"use_bias" json:"use_bias"`                           // whether the layer uses a bias vector
	UnitForgetBias       bool    `yaml:"unit_forget_bias" json:"unit_forget_bias"`           // whether to initialize the bias of the forget gate to 1, and the other biases to 0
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

// NewLSTM returns an LSTM with Keras' defaults.
func NewLSTM(units int) *LSTM {
	return &LSTM{
		Units: units, Activation: "tanh", UseBias: true, UnitForgetBias: true,
		KernelInitializer: "glorot_uniform", RecurrentInitializer: "orthogonal", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*LSTM) Kind() string { return "lstm" }

// Validate implements [LayerSpec].
func (l *LSTM) Validate() error {
	ok := !l.UnitForgetBias || l.BiasInitializer == "zeros"
	return errors.Join(l.cell().validate(), checkName(l.Name),
		field.Check(ok, "bias_initializer", l.BiasInitializer, `"zeros", or unit_forget_bias: false`))
}

func (l *LSTM) add(b *builder) error { return b.recurrent(l, false, false) }

func (l *LSTM) cell() cell {
	c := cell{
		gates: 4, units: l.Units, sequences: l.ReturnSequences, dropout: l.Dropout, carry: l.RecurrentDropout,
		kernel: l.KernelInitializer, recurrent: l.RecurrentInitializer, bias: l.BiasInitializer,
		activation:    l.Activation,
		kernelPenalty: l.KernelRegularizer, recurrentPenalty: l.RecurrentRegularizer, forgets: l.UnitForgetBias,
	}
	if l.UseBias {
		c.biasShape = []int{4 * l.Units}
	}
	return c
}

func (l *LSTM) plan(r recurrent) plan { return lstm{recurrent: r} }

// lstm: see [LSTM]. The sum of a gate is one chain: over x, then the bias, then over h.
//
//	z [t, n, 4u] i, f, g, o; in backward their gradients before σ and tanh
//	c [1+t, n, u], c[0] = 0   tc [t, n, u] tanh of c
type lstm struct {
	recurrent

	z, c, tc []float32
	dc       []float32 // [n, u], the gradient of c in the current step

	unfused
}

func (l lstm) bind(mem *arena, maxBatch int) op {
	l.bindTo(mem, maxBatch)
	l.z = mem.take(maxBatch * l.t * 4 * l.u)
	l.c, l.tc = mem.take(maxBatch*(l.t+1)*l.u), mem.take(maxBatch*l.t*l.u)
	l.dc = mem.take(maxBatch * l.u)
	l.unfused = l.bindUnfused(mem, maxBatch)
	return &l
}

func (l *lstm) forward(w *Workspace, x []float32) []float32 {
	l.begin(w)
	clear(l.c[:w.n*l.u])
	divide(w, l.division(w, l.t), w.n, l, nil, x, (*lstm).steps)
	return l.output(w)
}

// steps computes all steps of some samples.
func (l *lstm) steps(p part) {
	w := p.w
	for s := 0; s < l.t && !p.cancelled(); s++ {
		if s%l.span == 0 {
			l.inputs(p, l.bias.orNil(w.params), l.z, s, min(s+l.span, l.t))
		}
		if s+l.span < l.t {
			p.prefetch(l.unpadded(p, l.z, s+l.span, 4*l.u))
		}
		z, h := l.unpadded(p, l.z, s, 4*l.u), l.previous(p, s)
		l.carryForward(p, h, z, 4*l.u, 0, 4*l.u, true)
		for u := (run{}); l.next(p, s, &u); {
			l.cells(w, s, u, z)
		}
		l.emit(p, s)
	}
}

// cells computes c and h of a run in step s from the part's gates. Padded timesteps copy the state.
func (l *lstm) cells(w *Workspace, s int, some run, z []float32) {
	lo, hi, n, u := s*w.n+some.lo, s*w.n+some.hi, w.n, l.u
	c0, c1, h1 := rows(l.c, lo, hi, u), rows(l.c, lo+n, hi+n, u), rows(l.h, lo+n, hi+n, u)
	if !some.real {
		copy(c1, c0)
		copy(h1, rows(l.h, lo, hi, u))
		return
	}
	if !l.fused {
		l.unfusedCells(w, s, some, z)
		return
	}
	kernel.LSTMForward(u, some.rows(z, 4*u), c0, c1, rows(l.tc, lo, hi, u), h1)
}

func (l *lstm) backward(w *Workspace, dy []float32) []float32 {
	dx := l.inputGrad(w)
	l.beginBack(w, dy)
	clear(l.dc[:w.n*l.u])
	l.blocksBack(w, l, dx, dy)
	return dx
}

func (l *lstm) back(p part, s int) {
	l.stepBack(p, s)
	dz := l.unpadded(p, l.z, s, 4*l.u)
	for u := (run{}); l.next(p, s, &u); {
		if u.real { // otherwise dh and dc stay as they are
			l.cellsBack(p.w, s, u, dz)
		}
	}
	if s > 0 {
		p.prefetch(step(p, l.c, s-1, l.u), step(p, l.tc, s-1, l.u), l.unpadded(p, l.z, s-1, 4*l.u))
	}
	l.inputBack(p, dz, s)
	if s > 0 {
		l.carryBack(p, s, dz, 4*l.u, 0, 4*l.u)
	}
}

func (l *lstm) weights(w *Workspace, lo, hi int) {
	l.inputSums(w, l.z, lo, hi)
	l.sums(w, l.z, 4*l.u, 0, 4*l.u, lo, hi)
}

// cellsBack replaces the gates of a run in step s by their gradients, and dc by that of the step before. It clears dh, to which
// carryBack then adds.
func (l *lstm) cellsBack(w *Workspace, s int, some run, z []float32) {
	lo, hi, u := s*w.n+some.lo, s*w.n+some.hi, l.u
	dh := some.samples(l.dh, u)
	if l.fused {
		kernel.LSTMBackward(u, some.rows(z, 4*u), rows(l.c, lo, hi, u), rows(l.tc, lo, hi, u), dh, some.samples(l.dc, u))
	} else {
		l.unfusedCellsBack(w, s, some, z)
	}
	clear(dh)
}

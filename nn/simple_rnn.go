package nn

import "errors"

// SimpleRNN is a fully connected recurrent layer (Elman 1990) for sequences of shape timesteps × features:
//
//	h_t = activation(x_t·kernel + bias + h_(t-1)·recurrent_kernel)
//
// Its tensors are "kernel" [features, units], "recurrent_kernel" [units, units] and "bias" [units]. Outputs, masking
// and dropout are as in [LSTM].
type SimpleRNN struct {
	// The size of the hidden state, and of the output.
	Units int `yaml:"units" json:"units"`
	// The activation function: any of [Activations] but softmax.
	Activation string `yaml:"activation,later,later=tanh,omitempty,omitempty=tanh" json:"activation,omitempty"`
	// Whether the layer uses a bias vector.
	UseBias bool `yaml:"use_bias" json:"use_bias"`
	// Whether to return the output of every timestep instead of only the last.
	ReturnSequences bool `yaml:"return_sequences" json:"return_sequences"`
	// The dropout rate of the inputs, in [0, 1).
	Dropout float64 `yaml:"dropout" json:"dropout"`
	// The dropout rate of the recurrent state, in [0, 1).
	RecurrentDropout float64 `yaml:"recurrent_dropout" json:"recurrent_dropout"`
	// The initializer of the kernel, one of [Initializers].
	KernelInitializer string `yaml:"kernel_initializer" json:"kernel_initializer"`
	// The initializer of the recurrent kernel, one of [Initializers].
	RecurrentInitializer string `yaml:"recurrent_initializer" json:"recurrent_initializer"`
	// The initializer of the bias, one of [Initializers].
	BiasInitializer string `yaml:"bias_initializer" json:"bias_initializer"`
	// The regularizer of the kernel, see [Regularizer].
	KernelRegularizer Regularizer `yaml:"kernel_regularizer,later,omitempty" json:"kernel_regularizer,omitzero"`
	// The regularizer of the recurrent kernel, see [Regularizer].
	RecurrentRegularizer Regularizer `yaml:"recurrent_regularizer,later,omitempty" json:"recurrent_regularizer,omitzero"`

	Common `yaml:",inline"`
}

// NewSimpleRNN returns a SimpleRNN with Keras' defaults.
func NewSimpleRNN(units int) *SimpleRNN {
	return &SimpleRNN{
		Units: units, Activation: "tanh", UseBias: true, Common: defaultCommon,
		KernelInitializer: "glorot_uniform", RecurrentInitializer: "orthogonal", BiasInitializer: "zeros",
	}
}

func (*SimpleRNN) Kind() string { return "simple_rnn" }

// Validate implements [LayerSpec].
func (l *SimpleRNN) Validate() error { return errors.Join(l.cell().validate(), checkName(l.Name)) }

func (l *SimpleRNN) add(b *builder) error { return b.recurrent(l, false, false) }

func (l *SimpleRNN) cell() cell {
	c := cell{
		gates: 1, units: l.Units, sequences: l.ReturnSequences, dropout: l.Dropout, carry: l.RecurrentDropout,
		kernel: l.KernelInitializer, recurrent: l.RecurrentInitializer, bias: l.BiasInitializer,
		kernelPenalty: l.KernelRegularizer, recurrentPenalty: l.RecurrentRegularizer, activation: l.Activation,
	}
	if l.UseBias {
		c.biasShape = []int{l.Units}
	}
	return c
}

func (l *SimpleRNN) plan(r recurrent) plan { return simpleRNN{recurrent: r} }

// simpleRNN: see [SimpleRNN].
type simpleRNN struct {
	recurrent

	z []float32 // [t, n, u], the sums before the activation; in backward their gradients
}

func (r simpleRNN) bind(mem *arena, maxBatch int) op {
	r.bindTo(mem, maxBatch)
	r.z = mem.take(maxBatch * r.t * r.u)
	return &r
}

func (r *simpleRNN) forward(w *Workspace, x []float32) []float32 {
	r.begin(w)
	divide(w, r.division(w, r.t), w.n, r, nil, x, (*simpleRNN).steps)
	return r.output(w)
}

// steps computes all steps of some samples.
func (r *simpleRNN) steps(p part) {
	w, u := p.w, r.u
	for s := 0; s < r.t && !p.cancelled(); s++ {
		if s%r.span == 0 {
			r.inputs(p, r.bias.orNil(w.params), r.z, s, min(s+r.span, r.t))
		}
		z := r.unpadded(p, r.z, s, u)
		r.carryForward(p, r.previous(p, s), z, u, 0, u, true)
		h0, h1 := r.h[s*w.n*u:], r.h[(s+1)*w.n*u:]
		for some := (run{}); r.next(p, s, &some); {
			if some.real {
				r.activation.forward(some.samples(h1, u), some.rows(z, u))
			} else {
				copy(some.samples(h1, u), some.samples(h0, u))
			}
		}
		r.emit(p, s)
	}
}

func (r *simpleRNN) backward(w *Workspace, dy []float32) []float32 {
	dx := r.inputGrad(w)
	r.beginBack(w, dy)
	r.blocksBack(w, r, dx, dy)
	return dx
}

// back replaces z of step s by its gradient, and dh by the gradient of h in the step before.
func (r *simpleRNN) back(p part, s int) {
	r.stepBack(p, s)
	u := r.u
	dz, h := r.unpadded(p, r.z, s, u), r.h[(s+1)*p.w.n*u:]
	for some := (run{}); r.next(p, s, &some); {
		if some.real {
			z, dh := some.rows(dz, u), some.samples(r.dh, u)
			r.activation.backward(z, dh, z, some.samples(h, u))
			clear(dh)
		}
	}
	flush(dz)
	r.inputBack(p, dz, s)
	if s > 0 {
		r.carryBack(p, s, dz, u, 0, u)
	}
}

func (r *simpleRNN) weights(w *Workspace, lo, hi int) {
	r.inputSums(w, r.z, lo, hi)
	r.sums(w, r.z, r.u, 0, r.u, lo, hi)
}

package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// CausalConv1D is a causal depthwise convolution without a bias. Masked timesteps count as zeros.
type CausalConv1D struct {
	KernelSize        int    `yaml:"kernel_size" json:"kernel_size"`               // number of timesteps
	KernelInitializer string `yaml:"kernel_initializer" json:"kernel_initializer"` // initializer of the kernel, one of [Initializers]
	Common            `yaml:",inline"`
}

// NewCausalConv1D returns a convolution over some timesteps.
func NewCausalConv1D(kernelSize int) *CausalConv1D {
	return &CausalConv1D{KernelSize: kernelSize, KernelInitializer: "glorot_uniform", Common: defaultCommon}
}

func (*CausalConv1D) Kind() string { return "causal_conv1d" }

// Validate implements [LayerSpec].
func (l *CausalConv1D) Validate() error {
	const maxSize = 1024
	return errors.Join(field.Between("kernel_size", l.KernelSize, 1, maxSize), checkInitializer("kernel_initializer", l.KernelInitializer), checkName(l.Name))
}

func (l *CausalConv1D) add(b *builder) (err error) {
	if len(b.shape) != 2 {
		return b.wantSequence()
	}
	c := causalConv{time: timeAxis{b.mask, b.shape[0]}, size: l.KernelSize, width: b.shape[1], inner: b.inner(), frozen: b.frozen}
	if c.kernel, err = b.tensor("kernel", l.KernelInitializer, c.size, c.width); err != nil {
		return err
	}
	c.state = b.recurrentState((c.size - 1) * c.width)
	return b.push(operation{plan: c, name: l.Kind(), reusable: true, ownGradient: true, packed: true, flops: 2 * int64(c.size) * int64(b.width)})
}

// causalConv is y[t] = Σ kernel[j]·x[t-size+1+j], with j ascending and no fused operations. Threads divide the features.
//
//	x, y [rows, width]   kernel [size, width]   state [size-1, width]: the last inputs
type causalConv struct {
	time          timeAxis
	size, width   int
	kernel        Tensor
	state         interval // see builder.recurrentState
	inner, frozen bool

	x []float32
}

func (c causalConv) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * c.time.steps * c.width)
	mem.share(c.width)
	return &c
}

// stripe is the range of features that one thread computes.
type stripe struct {
	part
	width    int
	features interval
}

// of returns the stripe's features in row i of x.
func (s stripe) of(x []float32, i int) []float32 {
	return x[i*s.width:][s.features.lo:s.features.hi]
}

// addProduct is sum += x·y.
func (s stripe) addProduct(sum, x, y []float32) {
	product := s.work(len(sum))
	kernel.Multiply(product, x, y)
	kernel.Add(sum, sum, product)
}

// eachStripe calls do for stripes that cover the features.
func (c *causalConv) eachStripe(w *Workspace, dst, src []float32, do func(*causalConv, stripe)) {
	const unit = 256
	type call struct {
		*causalConv
		do func(*causalConv, stripe)
	}
	divide(w, w.scratch.Dynamic(kernel.PassCost(c.size*len(src))), (c.width+unit-1)/unit, call{c, do}, dst, src, func(c call, p part) {
		c.do(c.causalConv, stripe{p, c.width, interval{p.lo * unit, min(p.hi*unit, c.width)}})
	})
}

// input returns the input at timestep t of a sequence. A negative t refers to an earlier pass. It returns nil if that
// input counts as zeros.
func (c *causalConv) input(p stripe, s sequence, t int) []float32 {
	switch {
	case t < 0 && s.state != nil:
		return p.of(s.state, c.size-1+t)
	case t < 0 || s.masked(t):
		return nil
	}
	return p.of(c.x, s.row+t)
}

func (c *causalConv) forward(w *Workspace, x []float32) []float32 {
	c.x = x
	y := w.output(len(x))
	c.eachStripe(w, y, x, func(c *causalConv, p stripe) {
		weights := c.kernel.of(p.w.params)
		for i := range p.w.sequences() {
			s := c.time.sequence(p.w, i, c.state)
			for t := range s.steps {
				sum := p.of(p.dst, s.row+t)
				clear(sum)
				for j := range c.size {
					if x := c.input(p, s, t-c.size+1+j); x != nil {
						p.addProduct(sum, x, p.of(weights, j))
					}
				}
			}
			for j := range len(s.state) / c.width { // ascending, since a row of the state may be copied from a later row
				kept := p.of(s.state, j)
				clear(kept[copy(kept, c.input(p, s, s.steps-c.size+1+j)):])
			}
		}
	})
	w.updated(c.state)
	return y
}

func (c *causalConv) backward(w *Workspace, dy []float32) (dx []float32) {
	if c.inner {
		dx = w.otherGrad(len(dy))
		w.clear(dx)
	}
	if !c.frozen {
		w.clear(c.kernel.of(w.grads))
	}
	c.eachStripe(w, dx, dy, func(c *causalConv, p stripe) {
		for i := range p.w.n {
			s := c.time.sequence(p.w, i, c.state)
			for t := range s.steps {
				for j := range c.size {
					c.backwardTerm(p, s, t, j)
				}
			}
		}
	})
	if !c.frozen {
		w.final(c.kernel)
	}
	return dx
}

// backwardTerm adds the gradients of term j of timestep t.
func (c *causalConv) backwardTerm(p stripe, s sequence, t, j int) {
	from := t - c.size + 1 + j
	x, dy := c.input(p, s, from), p.of(p.src, s.row+t)
	if x != nil && c.inner {
		p.addProduct(p.of(p.dst, s.row+from), dy, p.of(c.kernel.of(p.w.params), j))
	}
	if x != nil && !c.frozen {
		p.addProduct(p.of(c.kernel.of(p.w.grads), j), dy, x)
	}
}

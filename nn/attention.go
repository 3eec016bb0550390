package nn

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// MultiHeadAttention implements multi-head scaled dot-product attention (Vaswani et al. 2017). Each head computes
// softmax(q·k/√key_dim)·v. The queries q, keys k and values v are projections of the layer's inputs. The layer accepts one, two or
// three inputs:
//
//	inputs: a           queries, keys and values are computed from a: self-attention
//	inputs: a, b        queries from a, keys and values from b: cross-attention
//	inputs: a, b, c     queries from a, values from b, keys from c, in Keras' order
//
// The output of the attention layer has the same shape as its first input. If there are fewer key-value heads than query heads,
// consecutive query heads share a key-value head (grouped-query attention, Ainslie et al. 2023). Timesteps that an embedding layer
// has masked as padding receive an attention weight of zero.
//
// An attention layer named NAME stores its query projection in the tensors NAME/query/kernel [features, heads, key_dim] and
// NAME/query/bias [heads, key_dim]. The tensors of the key and value projections follow the same pattern. The output projection is
// stored under NAME/attention_output, in the tensors "kernel" [heads, value_dim, features] and "bias" [features].
type MultiHeadAttention struct {
	NumHeads          int     `yaml:"num_heads" json:"num_heads"`                     // number of attention (query) heads
	KeyDim            int     `yaml:"key_dim" json:"key_dim"`                         // size of each head for queries and keys
	ValueDim          int     `yaml:"value_dim" json:"value_dim"`                     // size of each head for values; 0 means key_dim
	NumKeyValueHeads  int     `yaml:"num_key_value_heads" json:"num_key_value_heads"` // number of key-value heads, for grouped-query attention; 0 means num_heads
	Dropout           float64 `yaml:"dropout" json:"dropout"`                         // dropout rate of the attention weights, in [0, 1)
	UseBias           bool    `yaml:"use_bias" json:"use_bias"`                       // whether the projections use bias vectors
	UseCausalMask     bool    `yaml:"use_causal_mask" json:"use_causal_mask"`         // whether to apply a causal mask, so that a timestep cannot attend to later ones
	Rotary            float64 `yaml:"rotary" json:"rotary"`                           // maximum wavelength (base) of rotary position embeddings, such as 10000; 0 disables them
	KernelInitializer string  `yaml:"kernel_initializer" json:"kernel_initializer"`   // initializer of the kernels, one of [Initializers]
	BiasInitializer   string  `yaml:"bias_initializer" json:"bias_initializer"`       // initializer of the biases, one of [Initializers]

	KernelRegularizer Regularizer      `yaml:"kernel_regularizer,omitempty" json:"kernel_regularizer,omitzero"` // regularizer of all kernels, see [Regularizer]
	RotaryScaling     RotaryScaling    `yaml:"rotary_scaling,later,omitempty" json:"rotary_scaling,omitzero"`   // scaling of the rotary position embeddings, see [RotaryScaling]
	QKVBias           bool             `yaml:"qkv_bias,later,omitempty" json:"qkv_bias,omitempty"`              // whether the query, key and value projections use bias vectors even if use_bias is false, as in Qwen 2
	Adapted           `yaml:",inline"` // applies to the query and value projections
	Common            `yaml:",inline"`
}

// NewMultiHeadAttention returns a layer with Keras' defaults.
func NewMultiHeadAttention(heads, keyDim int) *MultiHeadAttention {
	return &MultiHeadAttention{
		NumHeads: heads, KeyDim: keyDim, UseBias: true,
		KernelInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*MultiHeadAttention) Kind() string { return "multi_head_attention" }

// Validate implements [LayerSpec].
func (a *MultiHeadAttention) Validate() error {
	groups := a.groups()
	return errors.Join(
		checkUnits("num_heads", a.NumHeads),
		checkUnits("key_dim", a.KeyDim),
		field.Between("value_dim", a.ValueDim, 0, maxUnits),
		field.Check(a.NumHeads < 1 || groups > 0 && a.NumHeads%groups == 0, "num_key_value_heads", a.NumKeyValueHeads, "a divisor of num_heads (%d)", a.NumHeads),
		checkFraction("dropout", a.Dropout),
		field.Check(a.Rotary == 0 || a.Rotary >= 1 && a.Rotary <= 1e12, "rotary", a.Rotary, "0, or a wavelength from 1 to 1e12"),
		field.Check(a.Rotary == 0 || a.KeyDim%2 == 0, "key_dim", a.KeyDim, "an even number when rotary is set"),
		a.RotaryScaling.validate(a.Rotary),
		checkInitializer("kernel_initializer", a.KernelInitializer),
		checkInitializer("bias_initializer", a.BiasInitializer),
		a.KernelRegularizer.validate("kernel_regularizer"),
		a.Adapted.validate("lora_"),
		field.Check(len(a.Inputs.List()) <= 3, "inputs", a.Inputs, "at most three names: query, value and key"),
		checkName(a.Name),
	)
}

func (a *MultiHeadAttention) groups() int {
	if a.NumKeyValueHeads == 0 {
		return a.NumHeads
	}
	return a.NumKeyValueHeads
}

func (a *MultiHeadAttention) valueDim() int {
	if a.ValueDim == 0 {
		return a.KeyDim
	}
	return a.ValueDim
}

func (a *MultiHeadAttention) add(b *builder) error {
	if len(a.Inputs.List()) < 2 {
		return b.attend(a)
	}
	return b.attend(a, b.sources...)
}

// attend appends multi-head attention. Without sources it is self-attention over the current sample. With them, the output of the
// first stage attends to that of the second, and keys come from the third if there is one: see builder.seal. The tensors are named
// below the current name (b.name) and are frozen with it. The name and inputs of a are ignored, so that a composite layer can use
// it:
//
//	outer := b.name
//	b.name = outer + "/self_attention"
//	err := b.attend(a)
//	b.name = outer
func (b *builder) attend(a *MultiHeadAttention, sources ...int) error {
	if b.kept > 0 && (len(sources) > 0 || !a.UseCausalMask) {
		return errors.New("incremental decoding requires causal self-attention: set use_causal_mask: true and use a single input")
	}
	if len(sources) == 0 {
		return b.attendToItself(a)
	}
	query, value, key := b.m.stages[sources[0]], b.m.stages[sources[1]], b.m.stages[sources[len(sources)-1]]
	for _, s := range []*stage{query, value, key} {
		if len(s.shape) != 2 {
			return fmt.Errorf("expected inputs of shape timesteps x features, got %s", shapeString(s.shape))
		}
	}
	if len(sources) == 3 && key.shape[0] != value.shape[0] {
		return fmt.Errorf("values and keys must have the same length, got %d and %d timesteps", value.shape[0], key.shape[0])
	}
	if a.UseCausalMask && query.shape[0] > value.shape[0] {
		return fmt.Errorf("use_causal_mask requires at least as many keys as queries, got %d queries and %d keys", query.shape[0], value.shape[0])
	}
	if key.mask != value.mask && key.mask >= 0 && value.mask >= 0 {
		return errors.New("keys and values have different padding masks: set mask_zero: false in one of the embeddings")
	}
	core := b.attention(a, timeAxis{query.mask, query.shape[0]}, timeAxis{max(key.mask, value.mask), value.shape[0]})
	if key.mask != value.mask || a.UseCausalMask {
		b.readsAll(core.keys.slot)
	}
	if a.UseCausalMask { // which compares the positions of two sequences
		b.readsAll(query.mask)
	}
	var from []int
	for i, source := range []int{sources[0], sources[len(sources)-1], sources[1]} {
		b.begin(nil, source)
		if err := b.project(a, a.projections(b.shape[1])[i]); err != nil {
			return err
		}
		from = append(from, b.seal())
	}
	b.begin(crossAttention{core}, from...)
	if err := b.setShape([]int{core.queries.steps, core.width()}, false); err != nil {
		return err
	}
	b.flops += core.flops()
	b.mask, b.end = query.mask, a.Kind()
	return b.project(a, a.output(query.shape[1]))
}

func (b *builder) attendToItself(a *MultiHeadAttention) error {
	if len(b.shape) != 2 {
		return b.wantSequence()
	}
	steps, values := b.shape[0], b.shape[1]
	core := b.attention(a, timeAxis{b.mask, steps}, timeAxis{b.mask, steps})
	parts := a.projections(values)
	if err := b.project(a, parts[:]...); err != nil {
		return err
	}
	var plan plan = selfAttention{core}
	if b.kept > 0 {
		plan = cachedAttention{core, b.sequences, b.kept}
	}
	err := b.push(operation{
		plan: plan, name: a.Kind(), shape: []int{steps, core.width()},
		reusable: true, ownGradient: true, keepsTime: true, packed: b.kept == 0, flops: core.flops(),
	})
	if err != nil {
		return err
	}
	return b.project(a, a.output(values))
}

// attention returns the part common to self-attention and cross-attention.
func (b *builder) attention(a *MultiHeadAttention, queries, keys timeAxis) attention {
	c := attention{
		Attention: kernel.Attention{Heads: a.NumHeads, Groups: a.groups(), Dim: a.KeyDim, ValueDim: a.valueDim(), Causal: a.UseCausalMask},
		queries:   queries, keys: keys, rotary: rotary{a.Rotary, a.RotaryScaling},
	}
	if draw := b.draw(); a.Dropout > 0 {
		c.drop = newDropout(a.Dropout, 1, draw)
		b.deterministic = false
	}
	return c
}

// attention is scaled dot-product attention: see [kernel.Attention].
//
//	q [n, queries, heads·dim]   k, v [n, keys, groups·dim]   y [n, queries, heads·valueDim]
type attention struct {
	kernel.Attention
	queries, keys timeAxis
	drop          dropout // of the attention weights; width 0: none
	rotary

	stats []float32
	turns []float32 // [steps, dim]: cosines and sines of rotary embeddings
}

// width is that of a row of y.
func (a *attention) width() int { return a.Heads * a.ValueDim }

func (a *attention) flops() int64 {
	return 2 * int64(a.queries.steps) * int64(a.keys.steps) * int64(a.Heads) * int64(a.Dim+a.ValueDim)
}

func (a *attention) bindTo(mem *arena, maxBatch int) {
	mem.output(maxBatch * a.queries.steps * a.width())
	a.stats = mem.take(maxBatch * a.queries.steps * a.Heads * kernel.AttentionStats)
	mem.share(a.Room(a.keys.steps))
	if a.drop.width > 0 {
		a.drop.streams = mem.streams(maxBatch)
	}
	if a.wavelength > 0 {
		a.turns = mem.rotaryTable(a.rotary, max(a.queries.steps, a.keys.steps), a.Dim)
	}
}

// of returns the span of sample i that a part computes, and its statistics. The items of a part are the head groups of all
// samples. drop is storage for the result.
func (a *attention) of(p part, i int, drop *kernel.WeightDrop) (at kernel.Span, stats []float32) {
	queries, _ := a.queries.stored(p.w, i)
	keys, _ := a.keys.stored(p.w, i)
	at = kernel.Span{Queries: queries.len(), Keys: keys.len(), Mask: a.keys.mask(p.w, i), First: max(p.lo-i*a.Groups, 0)}
	at.Groups = min(p.hi-i*a.Groups, a.Groups) - at.First
	if a.drop.active {
		*drop = kernel.WeightDrop{
			Stream: a.drop.streams[i], Threshold: a.drop.threshold, Scale: a.drop.scale,
			Queries: a.queries.steps, Keys: a.keys.steps, FirstQuery: queries.lo, FirstKey: keys.lo,
		}
		at.Drop = drop
	}
	return at, a.queries.sample(p.w, a.stats, i, a.Heads*kernel.AttentionStats)
}

// rotate applies rotary embeddings, if any, to the queries and keys of a span of sample i.
func (a *attention) rotate(w *Workspace, i int, at kernel.Span, q, k vectors, reverse bool) {
	if heads := a.Heads / a.Groups; a.wavelength > 0 {
		queries, _ := a.queries.stored(w, i)
		keys, _ := a.keys.stored(w, i)
		kernel.Rotate(q.of(w, i).Right(at.First*heads*a.Dim), a.turns[queries.lo*a.Dim:], at.Queries, at.Groups*heads, a.Dim, reverse)
		kernel.Rotate(k.of(w, i).Right(at.First*a.Dim), a.turns[keys.lo*a.Dim:], at.Keys, at.Groups, a.Dim, reverse)
	}
}

// vectors is one part of a matrix [rows, stride], from element at of each row on.
type vectors struct {
	x          []float32
	time       timeAxis
	stride, at int
}

func (s vectors) of(w *Workspace, i int) kernel.Steps {
	if s.x == nil {
		return kernel.Steps{}
	}
	return kernel.Steps{X: s.time.sample(w, s.x, i, s.stride)[s.at:], Stride: s.stride}
}

// attentionArgs holds the operands of attention and, in a backward pass, their gradients.
type attentionArgs struct {
	*attention
	q, k, v, dq, dk, dv vectors
}

// divide distributes the head groups of all samples among threads. y is the output or its gradient.
func (a attentionArgs) divide(w *Workspace, y []float32, do func(attentionArgs, part)) {
	cost := kernel.ProductCost(a.queries.rows(w), a.keys.rows(w)/w.n, a.Heads*(a.Dim+a.ValueDim))
	divide(w, w.scratch.Finely(cost), w.n*a.Groups, a, y, nil, do)
}

func (a *attention) forward(w *Workspace, q, k, v vectors) []float32 {
	a.drop.active = w.train && a.drop.width > 0
	for i := 0; i < w.n && a.drop.active; i++ {
		a.drop.streams[i] = a.drop.stream(w, i)
	}
	y := w.output(a.queries.rows(w) * a.width())
	attentionArgs{attention: a, q: q, k: k, v: v}.divide(w, y, func(a attentionArgs, p part) {
		var drop kernel.WeightDrop
		y := vectors{x: p.dst, time: a.queries, stride: a.width()}
		for i := p.lo / a.Groups; i*a.Groups < p.hi && !p.cancelled(); i++ {
			at, stats := a.of(p, i, &drop)
			a.rotate(p.w, i, at, a.q, a.k, false)
			a.Forward(p.s, at, a.q.of(p.w, i), a.k.of(p.w, i), a.v.of(p.w, i), y.of(p.w, i), stats, p.work(a.Room(at.Keys)))
		}
	})
	return y
}

// backward writes those of the gradients dq, dk and dv that are not empty.
func (a *attention) backward(w *Workspace, dy []float32, q, k, v, dq, dk, dv vectors) {
	attentionArgs{a, q, k, v, dq, dk, dv}.divide(w, dy, func(a attentionArgs, p part) {
		var drop kernel.WeightDrop
		d := vectors{x: p.dst, time: a.queries, stride: a.width()}
		for i := p.lo / a.Groups; i*a.Groups < p.hi && !p.cancelled(); i++ {
			at, stats := a.of(p, i, &drop)
			a.Backward(p.s, at, a.q.of(p.w, i), a.k.of(p.w, i), a.v.of(p.w, i), d.of(p.w, i), a.dq.of(p.w, i), a.dk.of(p.w, i), a.dv.of(p.w, i), stats, p.work(a.Room(at.Keys)))
			a.rotate(p.w, i, at, a.dq, a.dk, true)
		}
	})
}

// selfAttention is attention whose queries, keys and values are concatenated in each row.
type selfAttention struct{ attention }

type selfAttentionOp struct {
	attention
	x []float32
}

func (a selfAttention) bind(mem *arena, maxBatch int) op {
	a.bindTo(mem, maxBatch)
	return &selfAttentionOp{attention: a.attention}
}

// parts returns the queries, keys and values in x, or their gradients.
func (a *attention) parts(x []float32, time timeAxis) (q, k, v vectors) {
	keys, values := a.Heads*a.Dim, (a.Heads+a.Groups)*a.Dim
	q = vectors{x: x, time: time, stride: values + a.Groups*a.ValueDim}
	k, v = q, q
	k.at, v.at = keys, values
	return q, k, v
}

func (a *selfAttentionOp) forward(w *Workspace, x []float32) []float32 {
	a.x = x
	q, k, v := a.parts(x, a.queries)
	return a.attention.forward(w, q, k, v)
}

func (a *selfAttentionOp) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(len(a.x))
	q, k, v := a.parts(a.x, a.queries)
	dq, dk, dv := a.parts(dx, a.queries)
	a.attention.backward(w, dy, q, k, v, dq, dk, dv)
	return dx
}

// crossAttention is attention whose queries, keys and values are the outputs of three separate stages.
type crossAttention struct{ attention }

type crossAttentionOp struct{ attention }

func (a crossAttention) bind(mem *arena, maxBatch int) mergeOp {
	a.bindTo(mem, maxBatch)
	return &crossAttentionOp{a.attention}
}

// parts are the queries, keys and values of three matrices, or their gradients.
func (a *crossAttentionOp) parts(x [3][]float32) (q, k, v vectors) {
	return vectors{x: x[0], time: a.queries, stride: a.Heads * a.Dim},
		vectors{x: x[1], time: a.keys, stride: a.Groups * a.Dim},
		vectors{x: x[2], time: a.keys, stride: a.Groups * a.ValueDim}
}

func (a *crossAttentionOp) forward(w *Workspace, sources []*stageOp) []float32 {
	q, k, v := a.parts([3][]float32{sources[0].y, sources[1].y, sources[2].y})
	return a.attention.forward(w, q, k, v)
}

// backward writes into the gradients of the sources, whose outputs no other stage takes.
func (a *crossAttentionOp) backward(w *Workspace, dy []float32, sources []*stageOp) {
	var x, d [3][]float32
	for i, s := range sources {
		x[i] = s.y
		if s.learns() {
			d[i], s.given = s.grad[:len(s.y)], true
		}
	}
	q, k, v := a.parts(x)
	dq, dk, dv := a.parts(d)
	a.attention.backward(w, dy, q, k, v, dq, dk, dv)
}

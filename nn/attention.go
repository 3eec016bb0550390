package nn

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// DotProductAttention is the core of attention, without projections or weights. Each head computes softmax(q·k/√dim)·v. The layer's three
// inputs are the queries [queries, heads, dim], the keys [keys, groups, dim] and the values [keys, groups, value_dim], and its output has
// the shape [queries, heads, value_dim]. Consecutive heads share the keys and values of a group. Masked keys receive a weight of zero.
// In self-attention, a fourth input may add a bias to the scores: see [RelativePositionBias].
type DotProductAttention struct {
	Dropout       float64 `yaml:"dropout" json:"dropout"`                 // dropout rate of the attention weights, in [0, 1)
	UseCausalMask bool    `yaml:"use_causal_mask" json:"use_causal_mask"` // whether to apply a causal mask, so that a timestep cannot attend to later ones
	// If set, a timestep attends only to those at a smaller distance (sliding window attention). Time grows with the window, not with
	// the square of the sequence length.
	Window int `yaml:"window,later,omitempty" json:"window,omitempty"`
	Place  `yaml:",inline"`
}

func (*DotProductAttention) Kind() string { return "dot_product_attention" }

// Validate implements [LayerSpec].
func (a *DotProductAttention) Validate() error {
	const want = "three names: query, key and value, and optionally a position bias"
	if a.Inputs == "" {
		return field.Missing("inputs", want)
	}
	n := len(a.Inputs.List())
	return errors.Join(checkFraction("dropout", a.Dropout), field.Between("window", a.Window, 0, maxInput), field.Check(n == 3 || n == 4, "inputs", a.Inputs, want))
}

func (a *DotProductAttention) add(b *builder) error {
	query, key, value := b.m.stages[b.sources[0]], b.m.stages[b.sources[1]], b.m.stages[b.sources[2]]
	if key.mask != value.mask && key.mask >= 0 && value.mask >= 0 {
		return errors.New("keys and values have different padding masks: set mask_zero: false in one of the embeddings")
	}
	core, err := a.core(b, query.shape, key.shape, value.shape, query.mask, max(key.mask, value.mask))
	if err != nil {
		return err
	}
	biased := len(b.sources) > 3
	if biased {
		if err := b.checkBias(b.m.stages[b.sources[3]], core); err != nil {
			return err
		}
	}
	// If positions are compared, two sequences with different masks must both store all their rows.
	compares := (a.UseCausalMask || a.Window > 0 || biased) && core.queries != core.keys
	if compares || key.mask != value.mask {
		b.readsAll(core.keys.slot)
	}
	if compares {
		b.readsAll(query.mask)
	}
	b.begin(mergedAttention{core}, b.sources...)
	if err := b.setShape(core.shape(), false); err != nil {
		return err
	}
	b.flops += core.flops()
	b.mask, b.reusable, b.end = query.mask, true, a.Kind()
	return nil
}

// core checks the shapes of the queries, keys and values, and returns the attention between them. The masks are those of the queries and
// of the keys.
func (a *DotProductAttention) core(b *builder, q, k, v []int, queryMask, keyMask int) (c attention, err error) {
	switch {
	case b.kept > 0 && !a.UseCausalMask:
		return c, errors.New("incremental decoding requires causal attention: set use_causal_mask: true, or use a transformer_decoder with one input")
	case len(q) != 3 || len(k) != 3 || len(v) != 3:
		return c, fmt.Errorf("expected inputs of shape timesteps x heads x features, got %s, %s and %s", shapeString(q), shapeString(k), shapeString(v))
	case k[0] != v[0]:
		return c, fmt.Errorf("values and keys must have the same length, got %d and %d timesteps", v[0], k[0])
	case k[1] != v[1] || q[1]%k[1] != 0:
		return c, fmt.Errorf("keys and values must have the same number of heads, which divides that of the queries (%d), got %d and %d", q[1], k[1], v[1])
	case q[2] != k[2]:
		return c, fmt.Errorf("the heads of queries and keys must have the same size, got %d and %d", q[2], k[2])
	case a.UseCausalMask && q[0] > k[0]:
		return c, fmt.Errorf("use_causal_mask requires at least as many keys as queries, got %d queries and %d keys", q[0], k[0])
	}
	c.Attention = kernel.Attention{Heads: q[1], Groups: k[1], Dim: q[2], ValueDim: v[2], Causal: a.UseCausalMask, Window: a.Window}
	c.queries, c.keys = timeAxis{queryMask, q[0]}, timeAxis{keyMask, k[0]}
	c.positions = b.kept
	c.tail = b.markTail(queryMask, true)
	b.cached += c.Groups * c.CacheWidth()
	draw := b.draw()
	if a.Dropout > 0 {
		c.drop = newDropout(a.Dropout, 1, draw)
		b.deterministic = false
	}
	return c, nil
}

// attention is scaled dot-product attention: see [kernel.Attention].
//
//	q [n, queries, heads·dim]   k, v [n, keys, groups·dim]   y [n, queries, heads·valueDim]
type attention struct {
	kernel.Attention
	queries, keys timeAxis
	drop          dropout // of the attention weights; width 0: none
	rotary                // applied to the queries and keys, if attention is fused: see attention_fused.go
	positions     int     // the maximum length of a Decoder's sequences; 0 outside a Decoder
	tail          tailMark

	split   bool // all threads share each sample of the current pass: see kernel.Span.Split
	maxKeys int  // of a sample, within the capacity of the workspace
	stats   []float32
	turns   []float32 // [steps, dim]: cosines and sines of rotary embeddings
}

// shape is that of a sample of y.
func (a *attention) shape() []int { return []int{a.queries.steps, a.Heads, a.ValueDim} }

// width is that of a row of y.
func (a *attention) width() int { return a.Heads * a.ValueDim }

func (a *attention) flops() int64 {
	return 2 * int64(a.queries.steps) * int64(a.within(a.keys.steps)) * int64(a.Heads) * int64(a.Dim+a.ValueDim)
}

// within returns how many of some keys are in the window of a query.
func (a *attention) within(keys int) int {
	switch {
	case a.Window == 0:
		return keys
	case a.Causal:
		return min(keys, a.Window)
	}
	return min(keys, 2*a.Window-1)
}

// attentionOp is attention with its buffers, wherever its operands are stored.
type attentionOp interface {
	forward(w *Workspace, x qkv) (y []float32)
	// backward writes those of the gradients dx that are not empty.
	backward(w *Workspace, dy []float32, x, dx qkv)
}

func (a attention) bound(mem *arena, maxBatch int) attentionOp {
	if a.positions > 0 {
		return a.withCache(mem, maxBatch)
	}
	a.bindTo(mem, maxBatch)
	return &a
}

func (a *attention) bindTo(mem *arena, maxBatch int) {
	mem.output(maxBatch * a.queries.steps * a.width())
	a.stats = mem.take(mem.fill.of(maxBatch * a.queries.steps * a.Heads * kernel.AttentionStats))
	a.maxKeys = a.keys.longest(mem)
	mem.share(a.Room(a.maxKeys))
	if mem.sharing {
		a.reserveShared(mem, maxBatch)
	}
	if a.drop.width > 0 {
		a.drop.streams = mem.streams(maxBatch)
	}
	if a.wavelength > 0 {
		a.turns = mem.rotaryTable(a.rotary, max(a.queries.steps, a.keys.steps), a.Dim)
	}
}

// of returns the span of sample i that a part computes, and its statistics. The items of a part are the head groups of all
// samples.
func (a *attention) of(p part, i int) (at kernel.Span, stats []float32) {
	queries, _ := a.queries.stored(p.w, i)
	keys, _ := a.keys.stored(p.w, i)
	at = kernel.Span{Queries: queries.len(), Keys: keys.len(), Mask: a.keys.mask(p.w, i), First: max(p.lo-i*a.Groups, 0), Split: a.split}
	at.Groups = min(p.hi-i*a.Groups, a.Groups) - at.First
	if a.drop.active {
		at.Drop = kernel.WeightDrop{
			Stream: a.drop.streams[i], Threshold: a.drop.threshold, Scale: a.drop.scale,
			Queries: a.queries.steps, Keys: a.keys.steps, FirstQuery: queries.lo, FirstKey: keys.lo,
		}
	}
	return at, a.queries.sample(p.w, a.stats, i, a.Heads*kernel.AttentionStats)
}

// rotate applies rotary embeddings, if any, to the queries and keys of a span of sample i.
func (a *attention) rotate(p part, i int, at kernel.Span, x qkv, reverse bool) {
	if a.wavelength == 0 {
		return
	}
	queries, _ := a.queries.stored(p.w, i)
	keys, _ := a.keys.stored(p.w, i)
	heads := a.Heads / a.Groups
	p.s.Rotate(x.q.of(p.w, i).Right(at.First*heads*a.Dim), a.turns[queries.lo*a.Dim:], at.Queries, at.Groups*heads, a.Dim, reverse)
	p.s.Rotate(x.k.of(p.w, i).Right(at.First*a.Dim), a.turns[keys.lo*a.Dim:], at.Keys, at.Groups, a.Dim, reverse)
}

// qkv holds the operands of attention, or their gradients.
type qkv struct {
	q, k, v vectors
	bias    []float32 // [n, heads, 2·steps-1], or nil
}

// biasOf returns the part of sample i in a bias, or in its gradient, for the distances between some keys.
func (a *attention) biasOf(bias []float32, i, keys int) kernel.Steps {
	if bias == nil {
		return kernel.Steps{}
	}
	distances := 2*a.keys.steps - 1
	return kernel.Steps{X: row(bias, i, a.Heads*distances)[a.keys.steps-keys:], Stride: distances}
}

// vectors is one part of a matrix [rows, stride], from element at of each row on.
type vectors struct {
	x          []float32
	time       timeAxis
	stride, at int
}

// of returns the rows of sample i.
func (s vectors) of(w *Workspace, i int) kernel.Steps {
	if s.x == nil {
		return kernel.Steps{}
	}
	return kernel.Steps{X: s.time.sample(w, s.x, i, s.stride)[s.at:], Stride: s.stride}
}

// from returns the rows that begin with the given one.
func (s vectors) from(row int) kernel.Steps {
	return kernel.Steps{X: s.x[row*s.stride+s.at:], Stride: s.stride}
}

// attentionArgs holds the operands of attention and, in a backward pass, their gradients.
type attentionArgs struct {
	*attention
	x, dx qkv
}

// divide distributes the head groups of all samples among threads. y is the output or its gradient.
func (a attentionArgs) divide(w *Workspace, y []float32, do func(attentionArgs, part)) {
	divide(w, a.division(w, a.x.bias == nil), w.n*a.Groups, a, y, nil, do)
}

// division returns how the head groups are divided among threads. If there are fewer groups than threads and the pass
// is splittable, it sets a.split instead.
func (a *attention) division(w *Workspace, splittable bool) kernel.Division {
	keys := a.keys.rows(w) / w.n
	cost := kernel.ProductCost(a.queries.rows(w), a.within(keys), a.Heads*(a.Dim+a.ValueDim))
	if a.split = splittable && keys <= kernel.MostSplitKeys && w.n*a.Groups < w.scratch.Threads(cost); a.split {
		return kernel.Division{}
	}
	return w.scratch.Dynamic(cost)
}

func (a *attention) forward(w *Workspace, x qkv) []float32 {
	a.drop.active = w.train && a.drop.width > 0
	for i := 0; i < w.n && a.drop.active; i++ {
		a.drop.streams[i] = a.drop.stream(w, i)
	}
	y := w.output(a.queries.rows(w) * a.width())
	if w.sharing {
		attentionArgs{attention: a, x: x}.forwardShared(w, y)
		return y
	}
	attentionArgs{attention: a, x: x}.divide(w, y, func(a attentionArgs, p part) {
		x, y := a.x, vectors{x: p.dst, time: a.queries, stride: a.width()}
		for i := p.lo / a.Groups; i*a.Groups < p.hi && !p.cancelled(); i++ {
			at, stats := a.of(p, i)
			at.Bias = a.biasOf(x.bias, i, at.Keys)
			a.rotate(p, i, at, x, false)
			a.Forward(p.s, at, x.q.of(p.w, i), x.k.of(p.w, i), x.v.of(p.w, i), y.of(p.w, i), stats, p.work(a.Room(at.Keys)))
		}
	})
	return y
}

func (a *attention) backward(w *Workspace, dy []float32, x, dx qkv) {
	if w.sharing {
		attentionArgs{a, x, dx}.backwardShared(w, dy)
		return
	}
	attentionArgs{a, x, dx}.divide(w, dy, func(a attentionArgs, p part) {
		x, dx, dy := a.x, a.dx, vectors{x: p.dst, time: a.queries, stride: a.width()}
		for i := p.lo / a.Groups; i*a.Groups < p.hi && !p.cancelled(); i++ {
			at, stats := a.of(p, i)
			at.Bias, at.BiasGrad = a.biasOf(x.bias, i, at.Keys), a.biasOf(dx.bias, i, at.Keys)
			a.Backward(p.s, at, x.q.of(p.w, i), x.k.of(p.w, i), x.v.of(p.w, i), dy.of(p.w, i), dx.q.of(p.w, i), dx.k.of(p.w, i), dx.v.of(p.w, i), stats, p.work(a.Room(at.Keys)))
			a.rotate(p, i, at, dx, true)
		}
	})
}

// mergedAttention is attention whose queries, keys, values and bias are the outputs of stages.
type mergedAttention struct{ attention }

type mergedAttentionOp struct {
	plan    attention
	core    attentionOp
	targets gradientTargets
}

func (a mergedAttention) bind(mem *arena, maxBatch int) mergeOp {
	return &mergedAttentionOp{plan: a.attention, core: a.bound(mem, maxBatch)}
}

// separate returns the queries, keys, values and bias in four matrices, or their gradients.
func (a *attention) separate(x [4][]float32) qkv {
	return qkv{
		vectors{x: x[0], time: a.queries, stride: a.Heads * a.Dim},
		vectors{x: x[1], time: a.keys, stride: a.Groups * a.Dim},
		vectors{x: x[2], time: a.keys, stride: a.Groups * a.ValueDim},
		x[3],
	}
}

func (a *mergedAttentionOp) forward(w *Workspace, sources []*stageOp) []float32 {
	return a.core.forward(w, a.plan.separate(outputsOf(sources)))
}

func (a *mergedAttentionOp) backward(w *Workspace, dy []float32, sources []*stageOp) {
	d := a.targets.begin(sources, false)
	clear(d[3])
	a.core.backward(w, dy, a.plan.separate(outputsOf(sources)), a.plan.separate(d))
	a.targets.end(w, sources)
}

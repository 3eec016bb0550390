package nn

import (
	"cmp"
	"slices"
)

// In a block, the layers of self-attention are fused if they appear in this order, and if no other layer takes their outputs or shares them:
//
//	x ─┬─ projection ─ rotary_embedding ─┐
//	   ├─ projection ─ rotary_embedding ─┼─ dot_product_attention        the rotary embeddings are optional, but equal and not partial
//	   └─ projection ────────────────────┘
//
// One operation then writes the queries, keys and values side by side, and the next operation rotates each head while
// it is in the cache. The gradient of x is summed in another order than without fusion, so this rule is part of the
// numerics.

// fusedAttention stands for these layers. It has the name of the last one and the inputs of the first.
type fusedAttention struct {
	DotProductAttention
	before []namedLayer // the projections and rotary embeddings
	rotary rotary
}

// fuseAttention returns the layers of a block with each self-attention fused.
func fuseAttention(layers []namedLayer) []namedLayer {
	uses, previous := newScope(layers).wanted, wholeSample
	for i := 0; i < len(layers); i++ {
		if f, n := matchAttention(layers[i:], previous, uses); f != nil && !appliesAgain(layers, layers[i:i+n]) {
			fused := layers[i+n-1]
			fused.spec, fused.frozen = f, layers[i].frozen
			layers = slices.Replace(layers, i, i+n, fused)
		}
		previous = layers[i].name
	}
	return layers
}

// matchAttention returns the self-attention with which layers begin, and the number of its layers, or nil. previous names the layer before
// them, and uses counts the names in all inputs.
func matchAttention(layers []namedLayer, previous string, uses map[string]int) (f *fusedAttention, n int) {
	inputs := placeOf(layers[0].spec).Inputs
	var operands []string
	var turns [3]rotary
	for i := range turns {
		if n+1 >= len(layers) {
			return nil, 0
		}
		l := layers[n]
		p, ok := l.spec.(*Projection)
		if !ok || l.frozen != layers[0].frozen || i > 0 && p.Inputs != cmp.Or(inputs, Names(previous)) {
			return nil, 0
		}
		n++
		if r, ok := layers[n].spec.(*RotaryEmbedding); ok && r.Inputs == "" && r.Dim == 0 && uses[l.name] == 0 && rotates(p.shape(1)) {
			l, turns[i], n = layers[n], rotary{r.MaxWavelength, r.Scaling}, n+1
		}
		if uses[l.name] != 1 {
			return nil, 0
		}
		operands = append(operands, l.name)
	}
	if n == len(layers) || turns[0] != turns[1] || turns[2] != (rotary{}) {
		return nil, 0
	}
	a, ok := layers[n].spec.(*DotProductAttention)
	if !ok || !slices.Equal(a.Inputs.List(), operands) {
		return nil, 0
	}
	f = &fusedAttention{*a, slices.Clone(layers[:n]), turns[0]}
	f.Inputs = inputs
	return f, n + 1
}

func (f *fusedAttention) add(b *builder) error {
	var projections []namedLayer
	var shapes [][]int
	for _, l := range f.before {
		if p, ok := l.spec.(*Projection); ok {
			l.name = b.prefix + l.name
			projections, shapes = append(projections, l), append(shapes, p.shape(b.shape[0]))
		}
	}
	rows, err := b.project(projections...)
	if err != nil {
		return err
	}
	if b.block.lists(f) {
		f.list(b, rows)
	}
	core, err := f.core(b, shapes[0], shapes[1], shapes[2], b.mask, b.mask)
	if err != nil {
		return err
	}
	core.rotary = f.rotary
	return b.push(operation{
		plan: selfAttention{core}, name: f.Kind(), shape: core.shape(),
		reusable: true, ownGradient: true, keepsTime: true, packed: true, flops: core.flops(),
	})
}

// list adds the layers before the attention to the summary, given the rows of the projections. Their memory counts towards the attention.
func (f *fusedAttention) list(b *builder, projections []Row) {
	var row Row
	for _, l := range f.before {
		if _, ok := l.spec.(*Projection); ok {
			row, projections = projections[0], projections[1:]
		} else {
			row = Row{Output: row.Output}
		}
		row.Name, row.Kind, row.Depth = b.prefix+l.name, l.spec.Kind(), b.depth
		b.extents = append(b.extents, extent{b.position(), b.position(), len(b.m.rows)})
		b.m.rows, b.flops = append(b.m.rows, row), b.flops-row.FLOPs
	}
}

// selfAttention is attention whose queries, keys and values are concatenated in each row.
type selfAttention struct{ attention }

type selfAttentionOp struct {
	plan attention
	core attentionOp
	x    []float32
}

func (a selfAttention) bind(mem *arena, maxBatch int) op {
	return &selfAttentionOp{plan: a.attention, core: a.bound(mem, maxBatch)}
}

// concatenated returns the queries, keys and values in x, or their gradients.
func (a *attention) concatenated(x []float32) qkv {
	keys, values := a.Heads*a.Dim, (a.Heads+a.Groups)*a.Dim
	q := vectors{x: x, time: a.queries, stride: values + a.Groups*a.ValueDim}
	k, v := q, q
	k.at, v.at = keys, values
	return qkv{q: q, k: k, v: v}
}

func (a *selfAttentionOp) forward(w *Workspace, x []float32) []float32 {
	a.x = x
	return a.core.forward(w, a.plan.concatenated(x))
}

func (a *selfAttentionOp) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(len(a.x))
	a.core.backward(w, dy, a.plan.concatenated(a.x), a.plan.concatenated(dx))
	return dx
}

package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/delta"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// GatedDeltaRule is the causal linear attention of Gated DeltaNet (Yang et al. 2025). Its inputs are the concatenated queries, keys and
// values, and each head's decay (-log α) and β. It normalizes queries and keys, and skips masked timesteps. The output is [timesteps, heads,
// value_dim].
type GatedDeltaRule struct {
	NumKeyHeads int `yaml:"num_key_heads" json:"num_key_heads"` // number of query and key heads
	KeyDim      int `yaml:"key_dim" json:"key_dim"`             // size of each query and key head
	Place       `yaml:",inline"`
}

func (*GatedDeltaRule) Kind() string { return "gated_delta_rule" }

// Validate implements [LayerSpec].
func (l *GatedDeltaRule) Validate() error {
	return errors.Join(checkUnits("num_key_heads", l.NumKeyHeads), checkUnits("key_dim", l.KeyDim),
		field.Check(len(l.Inputs.List()) == 3, "inputs", l.Inputs, "three names: the queries, keys and values, the decay, and beta"))
}

func (l *GatedDeltaRule) add(b *builder) error {
	shapes, mask := b.shapesOf(b.sources), b.m.stages[b.sources[0]].mask
	x, gates := shapes[0], shapes[1]
	if len(x) != 2 || len(gates) != 2 || x[0] != gates[0] || !slices.Equal(gates, shapes[2]) {
		return fmt.Errorf("expected inputs of shape timesteps x features and twice timesteps x heads, got %s, %s and %s", shapeString(x), shapeString(gates), shapeString(shapes[2]))
	}
	if slices.ContainsFunc(b.sources, func(i int) bool { return b.m.stages[i].mask != mask }) {
		return errors.New("the inputs have different padding masks")
	}
	heads, values := gates[1], x[1]-2*l.NumKeyHeads*l.KeyDim
	if heads%l.NumKeyHeads != 0 {
		return field.Check(false, "num_key_heads", l.NumKeyHeads, "a divisor of the %d heads of the decay", heads)
	}
	if values <= 0 || values%heads != 0 {
		return fmt.Errorf("expected %d features for the queries and keys and a positive multiple of %d for the values, got %d in all", x[1]-values, heads, x[1])
	}
	r := deltaRule{Rule: delta.Rule{KeyDim: l.KeyDim, ValueDim: values / heads}, time: timeAxis{mask, x[0]}, heads: heads, keyHeads: l.NumKeyHeads}
	r.state = b.recurrentState(heads * r.StateLen())
	b.begin(r, b.sources...)
	if err := b.setShape([]int{x[0], heads, r.ValueDim}, false); err != nil {
		return err
	}
	b.flops += int64(x[0]) * int64(heads) * int64(r.FLOPs())
	b.mask, b.reusable, b.end = mask, true, l.Kind()
	return nil
}

// deltaRule is the operation of a [GatedDeltaRule]. Consecutive heads share a key head, and threads divide the key heads of all
// sequences. Package delta has the formulas.
//
//	x[0] [rows, 2·keyHeads·KeyDim + heads·ValueDim]   x[1], x[2] [rows, heads]   y [rows, heads·ValueDim]
type deltaRule struct {
	delta.Rule
	time            timeAxis
	heads, keyHeads int
	state           interval // see builder.recurrentState

	x, dx   [4][]float32
	targets gradientTargets
}

func (r deltaRule) bind(mem *arena, maxBatch int) mergeOp {
	mem.output(maxBatch * r.time.steps * r.heads * r.ValueDim)
	if mem.pooled {
		mem.share(r.StateLen() + r.ForwardRoom())
	} else {
		mem.share(r.BackwardRoom(r.time.longest(mem)))
	}
	return &r
}

// operands returns the part of x that belongs to a head, from a row on.
func (r *deltaRule) operands(x [4][]float32, row, head int) delta.Operands {
	keys := r.keyHeads * r.KeyDim
	all := kernel.Steps{X: x[0], Stride: 2*keys + r.heads*r.ValueDim}.After(row)
	q := all.Right(head / (r.heads / r.keyHeads) * r.KeyDim)
	gate := func(x []float32) kernel.Steps { return kernel.Steps{X: x, Stride: r.heads}.After(row).Right(head) }
	return delta.Operands{Q: q, K: q.Right(keys), V: all.Right(2*keys + head*r.ValueDim), Decay: gate(x[1]), Beta: gate(x[2])}
}

// outputs is like operands, for y or its gradient.
func (r *deltaRule) outputs(y []float32, row, head int) kernel.Steps {
	return kernel.Steps{X: y, Stride: r.heads * r.ValueDim}.After(row).Right(head * r.ValueDim)
}

// eachHead calls do for each head of each sequence. y is the output or its gradient.
func (r *deltaRule) eachHead(w *Workspace, y []float32, do func(r *deltaRule, p part, s sequence, head int)) {
	type call struct {
		*deltaRule
		do func(*deltaRule, part, sequence, int)
	}
	cost := kernel.ProductCost(len(y)/r.ValueDim, 1, r.FLOPs()/2)
	divide(w, w.scratch.Dynamic(cost), w.sequences()*r.keyHeads, call{r, do}, y, nil, func(c call, p part) {
		group := c.heads / c.keyHeads
		for item := p.lo * group; item < p.hi*group && !p.cancelled(); item++ {
			c.do(c.deltaRule, p, c.time.sequence(p.w, item/c.heads, c.state), item%c.heads)
		}
	})
}

func (r *deltaRule) forward(w *Workspace, sources []*stageOp) []float32 {
	r.x = outputsOf(sources)
	y := w.output(len(r.x[1]) * r.ValueDim)
	r.eachHead(w, y, func(r *deltaRule, p part, s sequence, head int) {
		work := p.work(r.ForwardRoom() + r.StateLen())
		state := work[r.ForwardRoom():]
		if s.state != nil {
			state = row(s.state, head, r.StateLen())
		} else {
			clear(state)
		}
		r.Forward(p.s, delta.Span{Steps: s.steps, Mask: s.mask}, r.operands(r.x, s.row, head), r.outputs(p.dst, s.row, head), state, work)
	})
	w.updated(r.state)
	return y
}

func (r *deltaRule) backward(w *Workspace, dy []float32, sources []*stageOp) {
	r.x, r.dx = outputsOf(sources), r.targets.begin(sources, true)
	for _, d := range r.dx {
		w.clear(d)
	}
	r.eachHead(w, dy, func(r *deltaRule, p part, s sequence, head int) {
		x, dx := r.operands(r.x, s.row, head), r.operands(r.dx, s.row, head)
		r.Backward(p.s, delta.Span{Steps: s.steps, Mask: s.mask}, x, dx, r.outputs(p.dst, s.row, head), p.work(r.BackwardRoom(s.steps)))
	})
	r.targets.end(w, sources)
}

package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Decoder runs a causal model incrementally, as needed for autoregressive text generation. It caches the keys and values of
// earlier timesteps (a KV cache), so each new timestep is computed without recomputing the sequence. Its results are bit-identical
// to those of [Workspace.Forward] on the whole sequence.
//
// A Decoder is not safe for concurrent use.
type Decoder struct {
	w         *Workspace
	sequences int
	steps     int
}

// DecoderSteps is the maximum number of timesteps that a [Decoder] processes in one forward pass.
const DecoderSteps = 64

// stepwise lists the kinds of primitive layers whose output at a timestep depends only on that timestep and earlier ones.
var stepwise = []string{
	"activation", "add", "average", "concat", "dense", "dot_product_attention", "dropout", "embedding", "layer_normalization", "layer_scale",
	"leaky_relu", "maximum", "multiply", "normalization", "position_embedding", "projection", "rescaling", "rms_normalization",
	"rotary_embedding", "shared", "sine_position_encoding", "subtract", "token_and_position_embedding",
}

// NewDecoder returns a decoder for a causal model with inputs of shape [timesteps, ...]. batch is the number of sequences decoded
// together, and input[0] is their maximum length. That may exceed the length in training if the model's position encoding allows
// it. Loss and metrics are ignored. The parameters are those of the model that [Build] returns for the same spec.
func NewDecoder(spec Spec, input []int, batch int) (*Decoder, error) {
	if _, err := volume(input); err != nil {
		return nil, err
	}
	if len(spec.Inputs) > 1 {
		return nil, errors.New("incremental decoding requires a single input sequence, but the data has several inputs")
	}
	step := slices.Clone(input)
	step[0] = 1
	if len(spec.Inputs) == 1 {
		spec.Inputs = []Input{{spec.Inputs[0].Name, step}}
	}
	b := newBuilder(spec)
	b.kept, b.sequences = input[0], batch
	if _, err := b.build(spec, step); err != nil {
		return nil, err
	}
	b.seal()
	b.m.output, b.m.recompute = b.width, true // without a backward pass, this only makes the blocks share their memory
	b.measure()
	rows := batch * min(input[0], DecoderSteps) // all are reserved now: a workspace that grows would lose the KV cache
	return &Decoder{w: b.m.newWorkspace(rows, false, nil).reserve(rows), sequences: batch, steps: input[0]}, nil
}

// Next appends one timestep, x [batch, features], to each sequence and returns the model's output for it. The result is valid
// until the next call. Next panics if the sequences are at their maximum length.
func (d *Decoder) Next(params, x []float32) []float32 { return d.Read(params, x, 1) }

// Read appends up to [DecoderSteps] timesteps, x [batch, timesteps, features], to each sequence and returns the model's output for
// each of them. The result is valid until the next call. Read panics if the sequences would exceed their maximum length.
func (d *Decoder) Read(params, x []float32, steps int) []float32 {
	rows := len(x) / d.w.m.input
	if steps < 1 || steps > min(DecoderSteps, d.steps-d.w.past) || rows%steps != 0 || rows/steps > d.sequences {
		panic("nn: input exceeds the Decoder's maximum length or batch size")
	}
	d.w.fresh = steps
	out := d.w.Forward(params, &Batch{N: rows, X: x}, Key{}, false)
	d.w.past += steps
	return out
}

// ShareWith is like [Workspace.ShareWith].
func (d *Decoder) ShareWith(t kernel.Team) { d.w.ShareWith(t) }

// Len returns the current length of the sequences.
func (d *Decoder) Len() int { return d.w.past }

// Cap returns the maximum length of the sequences.
func (d *Decoder) Cap() int { return d.steps }

// Truncate discards all timesteps from n on.
func (d *Decoder) Truncate(n int) { d.w.past = min(d.w.past, n) }

// Bytes returns the decoder's memory use in bytes.
func (d *Decoder) Bytes() int { return d.w.Bytes() }

// positions returns the maximum sequence length for the current sample. The layers of a decoder treat each timestep as a sample.
func (b *builder) positions() int {
	if b.kept > 0 {
		return b.kept
	}
	return b.shape[0]
}

// checkStepwise returns an error if a decoder can't compute a layer.
func (b *builder) checkStepwise(l LayerSpec) error {
	if b.kept == 0 || !isPrimitive(l) || slices.Contains(stepwise, l.Kind()) {
		return nil
	}
	return fmt.Errorf("%s does not support incremental decoding, because it mixes timesteps; the supported layers are %s, and those that consist of them, such as transformer_decoder", l.Kind(), field.Either(stepwise))
}

// cachedAttention is the [attention] of a [Decoder]: it receives the next timesteps of each sequence and caches all keys and values.
type cachedAttention struct {
	attention
	kept   []float32 // [sequences, steps, groups·(dim+valueDim)]: the keys and values of each timestep
	mask   []float32 // [sequences, steps], of keys
	newest int       // slot of the mask of the new keys; -1: none
}

// withCache returns the attention with its buffers and its KV cache.
func (a attention) withCache(mem *arena, maxBatch int) *cachedAttention {
	o := &cachedAttention{attention: a, newest: a.keys.slot}
	o.keys = timeAxis{-1, a.cache.steps}
	o.bindTo(mem, maxBatch)
	rows := a.cache.sequences * a.cache.steps
	o.kept, o.mask = mem.take(rows*a.Groups*(a.Dim+a.ValueDim)), mem.take(rows)
	return o
}

// forward distributes the head groups of all sequences among threads.
func (a *cachedAttention) forward(w *Workspace, x qkv) []float32 {
	const transposing = 8 // the keys costs as much as this many queries
	type call struct {
		*cachedAttention
		x qkv
	}
	sequences, y := w.n/w.fresh, w.output(w.n*a.width())
	for i := 0; i < sequences && a.newest >= 0; i++ {
		copy(row(a.mask, i, a.keys.steps)[w.past:], row(w.masks[a.newest].values, i, w.fresh))
	}
	cost := kernel.ProductCost(w.n+transposing*sequences, a.within(w.past+w.fresh), a.Heads*(a.Dim+a.ValueDim))
	divide(w, w.scratch.Dynamic(cost), sequences*a.Groups, call{a, x}, y, nil, func(c call, p part) {
		for item := p.lo; item < p.hi; item++ {
			c.attend(p, c.x, item/c.Groups, item%c.Groups)
		}
	})
	return y
}

// attend caches the new keys and values of head group g of sequence i, and computes the output of its heads.
func (a *cachedAttention) attend(p part, x qkv, i, g int) {
	past, fresh, heads, cached := p.w.past, p.w.fresh, a.Heads/a.Groups, a.Groups*(a.Dim+a.ValueDim)
	q, newKeys, newValues := x.q.from(i*fresh), x.k.from(i*fresh), x.v.from(i*fresh)
	k := kernel.Steps{X: row(a.kept, i, a.keys.steps*cached), Stride: cached}
	v := k.Right(a.Groups * a.Dim)
	for t := range fresh {
		copy(row(k.After(past+t).X, g, a.Dim), row(newKeys.After(t).X, g, a.Dim))
		copy(row(v.After(past+t).X, g, a.ValueDim), row(newValues.After(t).X, g, a.ValueDim))
	}
	if a.wavelength > 0 {
		turns := a.turns[past*a.Dim:]
		kernel.Rotate(q.Right(g*heads*a.Dim), turns, fresh, heads, a.Dim, false)
		kernel.Rotate(k.After(past).Right(g*a.Dim), turns, fresh, 1, a.Dim, false)
	}
	at := kernel.Span{Queries: fresh, Keys: past + fresh, Past: past, First: g, Groups: 1}
	if a.newest >= 0 {
		at.Mask = row(a.mask, i, a.keys.steps)
	}
	y := kernel.Steps{X: row(p.dst, i, fresh*a.width()), Stride: a.width()}
	a.Forward(p.s, at, q, k, v, y, row(a.stats, i, fresh*a.Heads*kernel.AttentionStats), p.work(a.Room(at.Keys)))
}

func (a *cachedAttention) backward(*Workspace, []float32, qkv, qkv) {
	panic("nn: a Decoder has no backward pass")
}

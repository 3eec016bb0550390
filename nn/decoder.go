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

// stepwise lists the layer kinds whose output at a timestep depends only on that timestep and earlier ones.
var stepwise = []string{
	"activation", "add", "average", "concat", "dense", "dropout", "embedding", "layer_normalization", "layer_scale", "leaky_relu", "maximum", "multi_head_attention",
	"multiply", "normalization", "position_embedding", "rescaling", "residual", "rms_normalization", "shared", "sine_position_encoding", "subtract",
	"token_and_position_embedding", "transformer_decoder",
}

// NewDecoder returns a decoder for a causal model with inputs of shape [timesteps, ...]. batch is the number of sequences decoded
// together, and input[0] is their maximum length. That may exceed the length in training if the model's position encoding allows
// it. Loss and metrics are ignored. The parameters are those of the model that [Build] returns for the same spec.
func NewDecoder(spec Spec, input []int, batch int) (*Decoder, error) {
	if _, err := volume(input); err != nil {
		return nil, err
	}
	named, err := spec.named()
	if err != nil {
		return nil, err
	}
	if len(spec.Inputs) > 1 {
		return nil, errors.New("incremental decoding requires a single input sequence, but the data has several inputs")
	}
	step := slices.Clone(input)
	step[0] = 1
	size, err := volume(step)
	if err != nil {
		return nil, err
	}
	b := newBuilder(spec, size, named)
	b.kept, b.sequences = input[0], batch
	var parts []Input
	for _, p := range spec.Inputs {
		parts = append(parts, Input{p.Name, step})
	}
	if err := b.start(step, parts); err != nil {
		return nil, err
	}
	if err := b.layers("", named); err != nil {
		return nil, err
	}
	b.seal()
	b.m.output, b.m.recompute = b.width, true // without a backward pass, this only makes the blocks share their memory
	b.measure()
	return &Decoder{w: b.m.NewWorkspace(batch * min(input[0], DecoderSteps)), sequences: batch, steps: input[0]}, nil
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
	if b.kept == 0 || slices.Contains(stepwise, l.Kind()) {
		return nil
	}
	return fmt.Errorf("%s does not support incremental decoding, because it mixes timesteps; the supported layers are %s", l.Kind(), field.Either(stepwise))
}

// cachedAttention is the [selfAttention] of a [Decoder]: it receives the next timesteps of each sequence and caches all keys and
// values.
type cachedAttention struct {
	attention
	sequences, steps int
}

type growingAttentionOp struct {
	attention
	kept   []float32 // [sequences, steps, groups·(dim+valueDim)]: the keys and values of each timestep
	mask   []float32 // [sequences, steps], of keys
	newest int       // slot of the mask of x; -1: none
}

func (a cachedAttention) bind(mem *arena, maxBatch int) op {
	o := &growingAttentionOp{attention: a.attention, newest: a.keys.slot}
	o.keys = timeAxis{-1, a.steps}
	o.bindTo(mem, maxBatch)
	o.kept, o.mask = mem.take(a.sequences*a.steps*a.Groups*(a.Dim+a.ValueDim)), mem.take(a.sequences*a.steps)
	return o
}

// forward distributes the head groups of all sequences among threads.
func (a *growingAttentionOp) forward(w *Workspace, x []float32) []float32 {
	const transposing = 8 // the keys costs as much as this many queries
	sequences, y := w.n/w.fresh, w.output(w.n*a.width())
	for i := 0; i < sequences && a.newest >= 0; i++ {
		copy(row(a.mask, i, a.keys.steps)[w.past:], row(w.masks[a.newest].values, i, w.fresh))
	}
	cost := kernel.ProductCost(w.n+transposing*sequences, w.past+w.fresh, a.Heads*(a.Dim+a.ValueDim))
	divide(w, w.scratch.Finely(cost), sequences*a.Groups, a, y, x, func(a *growingAttentionOp, p part) {
		for item := p.lo; item < p.hi; item++ {
			a.attend(p, item/a.Groups, item%a.Groups)
		}
	})
	return y
}

// attend caches the new keys and values of head group g of sequence i, and computes the output of its heads.
func (a *growingAttentionOp) attend(p part, i, g int) {
	past, fresh, heads, cached := p.w.past, p.w.fresh, a.Heads/a.Groups, a.Groups*(a.Dim+a.ValueDim)
	stride := a.Heads*a.Dim + cached
	q := kernel.Steps{X: row(p.src, i, fresh*stride), Stride: stride}
	k := kernel.Steps{X: row(a.kept, i, a.keys.steps*cached), Stride: cached}
	for t := range fresh {
		to, from := k.After(past+t).X, q.After(t).Right(a.Heads*a.Dim).X
		copy(row(to, g, a.Dim), row(from, g, a.Dim))
		copy(row(to[a.Groups*a.Dim:], g, a.ValueDim), row(from[a.Groups*a.Dim:], g, a.ValueDim))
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
	a.Forward(p.s, at, q, k, k.Right(a.Groups*a.Dim), y, row(a.stats, i, fresh*a.Heads*kernel.AttentionStats), p.work(a.Room(at.Keys)))
}

func (a *growingAttentionOp) backward(*Workspace, []float32) []float32 {
	panic("nn: a Decoder has no backward pass")
}

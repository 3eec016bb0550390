package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Decoder computes what a model returns for sequences that grow step by step, such as a text that the model itself writes. It
// keeps keys and values of the steps so far, so that a step costs what one step costs and not what the sequence does. Each
// result has the bits that [Workspace.Forward] returns for the same step of the whole sequence.
//
// A Decoder belongs to one goroutine.
type Decoder struct {
	w         *Workspace
	sequences int
	steps     int
}

// DecoderSteps is the most steps of a sequence that a [Decoder] reads in one pass through the model.
const DecoderSteps = 64

// stepwise are the kinds of layers that compute a step from that step and those before it.
var stepwise = []string{
	"activation", "add", "average", "concat", "dense", "dropout", "embedding", "layer_normalization", "leaky_relu", "maximum", "multi_head_attention",
	"multiply", "normalization", "position_embedding", "rescaling", "residual", "rms_normalization", "shared", "sine_position_encoding", "subtract",
	"token_and_position_embedding", "transformer_decoder",
}

// NewDecoder returns a decoder for a model of samples [steps, ...] that attends to earlier steps only. batch is how many
// sequences grow at a time, and input[0] how many steps they can have. That may be more than in training if the
// model's positions allow it. Loss and metrics play no role, and parameters are those of the model that [Build]
// makes.
func NewDecoder(spec Spec, input []int, batch int) (*Decoder, error) {
	if _, err := volume(input); err != nil {
		return nil, err
	}
	named, err := spec.named()
	if err != nil {
		return nil, err
	}
	if len(spec.Inputs) > 1 {
		return nil, errors.New("the data have several inputs, want one sequence")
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
	b.m.output = b.width
	b.measure()
	return &Decoder{w: b.m.NewWorkspace(batch * min(input[0], DecoderSteps)), sequences: batch, steps: input[0]}, nil
}

// Next appends a step to each sequence, x [batch, values of a step], and returns the model's output for it. That is valid until the next
// call. It panics if the sequences have all steps already.
func (d *Decoder) Next(params, x []float32) []float32 { return d.Read(params, x, 1) }

// Read appends up to [DecoderSteps] steps to each sequence, x [batch, steps, values of a step], and returns the model's output for each
// of them. That is valid until the next call. It panics if the sequences can't have so many steps more.
func (d *Decoder) Read(params, x []float32, steps int) []float32 {
	rows := len(x) / d.w.m.input
	if steps < 1 || steps > min(DecoderSteps, d.steps-d.w.past) || rows%steps != 0 || rows/steps > d.sequences {
		panic("nn: a Decoder reads more steps or sequences than it has room for")
	}
	d.w.fresh = steps
	out := d.w.Forward(params, &Batch{N: rows, X: x}, Key{}, false)
	d.w.past += steps
	return out
}

// Len is how many steps the sequences have so far.
func (d *Decoder) Len() int { return d.w.past }

// Cap is how many steps they can have.
func (d *Decoder) Cap() int { return d.steps }

// Truncate makes the decoder forget all steps from n on.
func (d *Decoder) Truncate(n int) { d.w.past = min(d.w.past, n) }

// Bytes returns how much memory the decoder holds.
func (d *Decoder) Bytes() int { return d.w.Bytes() }

// positions is how many steps the sequences of the sample at hand can have. To the layers of a decoder each step is a sample.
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
	return fmt.Errorf("%s looks at several steps of a sequence at once, want one of these layers to continue sequences step by step: %s", l.Kind(), field.Either(stepwise))
}

// growingAttention is [selfAttention] of a [Decoder]: it gets the next steps of each sequence and keeps keys and values of all.
type growingAttention struct {
	attention
	sequences, steps int
}

type growingAttentionOp struct {
	attention
	kept   []float32 // [sequences, steps, stride]: rows like those of x
	mask   []float32 // [sequences, steps], of keys
	newest int       // slot of the mask of x; -1: none
}

func (a growingAttention) bind(mem *arena, maxBatch int) op {
	o := &growingAttentionOp{attention: a.attention, newest: a.slot}
	o.span.Keys, o.slot = a.steps, -1
	o.bindTo(mem, maxBatch)
	_, _, v := o.parts(nil, a.steps)
	o.kept, o.mask = mem.take(a.sequences*a.steps*v.stride), mem.take(a.sequences*a.steps)
	return o
}

func (a *growingAttentionOp) forward(w *Workspace, x []float32) []float32 {
	steps, past, fresh := a.span.Keys, w.past, w.fresh
	q, k, v := a.parts(a.kept, steps)
	for i := range w.n / fresh {
		copy(row(a.kept, i, steps*v.stride)[past*v.stride:], row(x, i, fresh*v.stride))
		at := kernel.Span{Queries: fresh, Keys: past + fresh, Past: past}
		if a.newest >= 0 {
			at.Mask = row(a.mask, i, steps)
			copy(at.Mask[past:], row(w.masks[a.newest], i, fresh))
		}
		queries := q.of(i).After(past)
		if a.wavelength > 0 {
			turns := a.turns[past*a.Dim:]
			kernel.Rotate(queries, turns, fresh, a.Heads, a.Dim, false)
			kernel.Rotate(k.of(i).After(past), turns, fresh, a.Groups, a.Dim, false)
		}
		y := kernel.Steps{X: row(a.y, i, fresh*a.width()), Stride: a.width()}
		a.Forward(&w.scratch, at, queries, k.of(i), v.of(i), y, row(a.stats, i, fresh*a.Heads*kernel.AttentionStats), w.work)
	}
	return a.y[:w.n*a.width()]
}

func (a *growingAttentionOp) backward(*Workspace, []float32) []float32 {
	panic("nn: Backward of a Decoder")
}

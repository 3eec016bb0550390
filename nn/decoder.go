package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/kvcache"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Decoder runs a causal model incrementally, as needed for autoregressive text generation. It caches the keys and values of
// earlier timesteps (a KV cache), so each new timestep is computed without recomputing the sequence. Its results are bit-identical
// to those of [Workspace.Forward] on the whole sequence.
//
// A Decoder is not safe for concurrent use.
type Decoder struct{ *decoderState }

// decoderState is behind a pointer, so that a Decoder is comparable.
type decoderState struct {
	w        *Workspace
	steps    int
	cached   int         // values of a timestep in the KV cache
	stateLen int         // values of the recurrent state of a sequence
	classes  int         // width of the final softmax, which is not among the operations of w; 0: there is none
	narrowed [][]float32 // buffers for the outputs of stages: see narrow

	// The sequences of Read.
	pool      *kvcache.Pool
	sequences []kvcache.Extension
	past      int
}

// decoderPass describes the samples of a Decoder's forward pass, each of which is one timestep of a sequence.
type decoderPass struct {
	extensions []kvcache.Extension
	firstRows  []int // of each extension
	positions  []int // of each row in its sequence
	wanted     []int // the rows whose output is needed
	cached     int   // values of each timestep that the layers so far have written to the KV cache
	updated    int   // values of the recurrent state that they have updated
}

// begin starts a pass.
func (p *decoderPass) begin(extensions []kvcache.Extension) {
	*p = decoderPass{extensions: extensions, firstRows: p.firstRows[:0], positions: p.positions[:0], wanted: p.wanted[:0]}
	for _, e := range extensions {
		p.firstRows = append(p.firstRows, len(p.positions))
		for t := range e.Steps {
			if t >= e.Steps-e.Outputs {
				p.wanted = append(p.wanted, len(p.positions))
			}
			p.positions = append(p.positions, e.Past+t)
		}
	}
}

// DecoderSteps is the maximum number of timesteps that a [Decoder] processes in one forward pass.
const DecoderSteps = 64

// stepwise lists the kinds of primitive layers whose output at a timestep depends only on that timestep and earlier ones.
var stepwise = []string{
	"activation", "add", "average", "concat", "dense", "dot_product_attention", "dropout", "embedding", "layer_normalization", "layer_scale",
	"leaky_relu", "maximum", "multiply", "normalization", "position_embedding", "projection", "rescaling", "rms_normalization",
	"rotary_embedding", "shared", "sine_position_encoding", "slice", "spatial_dropout1d", "subtract",
	"token_and_position_embedding",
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
	b.kept = input[0]
	if _, err := b.build(spec, step); err != nil {
		return nil, err
	}
	d := &Decoder{&decoderState{steps: input[0], cached: b.cached, stateLen: b.stateLen, sequences: make([]kvcache.Extension, batch)}}
	if s, ok := b.last().(softmax); ok {
		d.classes = s.width
		b.chain.plans = b.chain.plans[:len(b.chain.plans)-1]
	}
	b.seal()
	b.m.output = b.width
	b.measure()
	rows := batch * min(input[0], DecoderSteps)
	d.w = b.m.newWorkspace(rows, true, nil).reserve(rows)
	d.w.decoding = new(decoderPass)
	d.narrowed = make([][]float32, len(b.m.stages))
	d.pool = d.NewCache()
	return d, nil
}

// Next appends one timestep, x [batch, features], to each sequence and returns the model's output for it. The result is valid
// until the next call. Next panics if the sequences are at their maximum length.
func (d *Decoder) Next(params, x []float32) []float32 { return d.Read(params, x, 1) }

// Read appends up to [DecoderSteps] timesteps, x [batch, timesteps, features], to each sequence and returns the model's output for
// each of them. The result is valid until the next call. Read panics if the sequences would exceed their maximum length.
func (d *Decoder) Read(params, x []float32, steps int) []float32 {
	rows := len(x) / d.w.m.input
	if steps < 1 || steps > min(DecoderSteps, d.steps-d.past) || rows%steps != 0 || rows/steps > len(d.sequences) {
		panic("nn: input exceeds the Decoder's maximum length or batch size")
	}
	extensions := d.sequences[:rows/steps]
	for i := range extensions {
		e := &extensions[i]
		e.Past, e.Steps, e.Outputs = d.past, steps, steps
		d.pool.Reserve(&e.Sequence, d.past, d.past+steps)
	}
	out := d.Extend(params, x, extensions, nil)
	d.Softmax(out)
	d.past += steps
	return out
}

// NewCache returns a KV cache for [Decoder.Extend]. It suits all decoders of the same spec.
func (d *Decoder) NewCache() *kvcache.Pool { return kvcache.NewPool(d.cached, d.stateLen) }

// Extend is like Read for sequences of different lengths, whose caches the caller keeps. x holds the timesteps of one extension after
// another, in total no more than Read accepts. The result has only the outputs that they ask for, before [Decoder.Softmax]. It is nil if
// cancelled, which is optional, returns true. Caches are internal to dlnode: other programs generate batches with package infer.
func (d *Decoder) Extend(params, x []float32, extensions []kvcache.Extension, cancelled func() bool) []float32 {
	w, pass := d.w, d.w.decoding
	w.Cancelled = cancelled
	pass.begin(extensions)
	w.begin(params, &Batch{N: len(pass.positions), X: x}, Key{}, false)
	narrowed := false
	for i := range w.stages {
		w.forwardStage(i)
		if pass.cached == d.cached && pass.updated == d.stateLen && !narrowed && !w.aborted { // from here on, no row affects another
			d.narrow(i)
			narrowed = true
		}
		if w.aborted || w.n == 0 {
			return nil
		}
	}
	return w.stages[len(w.stages)-1].y
}

// Softmax applies the model's final softmax, if it has one, to outputs of [Decoder.Extend]. Calls may be concurrent.
func (d *Decoder) Softmax(logits []float32) {
	if d.classes > 0 && len(logits) > 0 {
		rows := len(logits) / d.classes
		kernel.Softmax(logits, logits, make([]float32, rows), make([]float32, rows))
	}
}

// narrow reduces the batch to the wanted rows after a stage.
func (d *Decoder) narrow(stage int) {
	w, pass := d.w, d.w.decoding
	for i, s := range w.stages[:stage+1] {
		if w.pool.last[i] > stage {
			d.narrowed[i] = selectRows(d.narrowed[i], s.y, pass.wanted, s.width)
			s.y = d.narrowed[i]
		}
	}
	for _, m := range w.masks {
		selectRows(m.values, m.values, pass.wanted, m.steps)
	}
	pass.positions = selectRows(pass.positions, pass.positions, pass.wanted, 1)
	w.n = len(pass.wanted)
}

// selectRows returns some ascending rows of x. It reuses the memory of dst, which may be x.
func selectRows[T any](dst, x []T, rows []int, width int) []T {
	dst = dst[:0]
	for _, r := range rows {
		dst = append(dst, x[r*width:][:width]...)
	}
	return dst
}

// ShareWith is like [Workspace.ShareWith].
func (d *Decoder) ShareWith(t kernel.Team) { d.w.ShareWith(t) }

// Len returns the current length of the sequences.
func (d *Decoder) Len() int { return d.past }

// Cap returns the maximum length of the sequences.
func (d *Decoder) Cap() int { return d.steps }

// Truncate discards all timesteps from n on. A model with a recurrent state, such as that of a [GatedDeltaRule], can discard only all
// timesteps or none, and otherwise panics.
func (d *Decoder) Truncate(n int) {
	if d.stateLen > 0 && 0 < n && n < d.past {
		panic("nn: a Decoder with a recurrent state can only be truncated to 0 timesteps")
	}
	d.past = min(d.past, n)
}

// Bytes returns the decoder's memory use in bytes when its sequences have their maximum length. See also [Workspace.Bytes].
func (d *Decoder) Bytes() int {
	return d.w.Bytes() + len(d.sequences)*(d.steps*d.pool.StepBytes()+4*d.stateLen)
}

// PassBytes estimates the memory that [Decoder.Extend] allocates for a pass over some timesteps, of which some have outputs. It excludes
// the KV cache.
func (d *Decoder) PassBytes(steps, outputs int) int {
	// A few buffers serve all stages (outputPool), and each grows to the widest result that it has held.
	const hiddenBuffers, outputBuffers = 4, 2
	w, last, hidden := d.w, len(d.w.stages)-1, 0
	for _, s := range w.stages[:last] {
		hidden = max(hidden, s.outputs/w.maxBatch)
	}
	return 4 * (hiddenBuffers*steps*hidden + outputBuffers*outputs*(w.stages[last].outputs/w.maxBatch))
}

// positions returns the maximum sequence length for the current sample. The layers of a decoder treat each timestep as a sample.
func (b *builder) positions() int {
	if b.kept > 0 {
		return b.kept
	}
	return b.shape[0]
}

// checkStepwise returns an error if a decoder can't compute a layer.
func (b *builder) checkStepwise(l LayerSpec) error {
	if b.kept == 0 || !isPrimitive(l) || slices.Contains(stepwise, l.Kind()) || slices.Contains(recurrentKinds, l.Kind()) {
		return nil
	}
	return fmt.Errorf("%s does not support incremental decoding, because it mixes timesteps; the supported layers are %s, and those that consist of them, such as transformer_decoder", l.Kind(), field.Either(slices.Concat(stepwise, recurrentKinds)))
}

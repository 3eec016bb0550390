package nn

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/pages"
)

// BenchmarkLanguageModel is forward and backward of the model of characters in examples/shakespeare.yaml: 12 samples of 64 steps.
func BenchmarkLanguageModel(b *testing.B) {
	const n, steps, vocabulary = 12, 64, 65
	e := NewTokenAndPositionEmbedding(vocabulary, steps, 128)
	e.Name = "embedding"
	layers := []LayerSpec{e}
	for range 4 {
		d := NewTransformerDecoder(512, 4)
		d.Activation, d.NormalizeFirst, d.UseBias = "gelu", true, false
		layers = append(layers, d)
	}
	layers = append(layers, NewLayerNormalization(), &Shared{Layer: "embedding", Reverse: true}, NewActivation("softmax"))
	m, err := Build(Spec{Layers: layers, Loss: sparseCE}, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
	if err != nil {
		b.Fatal(err)
	}
	params, grads := make([]float32, m.NumParams()), make([]float32, m.NumParams())
	m.Init(1, params)
	batch := &Batch{N: n, X: make([]float32, n*steps), Y: make([]float32, n*steps), IDs: make([]uint64, n)}
	for i := range batch.X {
		batch.X[i], batch.Y[i] = float32(i*i%vocabulary), float32(i*i*i%vocabulary)
	}
	w := m.NewWorkspace(n)
	b.ReportAllocs()
	for b.Loop() {
		w.Forward(params, batch, Key{}, true)
		w.Backward(params, grads, nil)
	}
}

// smolLM2 has the shape of SmolLM2-135M.
func smolLM2() Spec {
	return Spec{Layers: llamaLike(smolVocabulary, 576, 1536, 9, 3, 30, 0), Loss: sparseCE, Padded: true}
}

const smolVocabulary = 49152

// smallWeights fills x with small numbers, faster than an initializer.
func smallWeights(x []float32) []float32 {
	for i := range x {
		x[i] = float32(i*7919%1009-504) / 16384
	}
	return x
}

// BenchmarkAdapters is forward and backward of a microbatch of two chats, with bfloat16 weights and adapters for all projections.
func BenchmarkAdapters(b *testing.B) {
	const steps = 1024
	for _, precision := range []string{"float32", Int8} {
		spec := smolLM2()
		spec.Lora, spec.HoldFrozen, spec.Precision = &Lora{Rank: 8, Layers: []string{"*"}}, true, precision
		m, err := Build(spec, []int{steps}, Target{Len: steps, Classes: smolVocabulary, Sequence: true})
		if err != nil {
			b.Fatal(err)
		}
		for i, t := range m.HeldTensors() {
			m.Hold(i, truncated(smallWeights(make([]float32, t.Len))))
		}
		params, grads := smallWeights(make([]float32, m.NumParams())), make([]float32, m.NumParams())
		w, batch := m.NewLossWorkspace(2), unevenBatch(smolVocabulary, steps, 120, 240)
		w.Quantized = m.Quantize(math.MaxInt)
		b.Run(precision, func(b *testing.B) {
			for b.Loop() {
				w.Forward(params, batch, Key{}, true)
				w.Backward(params, grads, nil)
			}
		})
	}
}

// truncated returns x in bfloat16.
func truncated(x []float32) (v HeldValues) {
	v.Half.Bits = make([]uint16, len(x))
	for i := range x {
		v.Half.Bits[i] = uint16(math.Float32bits(x[i]) >> 16)
	}
	return v
}

// BenchmarkDecoder generates one token. Its speed is that of reading the weights.
func BenchmarkDecoder(b *testing.B) {
	d, err := NewDecoder(smolLM2(), []int{128}, 1)
	if err != nil {
		b.Fatal(err)
	}
	params := smallWeights(pages.Float32s(d.w.m.params))
	b.SetBytes(4 * int64(len(params)))
	for b.Loop() {
		d.Next(params, []float32{1})
		if d.Len() == d.Cap() {
			d.Truncate(0)
		}
	}
}

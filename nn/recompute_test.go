package nn

import (
	"math"
	"slices"
	"testing"
)

// sameWithRecomputation compares the outputs and gradients of a model with those that it has with Spec.Recompute.
func sameWithRecomputation(t interface{ Fatalf(string, ...any) }, m *Model, params []float32, b *Batch, key Key, train bool) {
	run := func(w *Workspace) []float32 {
		grads := make([]float32, m.NumParams())
		out := w.Forward(params, b, key, train)
		w.Backward(params, grads, nil)
		return append(grads, out...)
	}
	recomputing := *m
	recomputing.recompute = true
	want, w := run(m.NewWorkspace(b.N)), recomputing.NewWorkspace(b.N)
	for range 2 {
		if got := run(w); !sameBits(got, want) {
			t.Fatalf("recomputation gives %v, want %v", got, want)
		}
	}
	w = m.newWorkspace(b.N, false, nil)
	_, bytes := w.measure(w.tokensOf(math.MaxInt), lossRows)
	w.maxBytes = bytes.selective
	if got := run(w.reserve(w.tokensOf(math.MaxInt))); !sameBits(got, want) {
		t.Fatalf("selective recomputation gives %v, want %v", got, want)
	}
}

// llamaLike returns the layers of a language model with the architecture of Llama.
func llamaLike(vocabulary, width, intermediate, heads, groups, blocks int, dropout float64) []LayerSpec {
	layers := []LayerSpec{NewEmbedding(vocabulary, width)}
	for range blocks {
		d := NewTransformerDecoder(intermediate, heads)
		d.Activation, d.Gated, d.NormalizeFirst, d.Normalization, d.UseBias = "swish", true, true, "rms_normalization", false
		d.NumKeyValueHeads, d.Rotary, d.Dropout = groups, 1e5, dropout
		layers = append(layers, d)
	}
	return append(layers, NewRMSNormalization(), &Shared{Layer: "embedding", Reverse: true}, NewActivation("softmax"))
}

// unevenBatch returns sequences of the given lengths, padded with -1. The second half of each has labels.
func unevenBatch(vocabulary, steps int, lengths ...int) *Batch {
	n := len(lengths)
	b := &Batch{N: n, X: slices.Repeat([]float32{-1}, n*steps), Y: slices.Repeat([]float32{-1}, n*steps), IDs: make([]uint64, n)}
	for i, length := range lengths {
		b.IDs[i] = uint64(i)
		for t := range length {
			b.X[i*steps+t] = float32((i + t*t) % vocabulary)
			if 2*t >= length {
				b.Y[i*steps+t] = float32((i + t*t*t) % vocabulary)
			}
		}
	}
	return b
}

// used returns the floats of the outputs that a workspace holds.
func used(w *Workspace) int { return len(w.kept) + len(w.transient) }

func TestRecomputationSavesMemoryAndChangesNoBit(t *testing.T) {
	const vocabulary, steps = 30, 20
	for _, lora := range []*Lora{nil, {Rank: 2}} {
		var results [2][]float32
		var floats, bytes [2]int
		for i, recompute := range []bool{false, true} {
			spec := Spec{Layers: llamaLike(vocabulary, 16, 48, 4, 2, 12, 0.2), Loss: sparseCE, Padded: true, Lora: lora, Recompute: recompute}
			m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
			w, params, grads := m.NewLossWorkspace(3), someFloats(1, m.NumParams()), make([]float32, m.NumParams())
			for step, lengths := range [][]int{{4, 7}, {20, 3, 11}} {
				w.Forward(params, unevenBatch(vocabulary, steps, lengths...), Key{1, uint64(step)}, true)
				w.Backward(params, grads, nil)
				results[i] = append(append(results[i], grads...), float32(w.Losses()[1]))
			}
			floats[i], bytes[i] = used(w), w.Bytes()
		}
		if !sameBits(results[0], results[1]) || !slices.ContainsFunc(results[0][:100], func(g float32) bool { return g != 0 }) && lora == nil {
			t.Errorf("adapters %v: recomputation changes the gradients, or they are zero", lora)
		}
		if 5*floats[1] > floats[0] || 3*bytes[1] > bytes[0] {
			t.Errorf("adapters %v: recomputation stores %d of %d activations, in %d of %d bytes", lora, floats[1], floats[0], bytes[1], bytes[0])
		}
	}
}

func TestMemoryFollowsTheTokensOfABatch(t *testing.T) {
	const vocabulary = 30
	var floats []int
	for _, steps := range []int{128, 1024} {
		spec := Spec{Layers: llamaLike(vocabulary, 32, 96, 4, 2, 12, 0), Loss: sparseCE, Padded: true, Lora: &Lora{Rank: 4}}
		m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
		w := m.NewLossWorkspace(2)
		w.Forward(someFloats(1, m.NumParams()), unevenBatch(vocabulary, steps, 60, 50), Key{}, true)
		if _, most := m.WorkspaceBytes(2, 60); 4*len(w.memory) > most {
			t.Errorf("%d timesteps: %d floats are allocated, but the estimate is %d bytes", steps, len(w.memory), most)
		}
		floats = append(floats, len(w.memory))
	}
	if 10*floats[1] > 11*floats[0] {
		t.Errorf("110 tokens take %d floats if padded to 128, and %d if padded to 1024", floats[0], floats[1])
	}
}

func TestALimitOfMemoryChangesNoBit(t *testing.T) {
	const vocabulary, steps, length = 300, 200, 160
	spec := Spec{Layers: llamaLike(vocabulary, 8, 24, 2, 1, 4, 0.2), Loss: sparseCE, Padded: true}
	m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
	least, most := m.WorkspaceBytes(2, length)
	var want []float32
	for _, c := range []struct {
		limit, lossRows int
		recomputed      []int // segments, for a long batch and a short one
	}{{most, 256, []int{0, 0}}, {most - 4, 256, []int{5, 0}}, {least, 64, []int{8, 0}}} {
		w, params, grads := m.NewLimitedWorkspace(2, length, c.limit), someFloats(1, m.NumParams()), make([]float32, m.NumParams())
		var got []float32
		var recomputed []int
		for _, lengths := range [][]int{{length, length}, {9, 30}} {
			w.Forward(params, unevenBatch(vocabulary, steps, lengths...), Key{Seed: 1}, true)
			w.Backward(params, grads, nil)
			got = append(append(got, grads...), float32(w.Losses()[1]))
			kept := slices.IndexFunc(w.segments, func(s interval) bool { return w.stages[s.lo].segment.len() == 0 })
			recomputed = append(recomputed, (kept+len(w.segments)+1)%(len(w.segments)+1))
		}
		if want == nil {
			want = got
		}
		if !sameBits(got, want) || 4*len(w.memory) > c.limit || w.lossRows != c.lossRows || !slices.Equal(recomputed, c.recomputed) {
			t.Errorf("limit %d: same bits %t, %d bytes, blocks of %d rows, %v segments recomputed", c.limit, sameBits(got, want), 4*len(w.memory), w.lossRows, recomputed)
		}
	}
}

func TestSelectiveRecomputationHalvesTheActivationsAndRepeatsNoProduct(t *testing.T) {
	const vocabulary, steps = 30, 64
	lora := &Lora{Rank: 2, Layers: []string{"query", "value", "feedforward_*"}}
	for _, activation := range []string{"swish", "tanh", "relu"} { // the last two overwrite the output of a product
		layers := llamaLike(vocabulary, 16, 64, 4, 4, 24, 0)
		for _, l := range layers {
			if d, ok := l.(*TransformerDecoder); ok {
				d.Activation = activation
			}
		}
		m := mustBuild(t, Spec{Layers: layers, Loss: sparseCE, Padded: true, Lora: lora}, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
		params, batch := someFloats(1, m.NumParams()), unevenBatch(vocabulary, steps, steps, steps)
		batch.X[steps] = 7 // no shared prefix
		run := func(limit int) (grads []float32, floats, products int) {
			w, grads := m.NewLimitedWorkspace(2, steps, limit), make([]float32, m.NumParams())
			for _, s := range w.stages {
				for _, o := range s.chain.ops {
					if p, ok := o.(*savedProduct); ok {
						p.op = countedProduct{p.op.(product), &products}
					}
				}
			}
			w.Forward(params, batch, Key{}, true)
			w.Backward(params, grads, nil)
			return grads, used(w), products
		}
		want, all, once := run(math.MaxInt)
		selective := m.SelectiveWorkspaceBytes(2, steps)
		got, floats, products := run(selective)
		if !sameBits(got, want) || products != once || activation == "swish" && 100*floats > 55*all {
			t.Errorf("%s: same bits %t, %d of %d activations, %d products for %d", activation, sameBits(got, want), floats, all, products, once)
		}
		if got, _, products := run(selective * 3 / 4); !sameBits(got, want) || products <= once || products >= 2*once {
			t.Errorf("%s with less memory: same bits %t, %d products for %d", activation, sameBits(got, want), products, once)
		}
	}
}

// countedProduct counts the forward passes of a product.
type countedProduct struct {
	product
	calls *int
}

func (p countedProduct) forward(w *Workspace, x []float32) []float32 {
	*p.calls++
	return p.product.forward(w, x)
}

func TestOnlyABatchThatIsLongerThanPlannedIsRecomputed(t *testing.T) {
	const vocabulary, steps = 30, 128
	spec := Spec{Layers: llamaLike(vocabulary, 8, 24, 2, 1, 4, 0.2), Loss: sparseCE, Padded: true}
	m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
	usual, long := unevenBatch(vocabulary, steps, 100, 27), unevenBatch(vocabulary, steps, 120, 70)
	_, limit := m.WorkspaceBytes(2, m.BatchLength(usual))
	w, params := m.NewLimitedWorkspace(2, m.BatchLength(usual), limit), someFloats(1, m.NumParams())
	memory := &w.memory[0]
	for i, b := range []*Batch{usual, long, usual} {
		gradient := func(w *Workspace) []float32 {
			grads := make([]float32, m.NumParams())
			w.Forward(params, b, Key{Seed: 1}, true)
			w.Backward(params, grads, nil)
			return grads
		}
		same := sameBits(gradient(w), gradient(m.NewLossWorkspace(2)))
		if recomputed := w.stages[w.segments[0].lo].segment.len() > 0; !same || recomputed != (b == long) || &w.memory[0] != memory {
			t.Errorf("batch %d: same bits %t, recomputed %t, same memory %t", i, same, recomputed, &w.memory[0] == memory)
		}
		if w.spent != w.effort {
			t.Errorf("batch %d: the progress ends at %d of %d", i, w.spent, w.effort)
		}
	}
}

func TestRecomputationOmitsTheLastProductOfAResidualBlock(t *testing.T) {
	const vocabulary, steps, width = 30, 16, 16
	spec := Spec{Layers: llamaLike(vocabulary, width, 48, 4, 2, 2, 0), Loss: sparseCE, Padded: true, Lora: &Lora{Rank: 2}, Recompute: true}
	m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
	w, params, batch := m.NewLossWorkspace(1), someFloats(1, m.NumParams()), unevenBatch(vocabulary, steps, steps)
	sameWithRecomputation(t, m, params, batch, Key{}, true)

	w.Forward(params, batch, Key{}, true)
	whole, last := len(w.transient), w.segments[len(w.segments)-1].hi-1
	w.params, w.stages[last].given = params, true
	w.recompute(last)
	if omitted := whole - len(w.transient); omitted != 2*steps*width {
		t.Errorf("recomputation omits %d outputs, want those of a product and a sum, %d", omitted, 2*steps*width)
	}
}

package nn

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// characterModel is a small model of texts whose last layer is its first one, reversed.
func characterModel(vocabulary, steps int) []LayerSpec {
	words := NewTokenAndPositionEmbedding(vocabulary, steps, 8)
	words.Name = "words"
	layers := []LayerSpec{words}
	for range 2 {
		d := NewTransformerDecoder(12, 2)
		d.Activation, d.NormalizeFirst, d.Dropout = "gelu", true, 0.1
		layers = append(layers, d)
	}
	return append(layers, NewRMSNormalization(), &Shared{Layer: "words", Reverse: true}, NewActivation("softmax"))
}

func TestACharacterModelContinuesATextWithTheBitsOfTheWhole(t *testing.T) {
	const vocabulary, steps = 7, 9
	spec := Spec{Layers: characterModel(vocabulary, steps), Loss: sparseCE}
	m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
	d, err := NewDecoder(spec, []int{steps}, 1)
	if err != nil {
		t.Fatal(err)
	}
	params, x := someFloats(5, m.NumParams()), make([]float32, steps)
	for i := range x {
		x[i] = float32(i * 5 % vocabulary)
	}
	want := m.NewWorkspace(1).Forward(params, &Batch{N: 1, X: x}, Key{}, false)
	for i := range x {
		if got := d.Next(params, x[i:i+1]); !slices.Equal(got, row(want, i, vocabulary)) {
			t.Errorf("step %d: %v, want %v", i, got, row(want, i, vocabulary))
		}
	}
}

// An embedding that reads two texts and writes the logits has the sum of the gradients that three tables would have.
func TestTheGradientsOfATiedEmbeddingAddUp(t *testing.T) {
	const vocabulary, steps, dim, n = 6, 4, 3, 5
	embedding := func(name, inputs string) *Embedding {
		e := NewEmbedding(vocabulary, dim)
		e.Name, e.Inputs = name, Names(inputs)
		return e
	}
	inputs := []Input{{"a", []int{steps}}, {"b", []int{steps}}}
	again := &Shared{Layer: "words", Place: Place{Inputs: "b", Name: "again"}}
	tied := Spec{Inputs: inputs, Loss: sparseCE, Layers: []LayerSpec{
		embedding("words", "a"), again, &Add{Place{Inputs: "words, again"}}, &Shared{Layer: "words", Reverse: true}, NewActivation("softmax"),
	}}
	last := NewDense(vocabulary, "softmax")
	last.UseBias = false
	apart := Spec{Inputs: inputs, Loss: sparseCE, Layers: []LayerSpec{embedding("c", "a"), embedding("d", "b"), &Add{Place{Inputs: "c, d"}}, last}}

	table, x, y := someFloats(6, vocabulary*dim), make([]float32, n*2*steps), make([]float32, n*steps)
	for i := range x {
		x[i] = float32(i * 7 % 11 % vocabulary)
	}
	for i := range y {
		y[i] = float32(i * 3 % 5)
	}
	gradient := func(spec Spec, params []float32) []float32 {
		m := mustBuild(t, spec, []int{2 * steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
		w, grads := m.NewWorkspace(n), make([]float32, m.NumParams())
		w.Forward(params, &Batch{N: n, X: x, Y: y, IDs: make([]uint64, n)}, Key{}, true)
		w.Backward(params, grads, nil)
		return grads
	}
	turned := make([]float32, len(table))
	for id := range vocabulary {
		for j := range dim {
			turned[j*vocabulary+id] = table[id*dim+j]
		}
	}
	got, parts := gradient(tied, table), gradient(apart, slices.Concat(table, table, turned))
	for id := range vocabulary {
		for j := range dim {
			i := id*dim + j
			want := parts[i] + parts[len(table)+i] + parts[2*len(table)+j*vocabulary+id]
			if math.Abs(float64(got[i]-want)) > 1e-6 {
				t.Errorf("gradient of vector %d, value %d is %v, want %v", id, j, got[i], want)
			}
		}
	}
}

func TestTheFieldThatMakesAVocabularyTooSmallIsNamed(t *testing.T) {
	whole := NewTokenAndPositionEmbedding(9, 4, 5)
	labels := Target{Len: 4, Classes: 12, Sequence: true}
	for _, c := range []struct {
		layers []LayerSpec
		want   string
	}{
		{[]LayerSpec{whole, &Shared{Layer: "token_and_position_embedding", Reverse: true}}, ": set vocabulary_size of token_and_position_embedding to 12"},
		{[]LayerSpec{NewEmbedding(9, 5), &Shared{Layer: "embedding", Reverse: true}}, ": set input_dim of embedding to 12"},
		{[]LayerSpec{whole, NewDense(9, "linear")}, ""},
		{[]LayerSpec{whole, &Shared{Layer: "token_and_position_embedding", Reverse: true}, NewDense(9, "linear")}, ""},
	} {
		_, err := Build(Spec{Layers: append(c.layers, NewActivation("softmax")), Loss: sparseCE}, []int{4}, labels)
		if want := "needs at least one unit per class, got 12 classes and 9 units" + c.want; err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %v\nwant ... %s", err, want)
		}
	}
}

func TestInvalidTransformersAreExplained(t *testing.T) {
	encoder := func(change func(*TransformerEncoder)) LayerSpec {
		e := NewTransformerEncoder(8, 2)
		change(e)
		return e
	}
	words := NewEmbedding(9, 5)
	for _, c := range []struct {
		layers []LayerSpec
		want   string
	}{
		{[]LayerSpec{words, encoder(func(e *TransformerEncoder) { e.NumHeads = 6 })}, "layer 2 (transformer_encoder): the input has 5 features, but needs at least num_heads (6)"},
		{[]LayerSpec{words, NewFlatten(), encoder(func(*TransformerEncoder) {})}, "layer 3 (transformer_encoder): expected an input of shape timesteps x features, got 20: add an embedding or reshape layer before it"},
		{[]LayerSpec{words, encoder(func(e *TransformerEncoder) { e.Normalization = "norm" })}, `layer 2 (transformer_encoder): normalization: "norm" is not allowed (want layer_normalization or rms_normalization)`},
		{[]LayerSpec{words, NewPositionEmbedding(3)}, "layer 2 (position_embedding): input sequences of 4 timesteps are longer than sequence_length (3)"},
		{[]LayerSpec{words, NewDense(4, "linear"), &Shared{Layer: "embedding", Reverse: true}}, "layer 3 (shared): got input shape 4x4, but the last axis must be 5, the embedding dimension of embedding"},
		{[]LayerSpec{words, NewDense(4, "linear"), &Shared{Layer: "dense", Reverse: true}}, "layer 3 (shared): dense is of kind dense, but reverse: true requires embedding or token_and_position_embedding"},
	} {
		_, err := Build(Spec{Layers: append(c.layers, NewFlatten(), NewDense(1, "linear")), Loss: meanSquared}, []int{4}, Target{Len: 1})
		if err == nil || err.Error() != c.want {
			t.Errorf("got %v\nwant %s", err, c.want)
		}
	}
}

// Two embeddings can read the same words, as where one of them is frozen.
func TestTwoEmbeddingsReadTheSameWords(t *testing.T) {
	const vocabulary, steps = 5, 3
	embedding := func(name string) *Embedding {
		e := NewEmbedding(vocabulary, 2)
		e.Name, e.Inputs = name, "input"
		return e
	}
	layers := []LayerSpec{embedding("a"), embedding("b"), &Concat{Place: Place{Inputs: "a, b"}}, NewFlatten(), NewDense(1, "linear")}
	m := mustBuild(t, Spec{Layers: layers, Loss: meanSquared}, []int{steps}, Target{Len: 1})
	params, x := make([]float32, m.NumParams()), []float32{4, 0, 2}
	for i := range 4 * vocabulary {
		params[i] = float32(i) // row id of a is 2·id, 2·id+1; that of b is 10 more
	}
	last := m.Tensors()[2]
	for i := range last.Len {
		params[last.Off+i] = float32(int(1) << i)
	}
	want := float32(0)
	for step, id := range x {
		for i, v := range []float32{2 * id, 2*id + 1, 10 + 2*id, 11 + 2*id} {
			want += v * float32(int(1)<<(4*step+i))
		}
	}
	if got := m.NewWorkspace(1).Forward(params, &Batch{N: 1, X: x}, Key{}, false)[0]; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if err := m.CheckInput([]float32{4, 5, 0}); err == nil {
		t.Error("an out-of-vocabulary token is accepted")
	}
}

package nn

import (
	"strings"
	"testing"
)

func TestInvalidGraphsAreRejected(t *testing.T) {
	layer := func(name, inputs string, activation string) LayerSpec {
		d := NewDense(4, activation)
		d.Name, d.Inputs = name, Names(inputs)
		return d
	}
	words := func(name string) LayerSpec {
		e := NewEmbedding(4, 2)
		e.Name, e.Inputs, e.MaskZero = name, Names(name+"_words"), true
		return e
	}
	block := NewResidual(layer("inner", "", "relu"), layer("other", "inner", "relu"))
	block.Name = "block"
	last := NewDense(1, "linear")
	for _, c := range []struct {
		layers []LayerSpec
		inputs []Input
		want   string
	}{
		{[]LayerSpec{layer("a", "", "relu"), layer("b", "c", "relu"), last}, nil, `layer 2 (b): inputs: "c" is not allowed (want a or input`},
		{[]LayerSpec{layer("a", "", "relu"), layer("b", "input", "relu"), last}, nil, "layer 1 (a): its output is unused"},
		{[]LayerSpec{layer("a", "", "relu"), NewConcat([]LayerSpec{layer("b", "input", "relu")}, []LayerSpec{layer("c", "input", "relu")}), last}, nil, "no output of the model depends on layer a"},
		{[]LayerSpec{layer("a", "", "relu"), &Activation{"relu", Place{Inputs: "a, input"}}, last}, nil, `layer 2 (activation): inputs: "a, input" is not allowed (want one name`},
		{[]LayerSpec{block, &Shared{Layer: "block"}, last}, nil, "layer 2 (shared): block cannot be shared"},
		{[]LayerSpec{layer("a", "", "relu"), &Shared{Layer: "b"}, last}, nil, `layer 2 (shared): layer: "b" is not allowed (want a`},
		{[]LayerSpec{layer("a", "", "relu"), layer("b", "", "relu"), last}, []Input{{"x", []int{2}}, {"y", []int{2}}}, "layer 1 (a): the data has several inputs (set inputs to x or y)"},
		{[]LayerSpec{words("a"), words("b"), &Concat{Place: Place{Inputs: "a, b"}}, NewLSTM(1)}, []Input{{"a_words", []int{2}}, {"b_words", []int{2}}}, "layer 3 (concat): the inputs have different padding masks"},
	} {
		_, err := Build(Spec{Layers: c.layers, Loss: meanSquared, Inputs: c.inputs}, []int{4}, Target{Len: 1})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got  %v\nwant %s", err, c.want)
		}
	}
}

// Each further block needs memory for what it keeps, but none for gradients: that of the blocks after it is free by then.
func TestResidualBlocksShareMemoryForGradients(t *testing.T) {
	const samples = 16
	size := func(blocks int) (workspace, kept int) {
		spec := Spec{Loss: sparseCE}
		for range blocks {
			c := NewConv2D(4, Pair{3, 3}, "relu")
			c.Padding = "same"
			spec.Layers = append(spec.Layers, NewResidual(c))
		}
		spec.Layers = append(spec.Layers, NewFlatten(), NewDense(2, "softmax"))
		m := mustBuild(t, spec, []int{6, 6, 4}, Target{Len: 1})
		for _, r := range m.Summary() {
			kept += int(r.Memory)
		}
		return m.NewWorkspace(samples).Bytes(), samples * kept
	}
	few, keptByFew := size(3)
	more, keptByMore := size(7)
	if more-few != keptByMore-keptByFew {
		t.Errorf("four more blocks take %d bytes, want %d", more-few, keptByMore-keptByFew)
	}
}

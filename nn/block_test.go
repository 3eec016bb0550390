package nn

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// normalizedAttention returns a block of causal attention whose queries and keys are normalized, so that it is not fused.
func normalizedAttention() *Block {
	var e expansion
	for _, name := range []string{"query", "key"} {
		e.add(name, NewProjection(2, 4), wholeSample)
		e.add(name+"_norm", NewRMSNormalization())
		e.add(name+"_rotary", &RotaryEmbedding{MaxWavelength: 100})
	}
	e.add("value", NewProjection(2, 3), wholeSample)
	e.add("attention", &DotProductAttention{UseCausalMask: true, Dropout: 0.1}, "query_rotary", "key_rotary", "value")
	e.add("output", NewProjection(18))
	return NewBlock(e...)
}

func TestABlockOfTheLayersOfACompositeIsThatComposite(t *testing.T) {
	t.Parallel()
	d := NewTransformerDecoder(12, 3)
	d.Name, d.Gated, d.Rotary, d.Dropout = "first", true, 100, 0.2
	layers, err := d.expand([][]int{{words, 18}})
	if err != nil {
		t.Fatal(err)
	}
	block := NewBlock(layers...)
	block.Name = d.Name
	build := func(l LayerSpec) *Model {
		return mustBuild(t, maskedSpec(l, &Shared{Layer: d.Name}, &GlobalAveragePooling1D{}), []int{words}, Target{Len: 2})
	}
	want, got := build(d), build(block)
	params, b := someFloats(7, want.NumParams()), paddedBatch(3)
	if fmt.Sprint(got.Tensors()) != fmt.Sprint(want.Tensors()) || !sameBits(trained(got, params, b), trained(want, params, b)) {
		t.Error("the tensors, outputs or gradients differ")
	}
}

func TestSelfAttentionIsOneChainOfThreeOperations(t *testing.T) {
	t.Parallel()
	a := NewMultiHeadAttention(2, 4)
	a.Rotary = 100
	b, _, err := buildLayers(Spec{Layers: []LayerSpec{a}}, []int{5, 6})
	if err != nil {
		t.Fatal(err)
	}
	if len(b.m.stages) != 2 || len(b.chain.plans) != 3 || len(b.m.rows) != 1 {
		t.Errorf("%d stages, %d operations in the last, %d rows in the summary", len(b.m.stages), len(b.chain.plans), len(b.m.rows))
	}
}

func TestTheGraphHasOnlyPrimitiveLayers(t *testing.T) {
	t.Parallel()
	a, d := NewMultiHeadAttention(2, 4), NewDense(6, "relu")
	a.Name, a.Rotary, d.Name = "a", 100, "d"
	spec := Spec{Layers: []LayerSpec{d, NewResidual(a), NewConcat(nil, []LayerSpec{&Shared{Layer: "d"}})}}
	nodes, outputs, err := spec.Graph([]int{5, 6})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, n := range nodes[1:] {
		got = append(got, fmt.Sprint(n.Name, " ", n.Layer.Kind(), " ", n.Inputs, " ", shapeString(n.Shape)))
	}
	want := []string{
		"d dense [0] 5x6",
		"a/query projection [1] 5x2x4", "a/query_rotary rotary_embedding [2] 5x2x4",
		"a/key projection [1] 5x2x4", "a/key_rotary rotary_embedding [4] 5x2x4",
		"a/value projection [1] 5x2x4", "a/attention dot_product_attention [3 5 6] 5x2x4", "a/attention_output projection [7] 5x6",
		"residual add [8 1] 5x6", "d dense [9] 5x6", "concat concat [9 10] 5x12",
	}
	if !slices.Equal(got, want) || !slices.Equal(outputs, []int{11}) {
		t.Errorf("outputs %v of\n%s", outputs, strings.Join(got, "\n"))
	}
	spec.Outputs = []Output{{Layer: "residual"}, {Layer: "d"}}
	if _, outputs, err = spec.Graph([]int{5, 6}); err != nil || !slices.Equal(outputs, []int{9, 1}) {
		t.Errorf("outputs %v, error %v", outputs, err)
	}
}

func TestAnErrorInABlockNamesItsLayer(t *testing.T) {
	t.Parallel()
	attention := func(q, k, v []int) []LayerSpec {
		var e expansion
		e.add("attention", &DotProductAttention{}, e.add("q", NewProjection(q...)), e.add("k", NewProjection(k...), wholeSample), e.add("v", NewProjection(v...), wholeSample))
		return e
	}
	for _, c := range []struct {
		layers     []LayerSpec
		path, want string
	}{
		{nil, "[1]", "layers: missing"},
		{[]LayerSpec{NewProjection()}, "[1].block.layers[0]", "output_shape: missing"},
		{[]LayerSpec{NewProjection(2, 0)}, "[1].block.layers[0]", "output_shape"},
		{[]LayerSpec{&Add{Place{Inputs: "input, tokens"}}}, "[1].block.layers[0]", `inputs: "tokens"`}, // names outside are not visible
		{[]LayerSpec{&GlobalAveragePooling1D{}, NewProjection(2)}, "[1].block.layers[1]", "timesteps x features"},
		{[]LayerSpec{NewProjection(2, 3), &RotaryEmbedding{MaxWavelength: 10}}, "[1].block.layers[1]", "an even number of features"},
		{attention([]int{4}, []int{4}, []int{4}), "[1].block.layers[3]", "timesteps x heads x features"},
		{attention([]int{3, 4}, []int{2, 4}, []int{2, 4}), "[1].block.layers[3]", "divides that of the queries (3)"},
		{attention([]int{2, 4}, []int{2, 6}, []int{2, 4}), "[1].block.layers[3]", "the same size, got 4 and 6"},
	} {
		_, err := Build(maskedSpec(NewBlock(c.layers...), NewFlatten()), []int{words}, Target{Len: 2})
		if at, ok := errors.AsType[*LayerError](err); !ok || at.Path() != c.path || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q at %s", err, c.want, c.path)
		}
	}
}

func TestALayerThatIsSharedIsNotFused(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"key": "", "attention": "attention has no weights to share"} {
		layers, err := NewMultiHeadAttention(2, 4).expand([][]int{{words, 18}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = Build(maskedSpec(NewBlock(append(layers, &Shared{Layer: name})...), NewFlatten()), []int{words}, Target{Len: 2})
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("sharing %s: got %v, want %q", name, err, want)
		}
	}
}

func TestAMaskedOutputWithHeadsHasALabelForEachOfThem(t *testing.T) {
	t.Parallel()
	const classes = 1024 // enough for a loss in blocks
	spec := maskedSpec(NewProjection(2, 4))
	spec.Layers[2], spec.Loss = NewDense(classes, "softmax"), sparseCE
	m, b := mustBuild(t, spec, []int{words}, Target{Len: 2 * words, Classes: classes, Sequence: true}), paddedBatch(3)
	b.Y = slices.Repeat(b.X, 2)
	params := someFloats(7, m.NumParams())
	var grads [2][]float32
	for i, w := range []*Workspace{m.NewLossWorkspace(b.N), m.NewWorkspace(b.N)} {
		grads[i] = make([]float32, m.NumParams())
		w.Forward(params, b, Key{}, true)
		w.Backward(params, grads[i], nil)
	}
	if !slices.Equal(grads[0], grads[1]) {
		t.Error("a loss workspace gives another gradient")
	}
}

func TestTheSummaryOfABlockListsItsFusedLayers(t *testing.T) {
	t.Parallel()
	a := NewMultiHeadAttention(2, 4)
	a.Rotary = 100
	layers, err := a.expand([][]int{{words, 18}})
	if err != nil {
		t.Fatal(err)
	}
	summary := func(l LayerSpec) (rows []string, total Row) {
		for _, r := range mustBuild(t, maskedSpec(l, NewFlatten()), []int{words}, Target{Len: 2}).Summary() {
			if r.Depth == 2 {
				rows = append(rows, fmt.Sprint(r.Name, " ", r.Output[1:], " ", r.Params))
			}
			total.Params, total.FLOPs, total.Memory = total.Params+r.Params, total.FLOPs+r.FLOPs, total.Memory+r.Memory
		}
		return rows, total
	}
	rows, total := summary(NewBlock(layers...))
	want := []string{
		"block/query [2 4] 152", "block/query_rotary [2 4] 0", "block/key [2 4] 152", "block/key_rotary [2 4] 0",
		"block/value [2 4] 152", "block/attention [2 4] 0", "block/attention_output [18] 162",
	}
	if _, whole := summary(a); !slices.Equal(rows, want) || fmt.Sprint(total) != fmt.Sprint(whole) {
		t.Errorf("rows %q, in total %v, want %v", rows, total, whole)
	}
}

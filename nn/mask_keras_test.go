package nn

import (
	"fmt"
	"strings"
	"testing"
)

// afterMask returns a regression whose layers follow a masked embedding named e.
func afterMask(layers ...LayerSpec) Spec {
	e := NewEmbedding(6, 2)
	e.Name, e.MaskZero = "e", true
	return Spec{Layers: append([]LayerSpec{e}, layers...), Loss: meanSquared}
}

func TestMasksThatDifferFromKerasAreRejected(t *testing.T) {
	attention, pool := NewMultiHeadAttention(1, 2), &GlobalAveragePooling1D{}
	attention.Name = "a"
	cross := NewMultiHeadAttention(1, 2)
	cross.Name, cross.Inputs, cross.UseCausalMask = "cross", NamesOf("reshape", "e"), true
	product := &Multiply{}
	product.Inputs = NamesOf("a", "e")
	for _, c := range []struct {
		spec    Spec
		outputs int
		want    string
	}{
		{afterMask(attention, pool), 2, "<nil>"},
		{afterMask(attention, NewGRU(2)), 2, "<nil>"},
		{afterMask(attention, &SpatialDropout1D{Rate: 0.5}, pool), 2, "<nil>"},
		{afterMask(attention, NewDense(1, "relu"), NewFlatten()), 3, "layer flatten reads the masked timesteps of a/"},
		{afterMask(attention, &GlobalMaxPooling1D{}), 2, "layer global_max_pooling1d reads the masked timesteps"},
		{afterMask(NewResidual(attention), NewDense(1, "linear")), 3, "layer dense has a masked loss after a/"},
		{afterMask(attention, product, pool), 2, "layer multiply applies a mask that Keras may lose"},
		{afterMask(NewResidual(attention), NewMultiHeadAttention(1, 2), pool), 2, "layer multi_head_attention/"},
		{afterMask(NewResidual(attention), &Shared{Layer: "a"}, pool), 2, "layer a/attention applies a mask"},
		{afterMask(NewRMSNormalization(), pool), 2, "layer rms_normalization keeps a mask that Keras drops"},
		{afterMask(NewReshape(3, 2), cross), 6, "layer cross/attention is causal"},
	} {
		if _, err := Build(c.spec, []int{3}, Target{Len: c.outputs}); err != nil {
			t.Fatal(err)
		}
		c.spec.Keras = true
		if _, err := Build(c.spec, []int{3}, Target{Len: c.outputs}); !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("got the error %v, want %s", err, c.want)
		}
	}
}

func TestAverageOfKerasNeedsAToken(t *testing.T) {
	spec := afterMask(&GlobalAveragePooling1D{})
	for _, spec.Keras = range []bool{false, true} {
		m, err := Build(spec, []int{3}, Target{Len: 2})
		if err != nil {
			t.Fatal(err)
		}
		if err := m.CheckTokens([]float32{0, 1, 0}); err != nil {
			t.Error(err)
		}
		if err := m.CheckTokens([]float32{0, 0, 0}); (err != nil) != spec.Keras {
			t.Errorf("with Keras %v, an empty sequence has the error %v", spec.Keras, err)
		}
	}
}

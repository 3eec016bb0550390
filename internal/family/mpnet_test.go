package family

import (
	"testing"

	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
)

func TestMPNet(t *testing.T) {
	t.Parallel()
	checkFamily(t, "mpnet")
	checkRejects(t, "mpnet", ConfigFile, `{"relative_attention_num_buckets": 64}`)
	m, err := Open("testdata/mpnet", Options{Dropout: 0.1})
	must(t, err)
	_, err = Build(m.Layers, m.Preprocessing.Input)
	must(t, err)
}

// Its blocks take their input by name, which must not keep the backbone from being cached.
func TestAFrozenMPNetIsABackbone(t *testing.T) {
	t.Parallel()
	m, err := Open("testdata/mpnet", Options{Head: Embedding})
	must(t, err)
	head := nn.NewDense(1, "linear")
	head.Name = OutputLayer
	spec := nn.Spec{Layers: append(m.Layers, head), Loss: recipe.Loss(recipe.Regression), TrainableFrom: OutputLayer}
	if front, _, err := nn.Split(spec, m.Preprocessing.Input, nn.Target{Len: 1}); front == nil || err != nil {
		t.Errorf("no backbone: %v", err)
	}
}

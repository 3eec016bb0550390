package family

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
)

func TestResNet(t *testing.T) {
	t.Parallel()
	checkFamily(t, "resnet")
	checkFamily(t, "resnet-basic")
	checkRejects(t, "resnet", ConfigFile, `{"hidden_act": "gelu", "layer_type": "preactivation", "hidden_sizes": [8], "num_channels": 1}`)
}

func TestTimm(t *testing.T) {
	t.Parallel()
	checkFamily(t, "timm")
	checkRejects(t, "timm", ConfigFile, `{"architecture": "resnet50d", "global_pool": "max", "label_names": ["cat"]}`)
}

func TestATimmModelWithoutItsHeadHasNoClasses(t *testing.T) {
	t.Parallel()
	m, err := Open("testdata/timm", Options{Head: Embedding})
	must(t, err)
	exported, err := FromConfig([]byte(m.Files[ConfigFile]), Options{})
	if must(t, err); exported.Head != Embedding {
		t.Errorf("the exported configuration has the head %s", exported.Head)
	}
}

func TestViT(t *testing.T) {
	t.Parallel()
	checkFamily(t, "vit")
	checkRejects(t, "vit", ConfigFile, `{"qkv_bias": false, "num_attention_heads": 3, "patch_size": [4, 2]}`)
}

func TestDINOv2(t *testing.T) {
	t.Parallel()
	checkFamily(t, "dinov2")
	checkFamily(t, "dinov2-backbone")
	checkRejects(t, "dinov2", ConfigFile, `{"use_swiglu_ffn": true, "auto_map": {"AutoModel": "own.Model"}}`)
}

func TestImageModelsCanBeFrozenOrAdapted(t *testing.T) {
	t.Parallel()
	for name, adapters := range map[string]int{"resnet": 11, "timm": 16, "vit": 4, "dinov2": 4} {
		m, err := Open(filepath.Join("testdata", name), Options{})
		must(t, err)
		target := nn.Target{Len: 1, Classes: 3}
		front, rest, err := nn.Split(nn.Spec{Layers: m.Layers, Loss: recipe.Loss(recipe.Classes), TrainableFrom: OutputLayer}, m.Preprocessing.Input, target)
		if must(t, err); front == nil || len(rest.Tensors()) != 2 {
			t.Errorf("%s: the features of the frozen backbone can't be cached", name)
		}
		lora := &nn.Lora{Rank: 2, Layers: m.LoraLayers, Trainable: m.HeadLayers}
		net, err := nn.Build(nn.Spec{Layers: m.Layers, Loss: recipe.Loss(recipe.Classes), Lora: lora, HoldFrozen: true}, m.Preprocessing.Input, target)
		must(t, err)
		others := slices.DeleteFunc(slices.Clone(net.Tensors()), func(t nn.Tensor) bool { return strings.Contains(t.Name, "/lora_") })
		if len(others) != 2 || len(net.Tensors()) != 2+2*adapters {
			t.Errorf("%s: LoRA trains %d tensors, want those of the classifier and of %d adapters", name, len(net.Tensors()), adapters)
		}
	}
}

// The names are those of named_parameters in transformers 5.
func TestAdaptersNameTheModulesOfALoadedModel(t *testing.T) {
	for _, c := range [][3]string{
		{"vit", "vit.encoder.layer.0.attention.attention.query.weight", "vit.layers.0.attention.q_proj.weight"},
		{"vit", "vit.encoder.layer.0.attention.output.dense.weight", "vit.layers.0.attention.o_proj.weight"},
		{"vit", "vit.encoder.layer.0.output.dense.weight", "vit.layers.0.mlp.fc2.weight"},
		{"dinov2", "dinov2.encoder.layer.0.attention.attention.value.weight", "dinov2.encoder.layer.0.attention.v_proj.weight"},
		{"bert", "bert.encoder.layer.0.output.dense.weight", "bert.encoder.layer.0.output.dense.weight"},
	} {
		if got := (&Origin{Type: c[0]}).loaded(Tensor{Name: c[1]}).Name; got != c[2] {
			t.Errorf("%s: %s, want %s", c[1], got, c[2])
		}
	}
}

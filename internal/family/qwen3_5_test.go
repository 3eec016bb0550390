package family

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/nn"
)

func TestQwen35(t *testing.T) {
	t.Parallel()
	checkFamily(t, "qwen3_5")
	text := textModel(t)
	for _, object := range []string{`"attention_bias": true`, `"layer_types": ["linear_attention", "sliding_attention"]`, `"linear_num_key_heads": 3`, `"attn_output_gate": false`} {
		config, _ := strings.CutSuffix(text, "}")
		key, _, _ := strings.Cut(object[1:], `"`)
		if _, err := FromConfig([]byte(config+","+object+"}"), Options{}); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: got the error %v", object, err)
		}
	}
}

// textModel returns the config.json that a run keeps of the tiny model with a vision part.
func textModel(t *testing.T) string {
	t.Helper()
	m, err := Open("testdata/qwen3_5", Options{})
	must(t, err)
	config := m.Files[ConfigFile]
	if strings.Contains(config, "vision") || !strings.Contains(config, `"model_type":"qwen3_5_text"`) || m.Unread != nil {
		t.Errorf("got the settings %s, of which %q are unread", config, m.Unread)
	}
	return config
}

func TestTheEndTokenOfATextModelBesideAVisionPartIsRead(t *testing.T) {
	t.Parallel()
	m, err := Open(changed(t, "qwen3_5", "generation_config.json", `{"eos_token_id": null}`), Options{})
	must(t, err)
	if got := m.Preprocessing.Preprocess.Windows.Model.EndIDs; !slices.Equal(got, []int32{0}) {
		t.Errorf("got the end tokens %v", got)
	}
}

func TestQwen35HasTheLayoutOfLlamaCpp(t *testing.T) {
	t.Parallel()
	f, err := openGGUF(t, "testdata/qwen3_5").file()
	must(t, err)
	published := readTensors(t, "testdata/qwen3_5")
	heads := []int{0, 2, 1, 3}
	value := func(i int) int { return heads[i/3]*3 + i%3 }
	feature := func(i int) int { // of the queries, keys and values
		if i < 12 {
			return i
		}
		return 12 + value(i-12)
	}
	for _, c := range []struct {
		name, module string
		shape        []int
		element      func(x []float32, i int) float32
	}{
		{"ssm_a", "linear_attn.A_log", []int{4}, func(x []float32, i int) float32 { return -float32(math.Exp(float64(x[heads[i]]))) }},
		{"ssm_dt.bias", "linear_attn.dt_bias", []int{4}, func(x []float32, i int) float32 { return x[heads[i]] }},
		{"ssm_beta.weight", "linear_attn.in_proj_b.weight", []int{4, 8}, func(x []float32, i int) float32 { return x[heads[i/8]*8+i%8] }},
		{"ssm_conv1d.weight", "linear_attn.conv1d.weight", []int{24, 3}, func(x []float32, i int) float32 { return x[feature(i/3)*3+i%3] }},
		{"attn_qkv.weight", "linear_attn.in_proj_qkv.weight", []int{24, 8}, func(x []float32, i int) float32 { return x[feature(i/8)*8+i%8] }},
		{"attn_gate.weight", "linear_attn.in_proj_z.weight", []int{12, 8}, func(x []float32, i int) float32 { return x[value(i/8)*8+i%8] }},
		{"ssm_out.weight", "linear_attn.out_proj.weight", []int{8, 12}, func(x []float32, i int) float32 { return x[i/12*12+value(i%12)] }},
		{"ssm_norm.weight", "linear_attn.norm.weight", []int{3}, func(x []float32, i int) float32 { return x[i] }},
		{"post_attention_norm.weight", "post_attention_layernorm.weight", []int{8}, func(x []float32, i int) float32 { return 1 + x[i] }},
	} {
		at := slices.IndexFunc(f.Tensors, func(x gguf.Tensor) bool { return x.Name == "blk.0."+c.name })
		if at < 0 || !slices.Equal(f.Tensors[at].Shape, c.shape) {
			t.Fatalf("no %s of shape %v in %v", c.name, c.shape, f.Tensors)
		}
		got, err := f.Tensors[at].Data()
		must(t, err)
		source, _ := checkpoint.Find(published, "model.language_model.layers.0."+c.module)
		for i, v := range got {
			if want := c.element(source.Data, i); math.Abs(float64(v-want)) > 1e-6 {
				t.Errorf("%s[%d] is %v, want %v", c.name, i, v, want)
			}
		}
	}
	for key, want := range (gguf.Metadata{"tokenizer.ggml.pre": "qwen35", "qwen35.rope.dimension_count": 4, "qwen35.full_attention_interval": 2}) {
		if f.Metadata[key] != want {
			t.Errorf("%s is %v, want %v", key, f.Metadata[key], want)
		}
	}
}

func TestAnExportOfQwen35KeepsItsRotaryParameters(t *testing.T) {
	t.Parallel()
	config, err := adaptedRun(t, "testdata/qwen3_5", nn.Lora{Rank: 1}).config("float32")
	must(t, err)
	if !strings.Contains(config, `"mrope_section":[1,1,0],"partial_rotary_factor":0.5`) {
		t.Errorf("got %s", config)
	}
}
